// The Key page. See ../browser.js.
import { check } from '../browser.js';

export async function demo(view) {
	await view.page.fill('form input[type=text]', 'eu/4711');
	await view.shows('.barrier');
	await view.page.selectOption('select', 'eu-west-1');
	await view.shows('.answer');
	check(!view.page.url().includes('4711'), 'the key is in the address');
}

export async function healthy(view) {
	await view.page.fill('form input[type=text]', 'eu/4711');
	await view.shows('.answer');
}

export async function lost(view) {
	await view.page.fill('form input[type=text]', 'us/4711');
	await view.page.selectOption('select', 'us-east-1');
	await view.shows('.refused:has-text("has no leader")', 'tr:has(th:text-is("us-east-1")) .refused:text-is("unavailable")');
}
