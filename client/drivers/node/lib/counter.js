// client.add(), and the arithmetic of txn.add(). domicile.d.ts documents them.
'use strict';

const { InvalidError, OutOfBoundsError } = require('./errors');
const { native } = require('./native');
const validate = require('./validate');

const INT64_MAX = 2n ** 63n - 1n;
const SAFE_MAX = BigInt(Number.MAX_SAFE_INTEGER);
const COUNTER = /^(0|-?[1-9][0-9]{0,18})$/;

/** A number if that is exact. @param {number | bigint} counter */
function narrow(counter) {
	return counter >= -SAFE_MAX && counter <= SAFE_MAX ? Number(counter) : counter;
}

/**
 * If the amount is a number, the bounds keep the sum exact as one.
 * @param {import('./channel').Channel} channel @param {import('./domicile').Bytes} key
 * @param {number | bigint} amount @param {import('./domicile').AddOptions} [options]
 */
async function add(channel, key, amount, options) {
	const isNumber = typeof amount === 'number';
	const [lowest, highest] = isNumber ? [-SAFE_MAX, SAFE_MAX] : [-INT64_MAX - 1n, INT64_MAX];
	const { min = lowest, max = highest, ...checked } = validate.options(options, validate.ADD) ?? {};
	const numbers = [validate.int64(amount, 'amount'), min < lowest ? lowest : min, max > highest ? highest : max];
	const [by, from, to] = numbers.map((number) => BigInt.asUintN(64, number));
	const result = await channel.call(native.add, checked, validate.bytes(key, 'key'), by, from, to);
	const counter = BigInt(result.rows[0]?.value?.toString() ?? 0);
	const value = isNumber ? narrow(counter) : counter;
	try {
		result.check();
	} catch (error) {
		if (error instanceof OutOfBoundsError) error.value = value;
		throw error;
	}
	return value;
}

/**
 * The amount and bounds of txn.add(). Unlike add(), a number implies no bounds, which would make additions wait.
 * @param {number | bigint} amount @param {import('./domicile').Bounds} [bounds]
 */
function additionOf(amount, bounds) {
	const { min = -INT64_MAX - 1n, max = INT64_MAX } = validate.options(bounds, validate.BOUNDS) ?? {};
	return [validate.int64(amount, 'amount'), min, max].map((number) => BigInt.asUintN(64, number));
}

/** The commit checks the bounds. @param {Buffer} key @param {Buffer | null} value @param {bigint[][]} all */
function afterAdditions(key, value, all) {
	const text = value?.toString('latin1') ?? '0';
	if (!COUNTER.test(text)) {
		const message = 'the transaction adds to a key whose value is not a 64-bit decimal integer';
		throw Object.assign(new InvalidError(message), { key });
	}
	return Buffer.from(String(all.reduce((sum, [amount]) => sum + BigInt.asIntN(64, amount), BigInt(text))));
}

module.exports = { add, additionOf, afterAdditions, narrow };
