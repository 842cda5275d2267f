// The Autopilot page. See ../browser.js.

export async function demo(view) {
	await view.shows('caption:has-text("Decisions")', 'text=Active.');
}
