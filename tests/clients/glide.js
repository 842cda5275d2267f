// valkey-glide, whose core is the one of its other languages too.
import { Batch, Decoder, GlideClient, RequestError, TimeUnit } from '@valkey/valkey-glide';
import { begin, binary, key, large, other, refusal, run, same, url } from './steps.js';

await run('valkey-glide', async () => {
	const { hostname: host, port } = new URL(url);
	const options = { addresses: [{ host, port: Number(port) }] };

	begin('connect');
	const client = await GlideClient.createClient(options);
	same(await client.ping(), 'PONG');

	begin('set, get, mget');
	same(await client.set(other('a'), 'one'), 'OK');
	const once = { conditionalSet: 'onlyIfDoesNotExist' };
	same(await client.set(key('a'), 'two', { ...once, expiry: { type: TimeUnit.Seconds, count: 100 } }), 'OK');
	same(await client.set(key('a'), 'three', once), null);
	same(await client.get(key('a')), 'two');
	same(await client.mget([key('a'), other('a'), key('none')]), ['two', 'one', null]);

	begin('incr, expire, ttl');
	same(await client.incr(key('n')), 1);
	same(await client.incrBy(key('n'), 41), 42);
	same(await client.ttl(key('n')), -1);
	same(await client.expire(key('n'), 100), true);
	same((await client.ttl(key('n'))) > 90, true);

	begin('scan');
	const found = new Set();
	let cursor = '0';
	do {
		const [next, keys] = await client.scan(cursor, { match: key('*'), count: 10 });
		keys.forEach((each) => found.add(each));
		cursor = next;
	} while (cursor !== '0');
	same([...found].sort(), [key('a'), key('n')]);

	begin('pipeline');
	same(await client.exec(new Batch(false).set(other('p'), '1').incr(other('p')).get(other('p')), true), ['OK', 2, '2']);

	begin('multi');
	same(await client.exec(new Batch(true).incr(key('n')).get(key('a')), true), [43, 'two']);

	begin('watch');
	const rival = await GlideClient.createClient(options);
	await client.watch([key('n')]);
	await rival.set(key('n'), '7');
	same(await client.exec(new Batch(true).incr(key('n')), true), null);
	same(await client.get(key('n')), '7');
	rival.close();

	begin('binary');
	const name = Buffer.concat([Buffer.from(key('')), binary]);
	await client.set(name, binary);
	same(await client.get(name, { decoder: Decoder.Bytes }), binary);

	begin('1 MiB');
	// Its default patience, 250 ms, is less than the disk of a busy machine takes for so much.
	const patient = await GlideClient.createClient({ ...options, requestTimeout: 10000 });
	await patient.set(key('large'), large);
	same((await patient.get(key('large'), { decoder: Decoder.Bytes })).equals(large), true);
	patient.close();

	begin('errors');
	const error = await refusal(client.incr(key('a')));
	same([error instanceof RequestError, /not an integer/.test(error.message)], [true, true]);

	begin('del, close');
	same(await client.del([key('a'), key('n'), key('large'), name, other('a'), other('p')]), 6);
	client.close();
});
