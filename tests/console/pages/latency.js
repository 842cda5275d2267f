// The Latency page. See ../browser.js.

export async function demo(view) {
	await view.shows('.matrix td.measured >> nth=2', 'text=refused', 'section:has(h2:has-text("Requests at eu-west-1")) circle');
}
