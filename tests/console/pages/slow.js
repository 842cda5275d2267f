// The Slow page. See ../browser.js.
import { check } from '../browser.js';

export async function demo(view) {
	await view.shows('caption:has-text("Slow operations")', 'text=other replicas');
	const colours = await view.page.$$eval('.swatch', (all) => all.map((one) => getComputedStyle(one).backgroundColor));
	check(new Set(colours).size === 7, `the seven phases do not have seven colours: ${colours}`);

	const phases_ms = { queue: 1, forward: 90, journal: 2, replicate: 1400, hold: 0, apply: 1, read: 0 };
	const slow = { at: '2026-03-01T14:30:00Z', op: 'get', read: 'strong', region: 'ap-southeast-1', label: 'ap-southeast-1/a/n1' };
	Object.assign(slow, { policy: 'patient-records', shard: '1234', took_ms: 1494, expected_ms: 180, waited_for: 'replicate', phases_ms });
	await view.pretend('slow', [slow], () => view.shows('time:text-is("2026-03-01 14:30:00 UTC")'));
}

export async function healthy(view) {
	await view.shows('tbody tr:not(:has-text("Loading"))');
}

export async function lost(view) {
	await view.shows('.warn:has-text("No data from"):has-text("us-east-1/a/n3")');
}
