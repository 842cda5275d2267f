// Listens to AbortSignals. Calls that share a signal share one listener: adding a listener takes time proportional to
// those already there, and Node.js warns about more than ten.
'use strict';

const { CancelledError } = require('./errors');

/** @type {WeakMap<EventTarget, Set<() => void>>} */
const subscribers = new WeakMap();

/** @this {EventTarget} */
function notify() {
	subscribers.get(this)?.forEach((callback) => callback());
}

/**
 * @param {AbortSignal} signal Not aborted yet.
 * @param {() => void} callback
 * @returns {() => void} Unsubscribes.
 */
function onAbort(signal, callback) {
	const callbacks = subscribers.get(signal) ?? new Set();
	if (callbacks.size === 0) {
		subscribers.set(signal, callbacks);
		signal.addEventListener('abort', notify);
	}
	callbacks.add(callback);
	return () => {
		if (callbacks.delete(callback) && callbacks.size === 0) signal.removeEventListener('abort', notify);
	};
}

/** @param {AbortSignal} signal */
function abortError(signal) {
	const error = new CancelledError('the operation was aborted, and had no effect', { cause: signal.reason });
	error.name = 'AbortError';
	return error;
}

/** @param {AbortSignal | undefined} signal */
function throwIfAborted(signal) {
	if (signal?.aborted) throw abortError(signal);
}

/**
 * Waits for something that cannot be cancelled, unless the signal aborts first.
 * @type {<T>(awaited: T | Promise<T>, signal: AbortSignal | undefined) => T | Promise<T>}
 */
function unlessAborted(awaited, signal) {
	if (!signal) return awaited;
	return new Promise((resolve, reject) => {
		const settled = Promise.resolve(awaited).then(resolve, reject);
		throwIfAborted(signal);
		settled.then(onAbort(signal, () => reject(abortError(signal))));
	});
}

module.exports = { abortError, onAbort, throwIfAborted, unlessAborted };
