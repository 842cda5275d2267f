// The Restores page. See ../browser.js.
import { isDeepStrictEqual } from 'node:util';
import { check } from '../browser.js';
import { app, domctl, items } from '../routes.js';

export async function demo(view) {
	await view.shows('text=None in the last seven days');

	const part = { id: '1772375400000000', backup: 'fe5d0c0a-75', target: 'frankfurt', as_of: '2026-03-01T14:30:00Z' };
	Object.assign(part, { started: part.as_of, percent: 40, written: 1234567, excluded: 3, refused: 0 });
	const cause = `<b>cannot read</b> s3://bucket/${'x'.repeat(300)}`;
	const parts = [
		{ ...part, policy: 'a', state: 'failed', cause },
		{ ...part, policy: 'b', state: 'complete', refused: 2 },
		{ ...part, policy: 'c', state: 'running' },
	];
	await view.pretend('restores', parts, () =>
		view.shows('.refused:has-text("failed")', `td:text-is("${cause}")`, '.refused:has-text("keys refused")', 'text=running, 40%'),
	);
}

export async function prepare() {
	app('eu-west-1', 'key', 'put', 'eu/restored/1', 'x');
	const before = new Date().toISOString();
	app('eu-west-1', 'key', 'delete', 'eu/restored/1');
	domctl('backup', 'restore', '--to', before, '--prefix', 'eu/restored/', '--wait');
}

export async function healthy(view) {
	await view.shows('tr:has(td:text-is("eu")):has(.good):has-text("complete"):has-text("1 written")');
	await view.shows('[aria-label="Restore drills"] .warn:text-is("never") >> nth=2');
	const [shown, expected] = [await items('restores'), JSON.parse(domctl('restore', 'status', '-o', 'json')).items];
	check(isDeepStrictEqual(shown, expected), `/v1/restores differs from domctl: ${JSON.stringify([shown, expected])}`);
}

export async function lost(view) {
	await view.shows('tr:has(td:text-is("eu")):has-text("complete")');
}
