// The Encryption page. See ../browser.js.

export async function demo(view) {
	await view.shows('td:has-text("set encryption.key") >> nth=8', 'text=No node encrypts its files');
}

export async function healthy(view) {
	await view.shows('[aria-label="Encryption by node"] td:has(.good):has-text("encrypted") >> nth=5');
	await view.shows('main:not(:has(.refused))');
}

export async function lost(view) {
	await view.shows('[aria-label="Encryption by node"] tr:has-text("us-east-1") .refused:has-text("unknown") >> nth=2');
}
