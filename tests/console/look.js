// tests/console/look.js: the console in a real browser, on a live cluster with three regions: tests/cluster/test_console starts
// it inside `domctl demo wan3`. Every page shows what is there, the numbers move, a cut link is on the chart within 3 s and
// off it within 5 s of its end, a node that falls silent is said to, and its stream comes back without a reload.
// Pictures stay in OUT.
// usage: node tests/console/look.js PACKAGES CHROMIUM OUT
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, readSync, writeSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';

const [packages, chromium_path, out] = process.argv.slice(2);
const require = createRequire(join(resolve(packages), 'package.json'));
const { chromium } = require('playwright-core');
const axe = readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');
const { DEMO_HTTP: base, DEMO_DIR: demo, DEMO_PROXY_FD: proxy_fd, DEMO_HTTP_TOKEN: token } = process.env;
const CODE_MAX = 60 * 1024,
	LAND_MAX = 25 * 1024,
	SEEN_MS = 3000, // both as docs/operations/console.md promises
	HEALED_MS = 5000;

let failed = 0;
const fail = (text) => {
	console.log(`  FAILED: ${text}`);
	failed++;
};
const check = (good, text) => {
	if (!good) fail(text);
};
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

// By axe: in the first theme all its rules, in another one what colours can break.
async function judge(page, name, first) {
	const rules = first ? {} : { runOnly: ['color-contrast'] };
	const found = await page.evaluate(`${axe}; axe.run(document, ${JSON.stringify({ ...rules, resultTypes: ['violations'] })})`);
	for (const { id, impact, help, nodes } of found.violations) {
		if (impact === 'serious' || impact === 'critical')
			fail(
				`${name}: ${id}: ${help}: ${nodes
					.slice(0, 3)
					.map((node) => node.target.join(' '))
					.join('; ')}`,
			);
	}
}

// What each page must show of this cluster, besides being fit for everybody.
const pages = {
	world: ['.site >> nth=2', '[data-link="us-east-1 eu-west-1"]', '.claim:has-text("0")'],
	'world/eu-only': ['.land.home >> nth=20', '.site.barred >> nth=1', 'text=not allowed'],
	latency: ['.matrix td.measured >> nth=2', 'text=refused', 'section:has(h2:has-text("Requests at eu-west-1")) circle'],
	bindings: ['tr:has(code:text-is("eu/")) a:text-is("eu-only")', 'text=all other keys'],
	residency: ['.never >> nth=1', 'td:has-text("leads 8")'],
	key: ['form input[type=text]'],
	shards: ['.range rect >> nth=23', 'details.finished:not([open]) td:text-is("done")'],
	autopilot: ['caption:has-text("Decisions")', 'text=Active.'],
	backup: ['text=There is no backup target', 'td:text-is("no compliant target")'],
	encryption: ['td:has-text("set encryption.key") >> nth=8', 'text=No node encrypts its files'],
	slow: ['caption:has-text("Slow operations")', 'text=other replicas'],
	nodes: ['tbody tr >> nth=8'],
};

async function look_at_pages(page, theme) {
	await page.emulateMedia({ colorScheme: theme });
	for (const [name, wanted] of Object.entries(pages)) {
		await page.goto(`${base}/#/${name}`);
		for (const selector of wanted)
			await page
				.waitForSelector(selector, { timeout: 10000, state: 'attached' })
				.catch(() => fail(`${name} does not show ${selector}`));
		if (name === 'key') {
			await page.fill('form input[type=text]', 'eu/4711');
			await page
				.waitForSelector('.barrier', { timeout: 5000, state: 'attached' })
				.catch(() => fail('a refused write has no barrier'));
			await page.selectOption('select', 'eu-west-1');
			await page
				.waitForSelector('.answer', { timeout: 5000, state: 'attached' })
				.catch(() => fail('an allowed write has no answer'));
			check(!page.url().includes('4711'), 'the key is in the address');
		}
		if (name === 'slow') {
			const colours = await page.$$eval('.swatch', (all) => all.map((one) => getComputedStyle(one).backgroundColor));
			check(new Set(colours).size === 7, `the seven phases do not have seven colours: ${colours}`);
		}
		await judge(page, `${name}, ${theme}`, theme === 'light');
		await page.screenshot({ path: join(out, `${name.replace('/', '-')}-${theme}.png`) });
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

// Replays the live cluster's events with a condition and a diverged replica added.
async function look_at_faults(page) {
	const load = async (name) => (await fetch(`${base}/v1/${name}`)).json();
	const events = { status: await load('status'), map: await load('map') };
	const detail = '<b>index 7</b>';
	events.status.items[0].nodes[1].conditions = [{ name: 'diverged', severity: 'degraded', detail, effect: 'stopped', fix: 'drain' }];
	Object.assign(events.status.items[0].nodes[2], { alive: false, state: 'DOWN', health: 'WIPED' });
	Object.assign(events.map.items[0].shards[0], { copies_live: 2, problems: ['diverged'] }).replicas[0].health = 'diverged';
	const body = Object.entries(events).map(([name, data]) => `event: ${name}\ndata: ${JSON.stringify(data)}\n\n`);
	await page.route('**/v1/watch', (route) => route.fulfill({ contentType: 'text/event-stream', body: body.join('') }));
	for (const [name, texts] of Object.entries({ nodes: [detail, 'wiped'], shards: ['2 of 3', '(diverged)'] })) {
		await page.goto(`${base}/#/${name}`);
		for (const text of texts)
			await within(10000, `${name} lacks ${text}`, (timeout) => page.waitForSelector(`td:has-text("${text}")`, { timeout }));
		await page.screenshot({ path: join(out, `${name}-faults.png`) });
	}
	await page.close();
}

mkdirSync(out, { recursive: true });
// The Backup page with a target and a finished backup.
async function look_at_backup(page) {
	const [key, target] = ['backup.key', 'backups'].map((name) => join(demo, name));
	mkdirSync(target);
	execFileSync('domctl', ['backup', 'keygen', key]);
	execFileSync('domctl', ['backup', 'target', 'add', 'dublin', `file://${target}`, '--place', 'eu-west-1', '--key-file', key]);
	execFileSync('domctl', ['backup', 'create', '--policy', 'eu-only', '--wait']);
	await page.goto(`${base}/#/backup`);
	for (const selector of ['td:text-is("dublin")', 'td:text-is("complete")'])
		await page.waitForSelector(selector, { timeout: 10000 }).catch(() => fail(`backup does not show ${selector}`));
	await page.screenshot({ path: join(out, 'backup-taken.png') });
}

await weigh();
// The Latency page must show this write, although it precedes the browser and goes to another node than the console's.
execFileSync('domctl', ['--as-region', 'eu-west-1', 'key', 'put', 'eu/early', 'x']);
execFileSync('domctl', ['binding', 'set', 'clinic/', 'eu-only', '--yes', '--wait']); // Leaves a finished operation.
const browser = await chromium.launch({
	executablePath: chromium_path,
	args: process.getuid() === 0 ? ['--no-sandbox'] : [],
});
try {
	const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
	page.on('pageerror', (error) => fail(`the script stops: ${error.message}`));
	page.on(
		'console',
		(message) => message.type() === 'error' && /Security Policy|Refused to/.test(message.text()) && fail(message.text()),
	);
	page.on('request', (request) => request.url().startsWith(base) || fail(`asks ${request.url()}`));
	await look_at_pages(page, 'light');
	await look_at_pages(page, 'dark');
	await look_at_faults(await browser.newPage());
	await look_at_backup(await browser.newPage());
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
process.exit(failed ? 1 : 0);
