// The World page. See ../browser.js.

export async function demo(view) {
	await view.shows('.site >> nth=2', '[data-link="us-east-1 eu-west-1"]', '.claim:has-text("0")');
	await view.open('world/eu-only');
	await view.shows('.land.home >> nth=20', '.site.barred >> nth=1', 'text=not allowed');
}
