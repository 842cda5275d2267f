// tests/console/look.js: the console in a real browser, on a live cluster with three regions: tests/cluster/test_console starts
// it inside `domctl demo wan3`. Every page shows what is there, the numbers move, a cut link is on the chart within 3 s and
// off it within 5 s of its end, a node that falls silent is said to, and its stream comes back without a reload.
// Pictures stay in OUT.
// usage: node tests/console/look.js PACKAGES CHROMIUM OUT
import { execFileSync } from 'node:child_process';
import { readFileSync, readSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { check, fail, launch, page_tests, View } from './browser.js';

const out = process.argv[4];
const { DEMO_HTTP: base, DEMO_DIR: demo, DEMO_PROXY_FD: proxy_fd, DEMO_HTTP_TOKEN: token } = process.env;
const CODE_MAX = 60 * 1024,
	LAND_MAX = 25 * 1024,
	SEEN_MS = 3000, // both as docs/operations/console.md promises
	HEALED_MS = 5000;

async function within(ms, text, wait) {
	const begin = performance.now();
	await wait(ms).catch(() => fail(`${text}: not within ${ms} ms`));
	return Math.round(performance.now() - begin);
}

// A line of tools/demo/proxy.h for both ways between two regions, and all nodes there.
function wire(what, a, b) {
	for (const link of [1, 2, 3].flatMap((n) => [`${a}:${b}-n${n}`, `${b}:${a}-n${n}`])) {
		writeSync(Number(proxy_fd), `${what} ${link}\n`);
		const answer = Buffer.alloc(16),
			end = performance.now() + 5000;
		let size = 0;
		while (size === 0 && performance.now() < end) {
			try {
				size = readSync(Number(proxy_fd), answer);
			} catch (error) {
				if (error.code !== 'EAGAIN') throw error;
			}
		}
		check(answer.toString('utf8', 0, size) === 'ok\n', `the proxy does not ${what} ${link}`);
	}
}

// A write by the node's own door. One that takes long says nothing about the console.
async function put(key) {
	const request = { method: 'PUT', body: 'x', headers: { Authorization: `Bearer ${token}` } };
	const answer = await fetch(`${base}/v1/kv/${key}`, request).catch((error) => ({ error }));
	check(answer.ok || answer.status >= 500, `a write fails: ${answer.error?.cause ?? answer.status}`);
}

// What the browser loads, as it loads it.
async function weigh() {
	const size = async (file) =>
		Number(
			(
				await fetch(`${base}/${file}`, {
					headers: { 'Accept-Encoding': 'gzip' },
					method: 'HEAD',
				})
			).headers.get('content-length'),
		);
	const code = (await size('app.js')) + (await size('app.css')) + (await size('')),
		land = await size('land.json');
	console.log(`| ${(code / 1024).toFixed(1)} KiB of code, ${(land / 1024).toFixed(1)} KiB of land`);
	check(code > 0 && code <= CODE_MAX, `the code has ${code} bytes, zipped; at most ${CODE_MAX}`);
	check(land > 0 && land <= LAND_MAX, `the land has ${land} bytes, zipped; at most ${LAND_MAX}`);
}

async function look_at_pages(view, theme) {
	await view.page.emulateMedia({ colorScheme: theme });
	for (const [name, test] of await page_tests()) {
		await view.open(name);
		await test.demo?.(view);
		await view.audit(theme === 'light' ? undefined : ['color-contrast']);
		await view.picture(theme);
	}
}

async function look_at_life(page) {
	await page.goto(`${base}/#/world`);
	await page.evaluate('window.same = true'); // a reload would forget it
	const link = '[data-link="eu-west-1 ap-southeast-1"]';
	await page.waitForSelector(`${link}:not(.cut)`, { state: 'attached' });
	let seen = false;
	const writes = (async () => {
		for (let i = 0; i < 100 && !seen; i++) await put(`life/${i}`);
	})();
	await within(8000, 'writes are not seen', (timeout) => page.waitForSelector('.pulse', { timeout, state: 'attached' }));
	await within(8000, 'the rate of writes does not move', (timeout) =>
		page.waitForFunction(() => Number(globalThis.document.querySelector('.rate b').textContent) > 0, null, { timeout }),
	);
	seen = true;
	await writes;

	// Polls in the page, because waitForSelector looks only every 500 ms.
	const shows = (selector) => (timeout) =>
		page.waitForFunction((wanted) => globalThis.document.querySelector(wanted) !== null, selector, { timeout, polling: 20 });
	wire('cut', 'eu-west-1', 'ap-southeast-1');
	const cut = await within(SEEN_MS, 'a cut link is not on the chart', shows(`${link}.cut`));
	await page.screenshot({ path: join(out, 'world-cut.png') });
	wire('heal', 'eu-west-1', 'ap-southeast-1');
	const healed = await within(HEALED_MS, 'a healed link stays cut', shows(`${link}:not(.cut)`));

	const node = Number(readFileSync(join(demo, 'us-east-1-n1', 'pid'), 'utf8'));
	process.kill(node, 'SIGSTOP');
	await within(8000, 'nobody says that the node is silent', (timeout) =>
		page.waitForSelector('.notice:has-text("No response from this node")', { timeout }),
	);
	await page.screenshot({ path: join(out, 'world-silent.png') });
	process.kill(node, 'SIGCONT');
	const back = await within(10000, 'the stream does not come back', (timeout) =>
		page.waitForSelector('.notice', { timeout, state: 'detached' }),
	);
	check(await page.evaluate('window.same === true'), 'the page was loaded again');
	console.log(`| a cut is seen after ${cut} ms, its end after ${healed} ms; a silent node's stream is back after ${back} ms`);
}

// Replays the live cluster's events with a condition, damage and a diverged replica added.
async function look_at_faults(view) {
	const { page } = view;
	const load = async (name) => (await fetch(`${base}/v1/${name}`)).json();
	const events = { status: await load('status'), map: await load('map') };
	const detail = '<b>index 7</b>';
	events.status.items[0].nodes[1].conditions = [{ name: 'diverged', severity: 'degraded', detail, effect: 'stopped', fix: 'drain' }];
	const mismatch = { id: '2', found_at: '2027-01-04T10:00:00.123456Z', cause: 'mismatch', summary: 'differing rows', repaired: true };
	events.status.items[0].nodes[3].damage = [{ ...mismatch, detail: 'suspect backups: 17', acknowledged: false }];
	Object.assign(events.status.items[0].nodes[2], { alive: false, state: 'DOWN', health: 'WIPED' });
	Object.assign(events.map.items[0].shards[0], { copies_live: 2, problems: ['diverged'] }).replicas[0].health = 'diverged';
	const body = Object.entries(events).map(([name, data]) => `event: ${name}\ndata: ${JSON.stringify(data)}\n\n`);
	await page.route('**/v1/watch', (route) => route.fulfill({ contentType: 'text/event-stream', body: body.join('') }));
	const nodes = [detail, 'wiped', 'disk damage', 'suspect backups: 17', 'old files are kept', 'domctl node acknowledge'];
	for (const [name, texts] of Object.entries({ nodes, shards: ['2 of 3', '(diverged)'] })) {
		await view.open(name);
		await view.shows('a:has-text("1 damage record")', ...texts.map((text) => `td:has-text("${text}")`));
		await view.picture('faults');
	}
	await page.close();
}

await weigh();
// The Latency page must show this write, although it precedes the browser and goes to another node than the console's.
execFileSync('domctl', ['--as-region', 'eu-west-1', 'key', 'put', 'eu/early', 'x']);
execFileSync('domctl', ['binding', 'set', 'clinic/', 'eu-only', '--yes', '--wait']); // Leaves a finished operation.
const browser = await launch();
try {
	const view = await View.create(browser, base);
	const { page } = view;
	await look_at_pages(view, 'light');
	await look_at_pages(view, 'dark');
	await look_at_faults(await View.create(browser, base));
	await look_at_life(page);
	await page.setViewportSize({ width: 390, height: 844 });
	check(
		await page.evaluate('document.documentElement.scrollWidth <= innerWidth'),
		'on a phone the page is wider than the screen',
	);
	await page.screenshot({ path: join(out, 'world-phone.png'), fullPage: true });
} finally {
	await browser.close();
}
process.exit();
