// Turns a client's calls into promises. addon/channel.c calls drain() when the completion queue is readable.
'use strict';
/** @import { Operation, Options, Outcome } from './addon' */
/** @import { LogLevel } from './domicile' */

const { onAbort, throwIfAborted } = require('./abort');
const { ClosedError } = require('./errors');
const { native, invoke, translate } = require('./native');
const { Result, Row } = require('./results');

/** @type {Record<number, LogLevel>} By enum dom_log_level. */
const LOG_LEVELS = { 1: 'debug', 2: 'info', 3: 'warn', 4: 'error' };

class Channel {
	/** @type {(((outcome: Outcome) => void) | undefined)[]} By call id. */
	#resolvers = [];
	/** @type {number[]} */
	#freeIds = [];
	/** @type {Promise<void> | undefined} */
	#closing;
	/** @type {Record<string, number> | undefined} Set when the native client is released. */
	#finalStats;
	#log;

	/** @param {(level: LogLevel, message: string) => void} log */
	constructor(log) {
		this.#log = log;
		invoke(native.open, this);
	}

	/**
	 * Throws if the call cannot start. Otherwise the promise resolves, also to a Result that is a failure.
	 * @type {<A extends unknown[]>(operation: Operation<A>, options: Options, ...args: A) => Promise<Outcome>}
	 */
	start(operation, options, ...args) {
		const signal = options?.signal;
		throwIfAborted(signal);
		if (this.#closing) throw new ClosedError('the client is closed');
		const id = this.#freeIds.pop() ?? this.#resolvers.push(undefined) - 1;
		try {
			operation(this, options, id, ...args);
		} catch (thrown) {
			this.#freeIds.push(id);
			throw translate(thrown);
		}
		return new Promise((resolve) => {
			this.#resolvers[id] = signal ? this.#cancelOnAbort(id, signal, resolve) : resolve;
		});
	}

	/**
	 * start(), for operations whose outcome is always a Result.
	 * @type {<A extends unknown[]>(operation: Operation<A>, options: Options, ...args: A) => Promise<Result>}
	 */
	call(operation, options, ...args) {
		return /** @type {Promise<Result>} */ (this.start(operation, options, ...args));
	}

	/**
	 * An abort does not settle the promise: only the call's result says whether a write may have been applied.
	 * @param {number} id @param {AbortSignal} signal @param {(outcome: Outcome) => void} resolve
	 * @returns {(outcome: Outcome) => void}
	 */
	#cancelOnAbort(id, signal, resolve) {
		const unsubscribe = onAbort(signal, () => native.cancel(this, id));
		return (outcome) => {
			unsubscribe();
			if (outcome instanceof Result) outcome.signal = signal;
			resolve(outcome);
		};
	}

	/** Delivers one batch, and returns whether there was one. Application code runs only afterwards. */
	drain() {
		const pairs = native.take(this, Result, Row);
		for (let i = 0; i < pairs.length; i += 2) {
			const number = /** @type {number} */ (pairs[i]);
			const value = /** @type {Outcome | string} */ (pairs[i + 1]);
			if (typeof value === 'string') this.#logSoon(LOG_LEVELS[number], value);
			else this.#resolve(number, value);
		}
		return pairs.length > 0;
	}

	/** @param {LogLevel} level @param {string} message */
	#logSoon(level, message) {
		const log = this.#log;
		queueMicrotask(() => log(level, message));
	}

	/** @param {number} id @param {Outcome} outcome */
	#resolve(id, outcome) {
		this.#resolvers[id]?.(outcome);
		this.#resolvers[id] = undefined;
		this.#freeIds.push(id);
	}

	stats() {
		return this.#finalStats ? { ...this.#finalStats } : invoke(native.stats, this);
	}

	/** @returns {Promise<void>} */
	close() {
		this.#closing ??= native.shutdown(this).then(() => {
			while (this.drain());
			this.#finalStats = this.stats();
			native.release(this);
		});
		return this.#closing;
	}
}

exports.Channel = Channel;
