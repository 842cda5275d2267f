// The Nodes page. See ../browser.js.

export async function demo(view) {
	await view.shows('tbody tr >> nth=8');
}
