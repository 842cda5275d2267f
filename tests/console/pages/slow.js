// The Slow page. See ../browser.js.
import { check } from '../browser.js';

export async function demo(view) {
	await view.shows('caption:has-text("Slow operations")', 'text=other replicas');
	const colours = await view.page.$$eval('.swatch', (all) => all.map((one) => getComputedStyle(one).backgroundColor));
	check(new Set(colours).size === 7, `the seven phases do not have seven colours: ${colours}`);
}
