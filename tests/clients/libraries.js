// Cache, session, lock and rate-limit libraries with their default options. Keys have no hash tags, and concurrent
// callers are spread over the nodes in REDIS_URLS.
import { promisify } from 'node:util';
import KeyvRedis from '@keyv/redis';
import { RedisStore as SessionStore } from 'connect-redis';
import Redis from 'ioredis';
import Keyv from 'keyv';
import { RedisStore as HitStore } from 'rate-limit-redis';
import { RateLimiterRedis } from 'rate-limiter-flexible';
import { createClient } from 'redis';
import { Mutex } from 'redis-semaphore';
import Redlock from 'redlock';
import { begin, other, refusal, run, same, url } from './steps.js';

const TTL_MS = 600000;
const addresses = process.env.REDIS_URLS?.match(/\S+/g) ?? [];
// Without an address, the clients would connect to whatever listens on Redis's default port.
if (!url || addresses.length < 3) throw new Error('set REDIS_URL, and three addresses in REDIS_URLS');
const clients = addresses.map((address) => new Redis(address));
const range = (count) => Array.from({ length: count }, (_, i) => i);

async function keyv() {
	begin('keyv');
	const cache = new Keyv(new KeyvRedis(url), { namespace: other('keyv') });
	const errors = [];
	cache.on('error', (error) => errors.push(error));
	const keys = range(12).map((i) => `entry-${i}`);
	await cache.setMany(keys.map((key, i) => ({ key, value: { i }, ttl: TTL_MS })));
	same(await cache.getMany(keys), range(12).map((i) => ({ i })));
	same(await cache.hasMany([keys[0], 'none']), [true, false]);
	same(await cache.deleteMany(keys.slice(0, 6)), Array(6).fill(true));
	same([await cache.get(keys[0]), await cache.get(keys[6])], [undefined, { i: 6 }]);
	await cache.clear();
	same(await cache.get(keys[6]), undefined);
	same(errors, []);
	await cache.disconnect();
}

async function redlock() {
	begin('redlock');
	const [first, second] = clients.map((client) => new Redlock([client]));
	const resources = [other('account-1'), other('account-2'), other('account-3')];
	const lock = await first.lock(resources, TTL_MS);
	same((await refusal(second.lock(resources[1], TTL_MS))).name, 'LockError');
	await lock.extend(TTL_MS);
	await lock.unlock();
	await (await second.lock(resources[1], TTL_MS)).unlock();
	same(await clients[0].exists(resources), 0);
}

async function rateLimiterFlexible() {
	begin('rate-limiter-flexible');
	const limiters = clients.map((storeClient) => new RateLimiterRedis({ storeClient, points: 50, duration: 600 }));
	const results = await Promise.allSettled(range(90).map((i) => limiters[i % limiters.length].consume(other('ip'))));
	const consumed = results.map((result) => (result.value ?? result.reason).consumedPoints);
	same(consumed.sort((a, b) => a - b), range(90).map((i) => i + 1));
	same(results.filter((result) => result.status === 'fulfilled').length, 50);
	same((await limiters[0].reward(other('ip'), 10)).consumedPoints, 80);
	same((await limiters[1].get(other('ip'))).consumedPoints, 80);
	same(await limiters[2].delete(other('ip')), true);
}

async function rateLimitRedis() {
	begin('rate-limit-redis');
	let node = clients[0];
	const store = new HitStore({ sendCommand: (...command) => node.call(...command) });
	await store.init({ windowMs: TTL_MS });
	same((await store.increment(other('ip'))).totalHits, 1);
	node = clients[1]; // It has not seen the script.
	same((await store.increment(other('ip'))).totalHits, 2);
	await store.resetKey(other('ip'));
}

async function mutex() {
	begin('redis-semaphore Mutex');
	const [first, second] = clients.map((client) => new Mutex(client, other('mutex')));
	await first.acquire();
	const acquired = second.acquire();
	await first.release();
	await acquired;
	same(await clients[0].get(`mutex:${other('mutex')}`), second.identifier);
	await second.release();
	same(await clients[0].exists(`mutex:${other('mutex')}`), 0);
}

async function sessions() {
	begin('connect-redis');
	const client = await createClient({ url }).connect();
	const store = new SessionStore({ client });
	const call = (method, ...rest) => promisify(store[method].bind(store))(...rest);
	for (const id of range(5)) await call('set', other(id), { cookie: {}, id });
	await call('touch', other(1), { cookie: {} });
	same((await call('get', other(1))).id, 1);
	await call('destroy', other(1));
	same(await call('length'), 4);
	await call('clear');
	same(await call('all'), []);
	await client.close();
}

await run('libraries for Node.js', async () => {
	for (const library of [keyv, redlock, rateLimiterFlexible, rateLimitRedis, mutex, sessions]) await library();
	await Promise.all(clients.map((client) => client.quit()));
});
