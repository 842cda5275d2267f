// The Autopilot page. See ../browser.js.

export async function demo(view) {
	await view.shows('caption:has-text("Decisions")', 'text=Active.');
}

export async function healthy(view) {
	await view.shows('text=Active.', 'caption:has-text("Decisions")');
}

export async function lost(view) {
	await view.shows('.warn:has-text("Unreachable:"):has-text("us-east-1/a/n3")');
}
