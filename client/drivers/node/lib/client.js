// connect() and the client. domicile.d.ts documents each method.
'use strict';
/** @import * as api from './domicile' */

const { debuglog } = require('node:util');
const { Aliases } = require('./aliases');
const { Channel } = require('./channel');
const { add } = require('./counter');
const { Feeds } = require('./feeds');
const { Listing } = require('./listing');
const { native, invoke } = require('./native');
const { Result } = require('./results');
const { download, upload } = require('./streams');
const { Subjects } = require('./subjects');
const { runTransaction } = require('./transaction');
const validate = require('./validate');
const { Watch } = require('./watch');

const DEFAULT_TIMEOUT_MS = 10_000;
const debug = debuglog('domicile');

/** @implements {api.Client} */
class Client {
	#channel;
	#timeoutMs;
	/** @type {import('./turns').Queues} */
	#queues = new Map();

	/** @param {Channel} channel @param {number} timeoutMs */
	constructor(channel, timeoutMs) {
		this.#channel = channel;
		this.#timeoutMs = timeoutMs;
		this.subjects = new Subjects(channel);
		this.aliases = new Aliases(channel);
		this.feeds = new Feeds(channel);
	}

	/** @type {api.Client['get']} */
	async get(key, options) {
		const checked = validate.options(options, validate.GET);
		const outcome = await this.#channel.start(native.getValue, checked, validate.bytes(key, 'key'));
		if (outcome instanceof Result) throw outcome.toError();
		return outcome;
	}

	/** @type {api.Client['getEntry']} */
	async getEntry(key, options) {
		const checked = validate.options(options, validate.GET);
		const result = await this.#channel.call(native.get, checked, validate.bytes(key, 'key'));
		return result.rows[0]?.large || result.found() ? result.toEntry(result.rows[0]) : null;
	}

	/** @type {api.Client['getMany']} */
	async getMany(keys, options) {
		const checked = validate.options(options, validate.STRONG_READ);
		const list = validate.keys(keys);
		if (list.length === 0) return [];
		if (list.length === 1) return [await this.getEntry(list[0], options)];
		const result = await this.#channel.call(native.getMany, checked, list);
		return result.check().rows.map((row) => result.toEntry(row));
	}

	/** @type {api.Client['put']} */
	async put(key, value, options) {
		const result = await this.#channel.call(native.put, validate.options(options, validate.WRITE),
			validate.bytes(key, 'key'), validate.bytes(value, 'value'));
		return result.check().toWriteResult();
	}

	/** @type {api.Client['compareAndSet']} */
	async compareAndSet(key, version, value, options) {
		const result = await this.#channel.call(native.cas, validate.options(options, validate.WRITE),
			validate.bytes(key, 'key'), validate.version(version, 'version'), validate.bytes(value, 'value'));
		return result.check().toWriteResult();
	}

	/** @template {number | bigint} T @param {api.Bytes} key @param {T} amount @param {api.AddOptions} [options] */
	add(key, amount, options) {
		return /** @type {Promise<T extends bigint ? bigint : number>} */ (add(this.#channel, key, amount, options));
	}

	/** @type {api.Client['delete']} */
	async delete(key, options) {
		const checked = validate.options(options, validate.DELETE);
		const result = await this.#channel.call(native.delete, checked, validate.bytes(key, 'key'));
		return { existed: result.found(), degraded: result.degraded, servedBy: result.servedBy };
	}

	/** @type {api.Client['scan']} */
	scan(prefix, options) {
		return this.#listing(prefix, options).rows();
	}

	/** @type {api.Client['scanPage']} */
	async scanPage(prefix, options) {
		return await this.#listing(prefix, options).page();
	}

	/** @param {api.Bytes} prefix @param {api.ScanOptions} [options] */
	#listing(prefix, options) {
		const checked = validate.options(options, validate.SCAN);
		return new Listing(this.#channel, native.scan, validate.copy(prefix, 'prefix'), checked);
	}

	/** @type {api.Client['watch']} */
	watch(prefix, options) {
		return new Watch(this.#channel, validate.bytes(prefix, 'prefix'), validate.options(options, validate.WATCH));
	}

	/** @type {api.Client['transaction']} */
	async transaction(body, options) {
		validate.callback(body, 'the transaction');
		const checked = { timeoutMs: this.#timeoutMs, ...validate.options(options, validate.TRANSACTION) };
		return await runTransaction(this.#channel, this.#queues, body, checked);
	}

	/** @type {api.Client['keysTogether']} */
	keysTogether(a, b) {
		return invoke(native.keysTogether, this.#channel, validate.bytes(a, 'key'), validate.bytes(b, 'key')) !== 0;
	}

	/** @type {api.Client['upload']} */
	upload(key, source, options) {
		return upload(this.#channel, key, source, options);
	}

	/** @type {api.Client['download']} */
	download(key, options) {
		return download(this.#channel, key, options);
	}

	/** @type {api.Client['erase']} */
	async erase(key, options) {
		const { prefix = 0, wait = 1, ...checked } = validate.options(options, validate.ERASE) ?? {};
		const result = await this.#channel.call(native.erase, checked, validate.bytes(key, 'key'), prefix, wait);
		return result.check().receipt;
	}

	/** @type {api.Client['renew']} */
	async renew(credentials) {
		const { ca, cert, key } = validate.options(credentials, validate.CREDENTIALS) ?? {};
		if (!cert || !key) throw new TypeError('renew needs cert and key');
		(await this.#channel.call(native.renew, undefined, ca, cert, key)).check();
	}

	stats() {
		return this.#channel.stats();
	}

	close() {
		return this.#channel.close();
	}

	[Symbol.asyncDispose]() {
		return this.close();
	}
}

/** @param {api.LogLevel} level @param {string} message */
function logToDebug(level, message) {
	debug('%s: %s', level, message);
}

/** @type {typeof api.connect} */
async function connect(options) {
	const checked = { timeoutMs: DEFAULT_TIMEOUT_MS, ...validate.options(options, validate.CONNECT) };
	const channel = new Channel(checked.log ?? logToDebug);
	try {
		(await channel.call(native.connect, { signal: checked.signal }, checked)).check();
	} catch (error) {
		await channel.close();
		throw error;
	}
	return new Client(channel, checked.timeoutMs);
}

module.exports = { connect };
