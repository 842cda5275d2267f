// What the console's browser tests share: Chromium, failures, the checks that every page must pass, and the files in
// pages/. Each of those tests one page, and may export any of these asynchronous functions, which get a View:
//
//   demo        on `domctl demo wan3`, where every protection is off; once for each theme (look.js)
//   prepare     on the production cluster, before any page is checked: creates what the page should show (production.js)
//   healthy     on the production cluster
//   after_loss  right after one region's nodes were killed, without a View: starts what takes time to show
//   lost        on the cluster without that region
//
// The page is open when a function starts, except for `prepare`. Afterwards it is checked and its picture is saved.
// CONSOLE_PAGES="backup feeds" selects files.
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';

const [packages, chromium_path, out] = process.argv.slice(2);
const require = createRequire(join(resolve(packages), 'package.json'));
const axe = readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');
export const picture_path = (name) => join(out, name);
const SHOWN_MS = 30000;

export function fail(text) {
	console.log(`  FAILED: ${text}`);
	process.exitCode = 1;
}
export function check(good, text) {
	if (!good) fail(text);
}

export function launch() {
	mkdirSync(out, { recursive: true });
	const args = process.getuid() === 0 ? ['--no-sandbox'] : [];
	return require('playwright-core').chromium.launch({ executablePath: chromium_path, args });
}

// Pairs of a page's name and its file's exports.
export async function page_tests() {
	const folder = new URL('pages/', import.meta.url);
	const names = process.env.CONSOLE_PAGES?.split(' ') ?? readdirSync(folder).map((file) => file.replace(/\.js$/, ''));
	return Promise.all(names.map(async (name) => [name, await import(new URL(`${name}.js`, folder))]));
}

// Runs in the browser. Returns what is wrong with the layout and the times.
function find_flaws() {
	const { document, innerWidth } = globalThis;
	const flaws = document.documentElement.scrollWidth > innerWidth ? ['the page is wider than the window'] : [];
	for (const one of document.querySelectorAll('nav, .command, .scroll, th, td')) {
		const name = one.getAttribute('aria-label') ?? one.textContent.slice(0, 40);
		if (one.scrollWidth > one.clientWidth + 1) flaws.push(`"${name}" is cut off by ${one.scrollWidth - one.clientWidth} px`);
	}
	const text = document.querySelector('main').innerText;
	for (const [time] of text.matchAll(/\b\d\d?:\d\d:\d\d(?!(\.\d+)?(Z| UTC))/g)) flaws.push(`the time ${time} has no zone`);
	for (const [word] of text.matchAll(/\b(undefined|NaN|Invalid Date)\b|\[object /g)) flaws.push(`it shows "${word}"`);
	return flaws;
}

// A tab of 1,280 px on one node's console. `page` is Playwright's.
export class View {
	// `options` are those of Playwright's newPage(). The time zone differs from UTC, so that a local time would show.
	static async create(browser, base, options = {}) {
		const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, timezoneId: 'Asia/Tokyo', ...options });
		page.on('pageerror', (error) => fail(`the script stops: ${error.message}`));
		page.on(
			'console',
			(message) => message.type() === 'error' && /Security Policy|Refused to/.test(message.text()) && fail(message.text()),
		);
		page.on('request', (request) => request.url().startsWith(base) || fail(`asks ${request.url()}`));
		return Object.assign(new View(), { browser, base, page, name: '' });
	}

	async open(name) {
		this.name = name;
		await this.page.goto(`${this.base}/#/${name}`);
		await this.shows(`main.${name.split('/')[0]}`);
	}

	// Waits for each of Playwright's selectors.
	async shows(...selectors) {
		for (const selector of selectors)
			await this.page
				.waitForSelector(selector, { timeout: SHOWN_MS, state: 'attached' })
				.catch(() => fail(`${this.name} does not show ${selector}`));
	}

	// Until `act` returns, the page gets these items for a route instead of the node's.
	async pretend(route, items, act) {
		await this.page.route(`**/v1/${route}`, (request) => request.fulfill({ json: { items } }));
		await act();
		await this.picture('faults');
		await this.page.unroute(`**/v1/${route}`);
	}

	// Does not wait, so call shows() first.
	async lacks(...selectors) {
		for (const selector of selectors) check((await this.page.locator(selector).count()) === 0, `${this.name} shows ${selector}`);
	}

	// Checks accessibility with axe: all its rules, or those named.
	async audit(rules) {
		const options = JSON.stringify({ runOnly: rules, resultTypes: ['violations'] });
		const found = await this.page.evaluate(`${axe}; axe.run(document, ${options})`);
		for (const { id, impact, help, nodes } of found.violations) {
			const where = nodes.slice(0, 3).map((node) => node.target.join(' '));
			check(impact !== 'serious' && impact !== 'critical', `${this.name}: ${id}: ${help}: ${where.join('; ')}`);
		}
	}

	// Checks that nothing is cut off and that every time has a zone, and saves PAGE-SUFFIX.png.
	async picture(suffix) {
		for (const flaw of await this.page.evaluate(find_flaws)) fail(`${this.name}, ${suffix}: ${flaw}`);
		await this.page.screenshot({ path: join(out, `${this.name.split('/')[0]}-${suffix}.png`), fullPage: true });
	}
}
