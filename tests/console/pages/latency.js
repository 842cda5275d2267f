// The Latency page. See ../browser.js.
import { app } from '../routes.js';

export async function demo(view) {
	await view.shows('.matrix td.measured >> nth=2', 'text=refused', 'section:has(h2:has-text("Requests at eu-west-1")) circle');
}

export async function healthy(view) {
	app('eu-west-1', 'key', 'put', 'eu/measured', 'x');
	await view.shows('.matrix td.measured >> nth=2', '.paired th:text-is("global")', 'section:has-text("Requests at") circle');
}

export async function lost(view) {
	await view.shows('.matrix td:text-is("cut") >> nth=1', '.warn:has-text("No latency data from us-east-1")');
	await view.shows('.paired tr:has(th:text-is("us")) td:last-child:has-text("unavailable")');
}
