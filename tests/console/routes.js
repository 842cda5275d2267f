// For page tests that check the routes behind a page, on the cluster of tests/cluster/production.sh.
import { execFileSync, spawnSync } from 'node:child_process';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { check, fail } from './browser.js';

const WAIT_MS = 30000;

// Returns the output, and throws unless it exits with 0.
export const domctl = (...words) => execFileSync('domctl', words, { encoding: 'utf8', stdio: 'pipe' });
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

export async function eventually(what, holds) {
	for (const end = performance.now() + WAIT_MS; !(await holds()); await new Promise((wake) => setTimeout(wake, 200)))
		if (performance.now() > end) return fail(`${what}: not within ${WAIT_MS} ms`);
	return undefined;
}
