// The Backup page. See ../browser.js.

export async function demo(view) {
	await view.shows('text=There is no backup target', 'td:has-text("no compliant target")');
}
