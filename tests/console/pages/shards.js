// The Shards page. See ../browser.js.

export async function demo(view) {
	await view.shows('.range rect >> nth=23', 'details.finished:not([open]) td:has-text("done")');
}
