// Checks every console page on the production cluster, first healthy and then with a region lost. See browser.js and routes.js.
// usage: node tests/console/production.js PACKAGES CHROMIUM OUT PID...        PID: the nodes of the region to lose
import { check, launch, page_tests, View } from './browser.js';
import { http_of, logged_in } from './routes.js';

const tests = await page_tests();
const browser = await launch();

async function look(view, state) {
	for (const [name, test] of tests) {
		await view.open(name);
		check(test[state], `pages/${name}.js has no function ${state}`);
		await test[state]?.(view);
		await view.picture(state);
	}
}

try {
	const view = await View.create(browser, http_of('n1'), logged_in(process.env.PRODUCTION_TOKEN));
	for (const [, test] of tests) await test.prepare?.(view);
	await view.open('nodes');
	await view.shows('.verdict.well');
	for (const link of await view.page.$$eval('nav a', (all) => all.map((one) => one.hash.slice(2))))
		check(process.env.CONSOLE_PAGES || tests.some(([name]) => name === link), `the page ${link} has no file in pages/`);
	await look(view, 'healthy');

	for (const pid of process.argv.slice(5)) process.kill(Number(pid), 'SIGKILL');
	for (const [, test] of tests) await test.after_loss?.();
	await view.shows('.verdict.unavailable');
	await look(view, 'lost');
} finally {
	await browser.close();
}
process.exit();
