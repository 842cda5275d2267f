// The Shards page. See ../browser.js.

export async function demo(view) {
	await view.shows('.range rect >> nth=23', 'details.finished:not([open]) td:has-text("done")');
}

export async function healthy(view) {
	await view.shows('.range .led >> nth=2', 'text=every shard has its copies and a leader', 'h2:has-text("Copy check")');
}

export async function lost(view) {
	await view.shows('.range .leaderless', '.swatch.leaderless', 'text=1 shard, size unknown');
	await view.shows('tr:has(td:text-is("us")):has-text("0 of 3") .refused:has-text("no leader")');
}
