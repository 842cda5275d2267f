// The Feeds page. See ../browser.js.
import { isDeepStrictEqual } from 'node:util';
import { check, View } from '../browser.js';
import { app, domctl, items, logged_in } from '../routes.js';

const PREFIX = `eu/<img>${'long'.repeat(50)}/`;
const row = (feed) => `tr:has(th:text-is("${feed}"))`;
let token;

export async function demo(view) {
	await view.shows('text=There is no feed');
}

export async function prepare() {
	token = domctl('access', 'token', 'add', 'feeds').trim();
	domctl('access', 'role', 'token:feeds', 'auditor');
	for (const prefix of [PREFIX, 'us/']) domctl('access', 'grant', 'token:feeds', prefix, '--rights', 'read');
	app('eu-west-1', 'feed', 'create', 'orders', PREFIX);
	app('us-east-1', 'feed', 'create', 'billing', 'us/billing/');
	app('eu-west-1', 'key', 'put', `${PREFIX}1`, 'x');
}

export async function healthy(view) {
	await view.shows(`${row('orders')}:has-text("active"):has-text("withheld")`, `${row('billing')}:has-text("active")`);
	const [orders] = await items('feed-status');
	const expected = JSON.parse(domctl('feed', 'list', '-o', 'json')).items.find(({ name }) => name === orders.name);
	check(orders.lag_bytes > 0 && orders.lag_bytes === expected.lag_bytes, `${orders.lag_bytes} bytes of lag, not ${expected.lag_bytes}`);

	// This token may read both prefixes, but the second one's policy does not let n1 do so.
	const prefixes = async (...caller) => (await items('feed-status', ...caller)).map((feed) => feed.prefix_b64 && feed.prefix);
	check(isDeepStrictEqual(await prefixes(), [null, null]), 'an auditor without rights sees a prefix');
	check(isDeepStrictEqual(await prefixes(token), [PREFIX, null]), 'the prefixes at n1 ignore rights or its place');
	const at_n3 = await prefixes(token, 'n3');
	check(isDeepStrictEqual(at_n3, [null, 'us/billing/']), 'the prefixes at n3 ignore rights or its place');

	const other = await View.create(view.browser, view.base, logged_in(token));
	await other.open('feeds');
	await other.shows(`code:text-is("${PREFIX}")`);
	await other.lacks('main img');
	await other.picture('reader');
	await other.page.close();
}

export async function lost(view) {
	await view.shows(`${row('billing')} .refused:has-text("0 of 1 shards report")`, `${row('orders')}:has-text("active")`);
}
