// Shared by the Node.js driver's tests, which run under `domctl dev` with --expose-gc.
'use strict';

const assert = require('node:assert/strict');
const fs = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const domicile = require('domicile');

const LIMIT_MS = 120_000;

function connect(options) {
	return domicile.connect({ timeoutMs: LIMIT_MS, connectTimeoutMs: LIMIT_MS, wait: true, ...options });
}

function times(count, make) {
	return Array.from({ length: count }, (_, i) => make(i));
}

async function until(condition) {
	const deadline = performance.now() + LIMIT_MS;
	while (!await condition()) {
		assert.ok(performance.now() < deadline, `timed out waiting for ${condition}`);
		await sleep(10);
	}
}

// Native finalizers run in a later iteration of the event loop.
async function collectGarbage() {
	globalThis.gc();
	await sleep(10);
}

// Node.js opens some of its own on first use, so take a baseline only after a warm-up.
function resources() {
	return { descriptors: fs.readdirSync('/proc/self/fd').length, threads: fs.readdirSync('/proc/self/task').length };
}

function isWithin(baseline) {
	return Object.entries(resources()).every(([name, count]) => count <= baseline[name]);
}

function isStopped(pid) {
	return fs.readdirSync(`/proc/${pid}/task`)
		.every((thread) => /^State:\s+T/m.test(fs.readFileSync(`/proc/${pid}/task/${thread}/status`, 'utf8')));
}

// Runs `body` while the test's node accepts requests and answers none.
async function withNodeStopped(body) {
	const pid = Number(fs.readFileSync(`${process.env.DEMO_DIR}/local-n1/pid`));
	assert.ok(pid > 1);
	process.kill(pid, 'SIGSTOP');
	try {
		await until(() => isStopped(pid));
		await body();
	} finally {
		process.kill(pid, 'SIGCONT');
	}
}

module.exports = { LIMIT_MS, collectGarbage, connect, isWithin, resources, times, until, withNodeStopped };
