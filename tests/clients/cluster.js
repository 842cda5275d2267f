// The clients for Redis Cluster, given the addresses of REDIS_URLS: node cluster.js
import { ClusterBatch, GlideClusterClient } from '@valkey/valkey-glide';
import ioredis from 'ioredis';
import iovalkey from 'iovalkey';
import { createCluster } from 'redis';
import { begin, key, other, run, same } from './steps.js';

const urls = process.env.REDIS_URLS.split(' ');
const addresses = urls.map((url) => new URL(url)).map(({ hostname, port }) => ({ host: hostname, port: Number(port) }));

// `transact` counts two keys at one point.
async function use(client, transact) {
	begin('keys of many slots');
	const keys = Array.from({ length: 30 }, (_, i) => other(i));
	await Promise.all(keys.map((each) => client.set(each, each)));
	same(await Promise.all(keys.map((each) => client.get(each))), keys);

	begin('multi');
	same(await transact(key('a'), key('b')), [1, 1]);

	begin('del');
	same(await client.del([key('a'), key('b')]), 2);
	await Promise.all(keys.map((each) => client.del([each])));
}

await run('ioredis, iovalkey, node-redis and valkey-glide for clusters', async () => {
	for (const [name, { Cluster }] of Object.entries({ ioredis, iovalkey })) {
		begin(name);
		const client = new Cluster(addresses);
		await use(client, async (a, b) => (await client.multi().incr(a).incr(b).exec()).map(([error, sum]) => error ?? sum));
		await client.quit();
	}

	begin('node-redis');
	const client = createCluster({ rootNodes: urls.map((url) => ({ url })) });
	await client.connect();
	await use(client, (a, b) => client.multi().incr(a).incr(b).exec());
	await client.close();

	begin('valkey-glide');
	// Of several nodes it wants a majority to say the same, and tries for two seconds before it takes one.
	const glide = await GlideClusterClient.createClient({ addresses: addresses.slice(0, 1) });
	await use(glide, (a, b) => glide.exec(new ClusterBatch(true).incr(a).incr(b), true));
	glide.close();
});
