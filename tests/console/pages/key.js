// The Key page. See ../browser.js.
import { check } from '../browser.js';

export async function demo(view) {
	await view.page.fill('form input[type=text]', 'eu/4711');
	await view.shows('.barrier');
	await view.page.selectOption('select', 'eu-west-1');
	await view.shows('.answer');
	check(!view.page.url().includes('4711'), 'the key is in the address');
}
