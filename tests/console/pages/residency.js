// The Residency page. See ../browser.js.

export async function demo(view) {
	await view.shows('.never >> nth=1', 'td:has-text("leads 8")');
}

export async function healthy(view) {
	await view.shows('.claim:not(.bad):has-text("counters of 6 nodes")', '.never >> nth=2');
}

export async function lost(view) {
	await view.shows('.claim:not(.bad) .warn:text-is("3 nodes did not report.")');
}
