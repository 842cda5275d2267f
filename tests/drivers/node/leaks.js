// A million calls, with every kind of object and error path, leak no memory, descriptors or threads.
// It does not use node:test, whose async hooks make every promise expensive.
'use strict';

const assert = require('node:assert/strict');
const { buffer } = require('node:stream/consumers');
const domicile = require('domicile');
const mallocBytes = require('malloc_bytes.node');
const { collectGarbage, connect, isWithin, resources, times, until } = require('./support');

const ROUNDS = 10;
const GETS_PER_ROUND = 100_000;
const MIXES_PER_ROUND = 100;
const IN_FLIGHT = 1000;
const GROWTH_BYTES_MAX = 3_000_000;
// Objects hold a copy of their key, so with a long one, leaking any one kind exceeds the limit.
const KEY = 'leak/'.padEnd(4000, 'k');

async function useEverything(client, signal, i) {
	const session = new domicile.Session();
	await client.getEntry(KEY, { session, signal, read: 'session' });
	new domicile.Session(session.token);
	await client.getMany([KEY, 'absent']);
	await client.scan(KEY).next();
	await client.transaction((txn) => txn.put(KEY + i, 'v'), { signal });
	await client.upload(KEY + i, ['v'], { signal });
	await buffer(await client.download(KEY, { signal }));
	client.watch(KEY); // Left to the garbage collector.
	const watch = client.watch(KEY, { signal });
	await Promise.all([watch.next(), watch.return()]);
	await assert.rejects(client.upload(KEY, ['v', 5]), TypeError);
	await assert.rejects(client.download(`${KEY}absent`), domicile.NotFoundError);
	await assert.rejects(client.compareAndSet(KEY, 1n, 'v'), domicile.ConflictError);
	await assert.rejects(client.get(KEY + KEY), domicile.TooLargeError);
	await assert.rejects(client.subjects.get(KEY), domicile.InvalidError);
}

async function runRound(client, signal) {
	await Promise.all(times(IN_FLIGHT, async () => {
		for (let i = 0; i < GETS_PER_ROUND / IN_FLIGHT; i++) assert.equal((await client.get('small')).length, 5);
	}));
	await Promise.all(times(MIXES_PER_ROUND, (i) => useEverything(client, signal, i)));
	await (await connect()).close();
}

async function bytesInUse() {
	await collectGarbage();
	await collectGarbage();
	return mallocBytes() + process.memoryUsage().heapUsed;
}

async function main() {
	const client = await connect();
	const { signal } = new AbortController();
	await client.put('small', 'value');
	await client.put(KEY, 'value');
	await runRound(client, signal);
	await runRound(client, signal);
	const before = await bytesInUse();
	const baseline = resources();
	for (let round = 2; round < ROUNDS; round++) await runRound(client, signal);
	let growth;
	await until(async () => (growth = await bytesInUse() - before) < GROWTH_BYTES_MAX)
		.finally(() => console.log(`| memory grew by ${growth >> 10} KiB`));
	await until(() => isWithin(baseline));
	await client.close();
}

process.exitCode = 1; // Also if the event loop runs dry before the end.
main().then(() => { process.exitCode = 0; });
