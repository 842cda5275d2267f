// Loads the addon, and turns its statuses into errors.
'use strict';

const errors = require('./errors');

/** @returns {import('./addon').Addon} */
function load() {
	try {
		// @ts-expect-error The build puts this file in the package.
		return require('./addon.node');
	} catch (cause) {
		throw new Error('this Domicile package needs Linux with glibc 2.28 or later, on the architecture that built it; ' +
			`on macOS use a Linux container or virtual machine, and on Windows WSL 2 (${cause})`, { cause });
	}
}

const native = load();

/** @type {Record<number, typeof errors.DomicileError>} By enum dom_status. */
const ERROR_CLASSES = {
	1: errors.NotFoundError,
	3: errors.ResidencyRefusedError,
	4: errors.PolicyMismatchError,
	5: errors.QuorumUnavailableError,
	6: errors.UnknownOutcomeError,
	7: errors.TimedOutError,
	8: errors.BusyError,
	9: errors.TooLargeError,
	10: errors.InvalidError,
	11: errors.CannotConnectError,
	13: errors.ClosedError,
	16: errors.ConflictError,
	17: errors.NoMemoryError,
	18: errors.CancelledError,
	19: errors.AccessDeniedError,
	20: errors.ReplacedError,
	21: errors.OutOfBoundsError,
	22: errors.HeldError,
};

/** @param {number} status @param {string} message */
function statusError(status, message) {
	const error = new (ERROR_CLASSES[status] ?? errors.DomicileError)(message);
	error.retryable = native.isRetryable(status) !== 0;
	return error;
}

/** @param {unknown} thrown An exception from the addon, whose code is a status. */
function translate(thrown) {
	const { code, message } = /** @type {NodeJS.ErrnoException} */ (thrown);
	return Number(code) in ERROR_CLASSES ? statusError(Number(code), message) : thrown;
}

/**
 * Calls a synchronous function of the addon that can fail.
 * @type {<Args extends unknown[], T>(fn: (...args: Args) => T, ...args: Args) => T}
 */
function invoke(fn, ...args) {
	try {
		return fn(...args);
	} catch (thrown) {
		throw translate(thrown);
	}
}

module.exports = { native, invoke, statusError, translate };
