// The World page. See ../browser.js.

export async function demo(view) {
	await view.shows('.site >> nth=2', '[data-link="us-east-1 eu-west-1"]', '.claim:has-text("0")');
	await view.open('world/eu-only');
	await view.shows('.land.home >> nth=20', '.site.barred >> nth=1', 'text=not allowed');
}

export async function healthy(view) {
	await view.shows('.site >> nth=2', '.claim:not(.bad)', 'text=3 of 3 voters alive', 'main:not(:has(.link.cut, .node.down))');
}

export async function lost(view) {
	await view.shows('.name.lost:has-text("us-east-1")', '.link.cut >> nth=1', '.node.down >> nth=2', '.claim:not(.bad)');
	await view.shows('dd .refused:text-is("1 shard")', 'dd .warn:text-is("2 of 3 voters alive")');
}
