// An ended call, as addon/results.c constructs it, and its conversions to the public types.
'use strict';
/** @import * as api from './domicile' */

const { abortError } = require('./abort');
const { CancelledError, ConflictError, InvalidError, OutOfBoundsError } = require('./errors');
const { serializable } = require('./json');
const { statusError } = require('./native');

// From domicile.h.
const OK = 0, NOT_FOUND = 1, UNKNOWN_OUTCOME = 6, CLOSED = 13;
const RESULT_MORE = 1, RESULT_GAP = 2, RESULT_DEGRADED = 4, RESULT_MAYBE_APPLIED = 8, RESULT_SNAPSHOT = 16;
const ROW_GONE = 1, ROW_LARGE = 2, ROW_EVENT_SHIFT = 8;
const SUBJECT_STATES = /** @type {const} */ ([null, 'settled', 'moving', 'erasing', 'unknown']);

class Row {
	/**
	 * An empty key or value is null.
	 * @param {Buffer | null} key @param {Buffer | null} value @param {bigint} version @param {number} size
	 * @param {number} writtenUs @param {number} expiresMs @param {number} flags
	 * @param {number} status @param {string} message
	 * @param {import('./addon').EventFields | import('./addon').FeedFields | null} detail
	 */
	constructor(key, value, version, size, writtenUs, expiresMs, flags, status, message, detail) {
		this.key = key;
		this.value = value;
		this.version = version;
		this.size = size;
		this.writtenUs = writtenUs;
		this.expiresMs = expiresMs;
		this.gone = (flags & ROW_GONE) !== 0;
		this.large = (flags & ROW_LARGE) !== 0;
		this.status = status;
		this.message = message;
		this.event = (flags >> ROW_EVENT_SHIFT) & 0xff;
		this.detail = detail;
	}

	toValue() {
		return this.large ? null : this.value ?? Buffer.alloc(0);
	}

	toError() {
		if (this.status === OK) return null;
		const error = statusError(this.status, this.message);
		error.maybeApplied = this.status === UNKNOWN_OUTCOME || this.status === CLOSED;
		return error;
	}
}

class Result {
	/** @type {AbortSignal | undefined} The call's signal. */
	signal;

	/**
	 * @param {number} status @param {string} message @param {number} flags @param {Row[]} rows
	 * @param {bigint} version @param {number} stalenessMs @param {string} servedBy
	 * @param {number} state @param {string} home @param {string} destination @param {Buffer | null} receipt
	 * @param {Buffer | null} cursor @param {Buffer | null} condition
	 */
	constructor(status, message, flags, rows, version, stalenessMs, servedBy, state, home, destination, receipt,
		cursor, condition) {
		this.status = status;
		this.message = message;
		this.more = (flags & RESULT_MORE) !== 0;
		this.gap = (flags & RESULT_GAP) !== 0;
		this.degraded = (flags & RESULT_DEGRADED) !== 0;
		this.maybeApplied = (flags & RESULT_MAYBE_APPLIED) !== 0;
		this.isSnapshot = (flags & RESULT_SNAPSHOT) !== 0;
		this.rows = rows;
		this.version = version;
		this.stalenessMs = stalenessMs;
		this.servedBy = servedBy;
		this.subjectState = SUBJECT_STATES[state];
		this.home = home;
		this.destination = destination;
		this.receipt = receipt?.toString() ?? '';
		this.cursor = cursor?.toString();
		this.condition = condition;
	}

	/** Whether the key or subject exists. Throws any other failure. */
	found() {
		if (this.status !== OK && this.status !== NOT_FOUND) throw this.toError();
		return this.status === OK;
	}

	/** Throws any failure. */
	check() {
		if (this.status !== OK) throw this.toError();
		return this;
	}

	/** Called after an `await`, so that the stack trace leads to the application. */
	toError() {
		let error = statusError(this.status, this.message);
		if (this.signal?.aborted) {
			if (error instanceof CancelledError) error = abortError(this.signal);
			else if (this.maybeApplied) error.cause = this.signal.reason;
		}
		error.maybeApplied = this.maybeApplied;
		error.retryable &&= !this.maybeApplied;
		error.receipt = this.receipt || null;
		if (error instanceof ConflictError) {
			error.version = this.version;
			error.key = this.rows[0]?.key ?? null;
		}
		if (error instanceof InvalidError) error.key = this.rows[0]?.key ?? null;
		if (error instanceof OutOfBoundsError) {
			error.key = this.rows[0]?.key ?? null;
			error.value = BigInt(this.rows[0]?.value?.toString() ?? 0);
		}
		return error;
	}

	/** @param {Row} row @returns {api.Metadata} */
	toMetadata(row) {
		return {
			version: row.version,
			size: row.size,
			writtenAt: new Date(row.writtenUs / 1000),
			expiresAt: row.expiresMs === 0 ? null : new Date(row.expiresMs),
			stalenessMs: this.stalenessMs,
			servedBy: this.servedBy,
		};
	}

	/** @param {Row} row @returns {api.Entry | null} */
	toEntry(row) {
		return row.version === 0n ? null : serializable({ value: row.toValue(), ...this.toMetadata(row) });
	}

	/** @param {Row} row @returns {api.Row} */
	toRow(row) {
		return serializable({ key: row.key ?? Buffer.alloc(0), value: row.toValue(), ...this.toMetadata(row) });
	}

	/** @returns {api.WriteResult} */
	toWriteResult() {
		return serializable({ version: this.version, degraded: this.degraded, servedBy: this.servedBy });
	}

	/** @returns {api.Subject | null} */
	toSubject() {
		if (!this.found() || !this.subjectState) return null;
		return { state: this.subjectState, home: this.home, destination: this.destination || null };
	}
}

exports.Result = Result;
exports.Row = Row;
