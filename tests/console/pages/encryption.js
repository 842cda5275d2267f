// The Encryption page. See ../browser.js.

export async function demo(view) {
	await view.shows('td:has-text("set encryption.key") >> nth=8', 'text=No node encrypts its files');
}
