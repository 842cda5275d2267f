// Lets one client's transactions take turns on a key for which they compete. Only their order depends on this.
'use strict';

const { unlessAborted } = require('./abort');

/** @typedef {Map<string, Set<Turn>>} Queues The transactions that compete for each key, in order of arrival. */
/** @typedef {{ running(): boolean, reading(): boolean }} Attempt One run of a transaction's function. */

/**
 * A transaction's place in a queue. It joins one at most, so no two wait for each other.
 *
 * A function that has a turn and is not reading may be waiting for a nested transaction. So one that starts at such a
 * time joins no queue until that function has returned.
 */
class Turn {
	/** @type {Attempt | undefined} */
	attempt;
	/** @type {Attempt[]} */
	#outers = [];
	#queues;
	#deadline;
	#signal;
	/** @type {string | undefined} */
	#key;
	/** @type {Promise<void> | undefined} Set until the turn or the deadline comes. */
	#waiting;
	#wake = () => {};
	#left = false;

	/** @param {Queues} queues @param {number} deadline By performance.now(). @param {AbortSignal} [signal] */
	constructor(queues, deadline, signal) {
		this.#queues = queues;
		this.#deadline = deadline;
		this.#signal = signal;
		for (const [{ attempt }] of queues.values())
			if (attempt?.running() && !attempt.reading()) this.#outers.push(attempt);
	}

	/** Queues behind the transactions that already compete for one of the keys. @param {string[]} keys */
	beforeRead(keys) {
		return this.take(keys.find((key) => this.#queues.has(key)));
	}

	/** Queues for the key. Returns a promise only if it has to wait. @param {string | undefined} key */
	take(key) {
		const nested = this.#outers.some((outer) => outer.running());
		if (this.#key === undefined && key !== undefined && !this.#left && !nested) {
			const queue = this.#queues.get(key) ?? new Set();
			this.#key = key;
			this.#queues.set(key, queue.add(this));
			if (queue.size > 1) this.#waiting = this.#wait();
		}
		return this.#waiting && unlessAborted(this.#waiting, this.#signal);
	}

	/** @returns {Promise<void>} */
	#wait() {
		return new Promise((resolve) => {
			const delayMs = Math.min(Math.max(0, this.#deadline - performance.now()), 2 ** 31 - 1);
			const timer = setTimeout(() => this.#wake(), delayMs);
			this.#wake = () => {
				clearTimeout(timer);
				this.#waiting = undefined;
				resolve();
			};
		});
	}

	leave() {
		this.#left = true;
		this.#outers = [];
		this.#wake();
		if (this.#key === undefined) return;
		const queue = /** @type {Set<Turn>} */ (this.#queues.get(this.#key));
		queue.delete(this);
		const [first] = queue;
		if (first) first.#wake();
		else this.#queues.delete(this.#key);
	}
}

exports.Turn = Turn;
