// Commands and HTTP routes of the cluster of tests/cluster/production.sh, for the files in pages/. The browser uses n1, in
// eu-west-1, as token:console, an auditor without rights on keys. The lost region is us-east-1, with all of the policy `us`.
import { execFileSync, spawnSync } from 'node:child_process';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { check, fail } from './browser.js';

const WAIT_MS = 30000;

// Returns the output, and throws unless it exits with 0.
export const domctl = (...words) => execFileSync('domctl', words, { encoding: 'utf8', stdio: 'pipe' });
// The same as the application, which may use keys.
export const app = (region, ...words) => domctl('--certs', process.env.PRODUCTION_APP, '--as-region', region, ...words);
export const scratch_file = (name) => join(dirname(process.env.PRODUCTION_FILE), name);
// `node` is a name such as n1, or already a URL.
export const http_of = (node) => process.env[`PRODUCTION_HTTP_${node.toUpperCase()}`] ?? node;

// GETs /v1/ROUTE, or POSTs `body` to it.
export async function call(node, route, token, body) {
	const headers = { Authorization: `Bearer ${token}`, Connection: 'close' };
	const answer = await fetch(`${http_of(node)}/v1/${route}`, { method: body ? 'POST' : 'GET', headers, body });
	return { status: answer.status, body: await answer.json() };
}

export function fits(kind, document) {
	const checker = fileURLToPath(new URL('../lib/schema.py', import.meta.url));
	const { status, stdout, stderr } = spawnSync('/usr/bin/python3', [checker, kind], { input: JSON.stringify(document) });
	check(status === 0, `the answer does not fit ${kind}: ${stdout}${stderr}`);
}

// The items of a route, which must fit their schema.
export async function items(route, token = process.env.PRODUCTION_TOKEN, node = 'n1') {
	const { status, body } = await call(node, route, token);
	check(status === 200, `/v1/${route} gives ${status}: ${body.why}`);
	fits(body.kind, body);
	return body.items ?? [];
}

// Options for View.create().
export const logged_in = (token) => ({ extraHTTPHeaders: { Authorization: `Bearer ${token}` } });

export async function eventually(what, holds) {
	for (const end = performance.now() + WAIT_MS; !(await holds()); await new Promise((wake) => setTimeout(wake, 200)))
		if (performance.now() > end) return fail(`${what}: not within ${WAIT_MS} ms`);
	return undefined;
}
