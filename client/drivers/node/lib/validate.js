// Checks the application's arguments, and converts them to what the addon reads.
'use strict';
/** @import { Bytes } from './domicile' */
/** @template T @typedef {(value: unknown, name: string) => T} Check */
/** @typedef {Record<string, Check<unknown>>} Schema */
/** @template {Schema} S @typedef {{ [Name in keyof S]?: ReturnType<S[Name]> }} Checked */
/** @typedef {Checked<typeof GET & typeof WRITE>} CallOptions */

const { isDate, isUint8Array } = require('node:util/types');
const { sessionHandle } = require('./session');

const UINT32_MAX = 2 ** 32 - 1;
const UINT64_MAX = 2n ** 64n - 1n;
const READ_LEVELS = ['strong', 'session', 'bounded', 'nearest']; // In the order of enum dom_read.
const LONE_SURROGATE = /\p{Surrogate}/u;

/** UTF-8 would turn each into U+FFFD, so distinct keys would collide. @param {string} value @param {string} name */
function withoutLoneSurrogates(value, name) {
	if (LONE_SURROGATE.test(value)) throw new TypeError(`${name} has a lone surrogate, which UTF-8 cannot encode`);
	return value;
}

/** @type {Check<Bytes>} */
function bytes(value, name) {
	if (typeof value === 'string') return withoutLoneSurrogates(value, name);
	if (isUint8Array(value)) return value;
	throw new TypeError(`${name} must be a string, Buffer or Uint8Array`);
}

/** @type {Check<Buffer>} For bytes that are used later, when the application may have changed its buffer. */
function copy(value, name) {
	return Buffer.from(bytes(value, name));
}

/** @param {unknown} value */
function keys(value) {
	if (!Array.isArray(value)) throw new TypeError('keys must be an array');
	return Array.from(value, (key) => bytes(key, 'each key'));
}

/** @type {Check<string>} */
function text(value, name) {
	if (typeof value === 'string' && value !== '' && !value.includes('\0')) return withoutLoneSurrogates(value, name);
	throw new TypeError(`${name} must be a non-empty string without NUL`);
}

/** @type {Check<string | undefined>} It often comes from a stranger's request, so a malformed one is ignored. */
function traceparent(value, name) {
	if (typeof value !== 'string' && value !== null) throw new TypeError(`${name} must be a string`);
	return value && /^[ -~]+$/.test(value) ? value : undefined;
}

/** @type {Check<string>} */
function pem(value, name) {
	return text(copy(value, name).toString(), name);
}

/** @type {Check<string>} */
function endpoints(value, name) {
	return text([value].flat().map((endpoint) => text(endpoint, name)).join(','), name);
}

/** @type {Check<number>} */
function flag(value, name) {
	if (typeof value !== 'boolean') throw new TypeError(`${name} must be a boolean`);
	return Number(value);
}

/** @param {number} min @param {number} max @returns {Check<number>} */
function integer(min, max) {
	return (value, name) => {
		if (typeof value !== 'number') throw new TypeError(`${name} must be a number`);
		if (Number.isInteger(value) && value >= min && value <= max) return value;
		throw new RangeError(`${name} must be an integer from ${min} to ${max}`);
	};
}

/** Rounds up, because the library reads 0 as "the default". @param {unknown} value @param {string} name */
function milliseconds(value, name, max = UINT32_MAX) {
	if (typeof value !== 'number') throw new TypeError(`${name} must be a number of milliseconds`);
	if (value > 0 && value <= max) return Math.ceil(value);
	throw new RangeError(`${name} must be above 0 and at most ${max} ms`);
}

/** @type {Check<bigint>} */
function ttl(value, name) {
	return value === Infinity ? UINT64_MAX : BigInt(milliseconds(value, name, Number.MAX_SAFE_INTEGER));
}

/** @type {Check<bigint>} */
function instant(value, name) {
	return BigInt(milliseconds(isDate(value) ? value.getTime() : value, name, Number.MAX_SAFE_INTEGER));
}

/** @type {Check<bigint>} */
function instantOrNever(value, name) {
	return value === Infinity ? 0n : instant(value, name);
}

/** @type {Check<bigint>} */
function version(value, name) {
	if (typeof value !== 'bigint') throw new TypeError(`${name} must be a bigint, such as 0n`);
	if (value < 0n || value > UINT64_MAX) throw new RangeError(`${name} must be from 0n to ${UINT64_MAX}n`);
	return value;
}

/** @type {Check<bigint>} */
function int64(value, name) {
	if (typeof value !== 'bigint') return BigInt(integer(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER)(value, name));
	if (value !== BigInt.asIntN(64, value)) throw new RangeError(`${name} must be a signed 64-bit integer`);
	return value;
}

