// Measures gets of one key through the driver, or through ioredis on the Redis port.
'use strict';
/** @typedef {{ get(): Promise<Buffer | null>, close(): unknown }} Reader */

const USAGE = 'usage: [REDIS_ADDRESS=host:port] bench native|redis KEY COUNT IN_FLIGHT, or bench steps REGION';
const WARM_UP_MAX = 20_000;

/** @param {string} key @returns {Promise<Reader>} */
async function connectNative(key) {
	const client = await require('domicile').connect();
	return { get: () => client.get(key), close: () => client.close() };
}

/** @param {string} key @param {number} inFlight @returns {Promise<Reader>} */
async function connectRedis(key, inFlight) {
	if (!process.env.REDIS_ADDRESS) throw new Error('REDIS_ADDRESS is not set');
	const { Redis } = require('ioredis');
	const redis = new Redis(`redis://${process.env.REDIS_ADDRESS}`,
		{ enableAutoPipelining: inFlight > 1, lazyConnect: true, retryStrategy: () => null });
	await redis.connect();
	return { get: () => redis.getBuffer(key), close: () => redis.disconnect() };
}

/** @param {Reader} reader @param {Buffer} expected @param {number} count @param {number} inFlight */
async function measure(reader, expected, count, inFlight) {
	const latenciesMs = new Float64Array(count);
	let started = 0;
	async function work() {
		while (started < count) {
			const index = started++;
			const before = performance.now();
			const value = await reader.get();
			latenciesMs[index] = performance.now() - before;
			if (!value?.equals(expected)) throw new Error('a get returned the wrong value');
		}
	}
	const begin = performance.now();
	await Promise.all(Array.from({ length: inFlight }, work));
	const seconds = (performance.now() - begin) / 1000;
	const medianUs = latenciesMs.sort()[count >> 1] * 1000;
	return { gets_per_s: Math.round(count / seconds), p50_us: Number(medianUs.toFixed(1)) };
}

async function main() {
	const [mode, key, ...rest] = process.argv.slice(2);
	if (mode === 'steps' && key && rest.length === 0) {
		await require('./steps.js').takeSteps(key);
		return;
	}
	if (!['native', 'redis'].includes(mode) || rest.length !== 2 || !rest.every((text) => /^[1-9]\d*$/.test(text)))
		throw new Error(USAGE);
	const [count, inFlight] = rest.map(Number);
	const reader = await (mode === 'native' ? connectNative(key) : connectRedis(key, inFlight));
	try {
		const expected = await reader.get();
		if (!expected) throw new Error(`${key} does not exist`);
		await measure(reader, expected, Math.min(count, WARM_UP_MAX), inFlight);
		console.log(JSON.stringify(await measure(reader, expected, count, inFlight)));
	} finally {
		await reader.close();
	}
}

main().catch((error) => {
	console.error(`bench: ${error.message}`);
	process.exitCode = 1;
});
