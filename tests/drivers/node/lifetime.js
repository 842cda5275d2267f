// However a client ends (close, garbage collection, the end of a worker or process), nothing crashes, hangs or stays.
'use strict';

const assert = require('node:assert/strict');
const { spawnSync } = require('node:child_process');
const { once } = require('node:events');
const test = require('node:test');
const { Worker } = require('node:worker_threads');
const { ClosedError, Session } = require('domicile');
const { LIMIT_MS, collectGarbage, connect, isWithin, resources, times, until, withNodeStopped } = require('./support');

const PRELUDE = `const { connect, times } = require(${JSON.stringify(require.resolve('./support'))});`;

// A program that passes `body` a client. Both functions are copied as text.
function program(body) {
	return `${PRELUDE} ${keepBusy}; connect().then(${body});`;
}

async function keepBusy(client) {
	const { PassThrough } = require('node:stream');
	const ignore = () => {};
	const watch = client.watch('quiet/');
	await watch.next();
	watch.next().catch(ignore);
	client.upload('stalled', new PassThrough()).catch(ignore);
	const again = () => client.getEntry('k').then(again, ignore);
	times(50, again);
}

function runProcess(source) {
	const { status, stdout, stderr } = spawnSync(process.execPath, ['-e', source], { timeout: LIMIT_MS });
	return [status, `${stdout}${stderr}`];
}

test('close ends open calls, may be repeated, and refuses later calls', async () => {
	const client = await connect();
	await withNodeStopped(async () => {
		const calls = times(5000, () => assert.rejects(client.get('k'), { code: 'DOM_CLOSED', maybeApplied: false }));
		await Promise.all([client.close(), client[Symbol.asyncDispose](), ...calls]);
	});
	await client.close();
	await assert.rejects(client.put('k', 'v'), { code: 'DOM_CLOSED', maybeApplied: false });
	await assert.rejects(client.upload('k', 'v'), ClosedError);
	await assert.rejects(client.download('k'), ClosedError);
	await assert.rejects(client.scan('k').next(), ClosedError);
	assert.throws(() => client.watch('k'), ClosedError);
	assert.ok(client.stats().calls_started > 0);
});

test('close and a failed connect release threads and descriptors without the garbage collector', async () => {
	const baseline = resources();
	const client = await connect();
	const watch = client.watch('quiet/');
	await watch.next();
	await client.close();
	await assert.rejects(connect({ caFile: `${process.env.DEMO_DIR}/missing` }), /missing/);
	await until(() => isWithin(baseline));
	watch.close();
});

test('a forgotten client finishes its calls, and is then collected', async () => {
	const baseline = resources();
	const clients = [await connect()];
	let written;
	await clients[0].watch('quiet/').next();
	await withNodeStopped(async () => {
		written = clients.pop().put('k', 'v', { session: new Session() });
		await collectGarbage();
		await collectGarbage();
	});
	assert.ok((await written).version > 0n);
	await until(() => collectGarbage().then(() => isWithin(baseline)));
});

test('an open call keeps the process alive, and an idle client does not', () => {
	assert.deepEqual(runProcess(program(async (client) => {
		globalThis.watch = client.watch('quiet/');
		console.log((await globalThis.watch.next()).value.type);
	})), [0, 'gap\n']);
});

test('the process can exit with calls in flight', () => {
	assert.deepEqual(runProcess(program((client) => keepBusy(client).then(() => process.exit(7)))), [7, '']);
});

test('an exception from the log callback is uncaught, and loses no completion', () => {
	assert.deepEqual(runProcess(program(async () => {
		process.on('uncaughtException', (error) => { process.exitCode = error.exitCode; });
		const client = await connect({ log() { throw { exitCode: 7 }; } });
		console.log(String(await client.get('absent')));
	})), [7, 'null\n']);
});

test('workers can end idle, busy or while closing', async () => {
	await once(new Worker('', { eval: true }), 'exit');
	const baseline = resources();
	const codes = await Promise.all([
		(client) => client.get('k'),
		(client) => keepBusy(client).then(() => require('node:worker_threads').parentPort.postMessage('terminate')),
		(client) => keepBusy(client).then(() => process.exit(7)),
		(client) => keepBusy(client).then(() => { client.close(); process.exit(8); }),
		() => { connect(); process.exit(9); },
	].map((body) => {
		const worker = new Worker(program(body), { eval: true });
		return once(worker.on('message', () => worker.terminate()), 'exit');
	}));
	assert.deepEqual(codes.flat(), [0, 1, 7, 8, 9]);
	await until(() => isWithin(baseline));
});

test('the addon can be loaded again after the only worker that used it has ended', () => {
	const body = program((client) => client.get('k').then(() => process.exit(7)));
	const start = `new worker_threads.Worker(${JSON.stringify(body)}, { eval: true })`;
	assert.deepEqual(runProcess(`${start}.on('exit', () => ${start}.on('exit', process.exit))`), [7, '']);
});