/** @type {Check<number>} */
function readLevel(value, name) {
	const index = READ_LEVELS.findIndex((level) => level === value);
	if (index < 0) throw new TypeError(`${name} must be one of ${READ_LEVELS.join(', ')}`);
	return index + 1;
}

/** @type {Check<AbortSignal>} */
function signal(value, name) {
	if (!(value instanceof AbortSignal)) throw new TypeError(`${name} must be an AbortSignal`);
	return value;
}

/** @type {Check<(...args: unknown[]) => unknown>} */
function callback(value, name) {
	if (typeof value !== 'function') throw new TypeError(`${name} must be a function`);
	return /** @type {(...args: unknown[]) => unknown} */ (value);
}

const count = integer(1, UINT32_MAX);
const size = integer(0, Number.MAX_SAFE_INTEGER);

const SET_MANY = { timeoutMs: milliseconds, signal, session: sessionHandle, traceparent };
const CALL = { ...SET_MANY, policy: text };
const READ = { ...CALL, read: readLevel, stalenessMaxMs: milliseconds };
const GET = { ...READ, readFor: text };
const LIST = { ...GET, start: copy, end: copy, after: copy, home: text, limit: count, pageSize: count, cursor: text };
const SCAN = { ...LIST, reverse: flag, keysOnly: flag, index: flag };
const DOWNLOAD = { ...GET, offset: size, length: size };
const DELETE = { ...CALL, writtenFor: text };
const ALIAS_SET = { ...DELETE, home: text, requireHome: text };
const WRITE = { ...ALIAS_SET, ttlMs: ttl, expiresAt: instant };
const TRANSACTION = { ...WRITE, readFor: text };
const BOUNDS = { min: int64, max: int64 };
const ADD = { ...WRITE, ...BOUNDS };
const UPLOAD = { ...WRITE, ifVersion: version, idleTimeoutMs: milliseconds };
const ERASE = { ...DELETE, prefix: flag, wait: flag };
const HOLD = { ...DELETE, preserve: flag, until: instant };
const STRONG_READ = { ...CALL, readFor: text };
const WATCH = { timeoutMs: milliseconds, signal, policy: text, token: copy, home: text };
const FEED = { timeoutMs: milliseconds, signal };
const FEED_CREATE = { ...FEED, home: text, existing: flag, maxBytes: integer(1, Number.MAX_SAFE_INTEGER) };
const TRANSACTION_ALIAS = { expiresAt: instantOrNever };
const TRANSACTION_PUT = { ...TRANSACTION_ALIAS, keepTtl: flag };
const TRANSACTION_RANGE = { start: copy, end: copy, limit: count, reverse: flag };
const TRANSACTION_SCAN = { ...TRANSACTION_RANGE, keysOnly: flag };
const CREDENTIALS = { ca: pem, cert: pem, key: pem };
const CONNECT = {
	...CREDENTIALS, endpoints, caFile: text, certFile: text, keyFile: text, region: text, wait: flag, signal,
	connectTimeoutMs: milliseconds, timeoutMs: milliseconds, inFlightMax: count, log: callback,
};

/** Also true for an object literal of another realm, such as a test runner's. @param {unknown} value */
function isPlainObject(value) {
	if (typeof value !== 'object' || value === null) return false;
	const prototype = Object.getPrototypeOf(value);
	return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/**
 * An unknown option is an error: ignoring a misspelt `policy` or `writtenFor` would silently drop a residency check.
 * @template {Schema} S
 * @template {object} Given
 * @param {Given | undefined} given
 * @param {S & Record<keyof Given, unknown>} schema Must cover every declared option.
 * @returns {Checked<S> | undefined}
 */
function options(given, schema) {
	if (given === undefined) return undefined;
	if (!isPlainObject(given)) throw new TypeError('options must be a plain object, not a Map or class instance');
	/** @type {Record<string, unknown>} */
	const checked = {};
	for (const name in given) {
		const value = given[name];
		if (value === undefined) continue;
		if (!Object.hasOwn(schema, name))
			throw new TypeError(`unknown option ${name}; this call takes ${Object.keys(schema).join(', ')}`);
		checked[name] = /** @type {Schema} */ (schema)[name](value, name);
	}
	return /** @type {Checked<S>} */ (checked);
}

module.exports = {
	bytes, callback, copy, int64, keys, options, text, version,
	ADD, ALIAS_SET, CONNECT, CREDENTIALS, DELETE, DOWNLOAD, ERASE, FEED, FEED_CREATE, GET, LIST, SCAN, SET_MANY,
	HOLD, STRONG_READ, TRANSACTION, TRANSACTION_ALIAS, TRANSACTION_PUT, UPLOAD, WATCH, WRITE,
	BOUNDS, TRANSACTION_RANGE, TRANSACTION_SCAN,
};
