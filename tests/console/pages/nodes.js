// The Nodes page. See ../browser.js.

export async function demo(view) {
	await view.shows('tbody tr >> nth=8');
}

export async function healthy(view) {
	await view.shows('td:has(.good):has-text("alive") >> nth=5');
}

export async function lost(view) {
	await view.shows('tr:has-text("us-east-1"):not(:has(.load)) .refused:has-text("down") >> nth=2', 'td:has(.good):has-text("alive") >> nth=2');
}
