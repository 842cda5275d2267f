// The Backup page. See ../browser.js.
import { check } from '../browser.js';
import { domctl, items } from '../routes.js';

const row = (policy) => `[aria-label="Policies"] tr:has(th:text-is("${policy}"))`;

export async function demo(view) {
	await view.shows('text=There is no backup target', 'td:has-text("no compliant target")');
}

export async function healthy(view) {
	await view.shows(
		`${row('eu')}:has-text("backed up"):has(td:text-is("eu/de")):has-text("every 1 h"):has-text("full every 7 d, kept 30 d")`,
		`${row('us')} td:text-matches("^[\\\\d.]+ m?s$")`,
		...['eu', 'us', 'global'].map((policy) => `[data-policy="${policy}"] .period`),
		'main:not(:has(.refused))',
	);

	// Periods grow, so domctl's end later. Target `us` is listed by a node of another region.
	const targets = await items('backup-periods');
	const periods = targets.flatMap((target) => target.periods);
	const table = domctl('backup', 'list').split('\n\n').at(-1).trim().split('\n').slice(1);
	check(periods.length === table.length, `the console has ${periods.length} periods, and domctl ${table.length}`);
	for (const [policy, target, cluster, from, to] of table.map((line) => line.split(/ +/))) {
		const same = (one) => one.policy === policy && one.target === target && one.cluster === cluster && one.from === from;
		check(periods.find(same)?.to <= to, `the console lacks the period of ${policy} from ${from} to ${to}`);
	}

	// The two schedules may each cause one more listing meanwhile.
	const listings = new Set();
	for (let i = 0; i < 8; i++) listings.add((await items('backup-periods'))[0].listed_at);
	check(listings.size <= 3, `8 requests caused ${listings.size} listings`);
}

export async function lost(view) {
	await view.shows(
		`${row('us')} .refused:has-text("1 of 1 shard has no leader")`,
		`${row('us')} .refused:has-text("stalled")`,
		`${row('global')} .refused:has-text("stuck transaction")`, // That of locks.js.
		'[data-policy="us"] .refused:has-text("until")',
		`${row('eu')}:has-text("backed up")`,
	);
	await view.lacks(`${row('us')} .good`);
	await items('backup');
}
