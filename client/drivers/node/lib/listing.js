// Fetches scans, lists of subjects and exports page by page.
'use strict';
/** @import * as api from './domicile' */
/** @import * as validate from './validate' */
/** @import { Channel } from './channel' */

const { throwIfAborted } = require('./abort');
const { serializable } = require('./json');
const { native } = require('./native');

const PAGE_SIZE = 1000;
/** The most rows that one shard returns to a request. */
const REPLY_ROWS_MAX = 1000;

/** @param {api.Row} row Of a list of subjects. */
const toLocated = ({ key, value }) => ({ subject: key, home: String(value) });

/** One scan or list of subjects. */
class Listing {
	#fetch;
	#options;

	/**
	 * @param {Channel} channel @param {typeof native.scan} operation @param {Buffer} prefix
	 * @param {validate.Checked<typeof validate.SCAN>} options
	 */
	constructor(channel, operation, prefix,
		{ after, start, end, home, reverse, keysOnly, index, cursor, ...options } = {}) {
		if (after?.length && (!start || after.compare(start) >= 0)) start = Buffer.concat([after, Buffer.of(0)]);
		const range = { prefix, start, end, home, reverse, keysOnly, index };
		/** Behind the last page fetched. */
		this.cursor = cursor;
		this.#options = options;
		this.#fetch = (/** @type {number} */ limit) => channel.call(operation, options, range, this.cursor, limit);
	}

	/**
	 * A page that fits one request is one reply, since the next would be of a later instant.
	 * @returns {Promise<api.Page>}
	 */
	async page() {
		const { limit, pageSize = PAGE_SIZE } = this.#options, rows = [];
		if (limit === undefined) throw new TypeError('a page needs a limit');
		for (;;) {
			const reply = (await this.#fetch(Math.min(limit - rows.length, pageSize))).check();
			this.cursor = reply.cursor;
			for (const row of reply.rows) rows.push(reply.toRow(row));
			if (!reply.cursor || rows.length === limit || limit <= Math.min(pageSize, REPLY_ROWS_MAX))
				return { rows, cursor: reply.cursor ?? null };
		}
	}

	async *rows() {
		const { limit = Infinity, pageSize = PAGE_SIZE, signal } = this.#options;
		for (let left = limit; left > 0;) {
			const page = (await this.#fetch(Math.min(left, pageSize))).check();
			this.cursor = page.cursor;
			left = page.cursor ? left - page.rows.length : 0;
			for (const row of page.rows) {
				throwIfAborted(signal);
				yield page.toRow(row);
			}
		}
	}

	async *subjects() {
		for await (const row of this.rows()) yield toLocated(row);
	}
}

/**
 * Joins the rows that follow a large value's first row into that value.
 * @param {Channel} channel @param {Buffer} subject @param {validate.CallOptions} [options]
 */
async function* exportRows(channel, subject, options) {
	/** @type {string | undefined} */
	let cursor;
	/** @type {api.WholeRow | undefined} */
	let whole;
	let missing = 0;
	do {
		const page = (await channel.call(native.subjectExport, options, subject, cursor)).check();
		cursor = page.cursor;
		for (const row of page.rows) {
			throwIfAborted(options?.signal);
			if (whole && missing > 0) {
				missing -= row.value?.copy(whole.value, whole.size - missing) ?? 0;
			} else {
				whole = serializable({ ...page.toRow(row), value: row.toValue() ?? Buffer.alloc(row.size) });
				missing = row.large ? row.size : 0;
			}
			if (missing === 0) yield whole;
		}
	} while (cursor);
}

module.exports = { Listing, exportRows, toLocated };
