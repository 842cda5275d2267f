// The Residency page. See ../browser.js.

export async function demo(view) {
	await view.shows('.never >> nth=1', 'td:has-text("leads 8")');
}
