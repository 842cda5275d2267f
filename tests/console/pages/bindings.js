// The Bindings page. See ../browser.js.

export async function demo(view) {
	await view.shows('tr:has(code:text-is("eu/")) a:text-is("eu-only")', 'text=all other keys');
}
