// One error class for each status of the C library.
'use strict';

const { serializable } = require('./json');

class DomicileError extends Error {
	name = this.constructor.name;
	code = 'DOM_ERROR';
	maybeApplied = false;
	retryable = false;
	/** @type {string | null} */
	receipt = null;
}
serializable(DomicileError.prototype);

class NotFoundError extends DomicileError { code = 'DOM_NOT_FOUND'; }
class ResidencyRefusedError extends DomicileError { code = 'DOM_RESIDENCY_REFUSED'; }
class PolicyMismatchError extends DomicileError { code = 'DOM_POLICY_MISMATCH'; }
class QuorumUnavailableError extends DomicileError { code = 'DOM_QUORUM_UNAVAILABLE'; }
class UnknownOutcomeError extends DomicileError { code = 'DOM_UNKNOWN_OUTCOME'; }
class TimedOutError extends DomicileError { code = 'DOM_TIMED_OUT'; }
class BusyError extends DomicileError { code = 'DOM_BUSY'; }
class TooLargeError extends DomicileError { code = 'DOM_TOO_LARGE'; }
class CannotConnectError extends DomicileError { code = 'DOM_CANNOT_CONNECT'; }
class ClosedError extends DomicileError { code = 'DOM_CLOSED'; }
class NoMemoryError extends DomicileError { code = 'DOM_NO_MEMORY'; }
class CancelledError extends DomicileError { code = 'DOM_CANCELLED'; }
class AccessDeniedError extends DomicileError { code = 'DOM_ACCESS_DENIED'; }
class ReplacedError extends DomicileError { code = 'DOM_REPLACED'; }

class InvalidError extends DomicileError {
	code = 'DOM_INVALID';
	/** @type {Buffer | null} */
	key = null;
}

class ConflictError extends DomicileError {
	code = 'DOM_CONFLICT';
	version = 0n;
	/** @type {Buffer | null} */
	key = null;
}

class OutOfBoundsError extends DomicileError {
	code = 'DOM_OUT_OF_BOUNDS';
	/** @type {number | bigint} */
	value = 0;
	/** @type {Buffer | null} */
	key = null;
}

class HeldError extends DomicileError { code = 'DOM_HELD'; }

module.exports = {
	DomicileError, NotFoundError, ResidencyRefusedError, PolicyMismatchError, QuorumUnavailableError,
	UnknownOutcomeError, TimedOutError, BusyError, TooLargeError, InvalidError, CannotConnectError, ClosedError,
	ConflictError, NoMemoryError, CancelledError, AccessDeniedError, ReplacedError, OutOfBoundsError, HeldError,
};
