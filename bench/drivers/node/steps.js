// Takes the steps of bench/bench-round-trips through the Node.js driver. See bench/README.md.
'use strict';
const readline = require('node:readline');
const domicile = require('domicile');

/** @template T @param {T | null} value @returns {T} */
function present(value) {
	if (value === null) throw new Error('a key or alias is absent');
	return value;
}

/** @param {() => Promise<unknown>} action @returns {Promise<number>} Milliseconds. */
async function timed(action) {
	const start = performance.now();
	await action();
	return performance.now() - start;
}

/** @param {domicile.Client} client @param {string[]} words @returns {Promise<number[]>} */
async function pay(client, [count, shop, ...payers]) {
	/** @type {number[]} */
	const latencies = [];
	await Promise.all(payers.map(async (payer) => {
		for (let i = 0; i < Number(count); i++) {
			latencies.push(await timed(() => client.transaction((txn) => {
				txn.add(payer, -1, { min: 0 });
				txn.add(shop, 1);
			})));
		}
	}));
	return latencies;
}

/** @type {Record<string, (client: domicile.Client, words: string[]) => Promise<unknown>>} */
const STEPS = {
	get: async (client, [key]) => present(await client.get(key)),
	put: (client, [key]) => client.put(key, 'x'),
	transfer: (client, keys) => client.transaction(async (txn) => {
		const [from, to] = (await txn.getMany(keys)).map((value) => Number(present(value)));
		txn.put(keys[0], String(from - 1));
		txn.put(keys[1], String(to + 1));
	}),
	read: async (client, keys) => (await client.transaction((txn) => txn.getMany(keys))).map(present),
	signup: (client, [alias, subject, requireHome]) => client.transaction((txn) => {
		txn.put(`${subject}/name`, 'x');
		txn.setAlias(alias, subject);
	}, { requireHome }),
	login: async (client, [alias]) =>
		present(await client.get(`${present(await client.aliases.get(alias)).subject}/name`)),
};

/** @param {string} region */
async function takeSteps(region) {
	let client = await domicile.connect({ region });
	async function reconnect() {
		await client.close();
		client = await domicile.connect({ region });
	}
	try {
		for await (const line of readline.createInterface({ input: process.stdin })) {
			const [name, ...words] = line.split(' ');
			if (name === 'pay') console.log((await pay(client, words)).join(' '));
			else console.log(await timed(name === 'connect' ? reconnect : () => STEPS[name](client, words)));
		}
	} finally {
		process.stdin.destroy();
		await client.close();
	}
}

module.exports = { takeSteps };
