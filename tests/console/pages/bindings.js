// The Bindings page. See ../browser.js.

export async function demo(view) {
	await view.shows('tr:has(code:text-is("eu/")) a:text-is("eu-only")', 'text=all other keys');
}

export async function healthy(view) {
	await view.shows('tr:has(code:text-is("cust/")) a:text-is("us")', 'tr:has-text("all other keys") a:text-is("global")');
}

export async function lost(view) {
	await healthy(view);
}
