// client.subjects. domicile.d.ts documents each method.
'use strict';
/** @import * as api from './domicile' */

const { Listing, exportRows, toLocated } = require('./listing');
const { native } = require('./native');
const validate = require('./validate');

/** @implements {api.Subjects} */
class Subjects {
	#channel;

	/** @param {import('./channel').Channel} channel */
	constructor(channel) {
		this.#channel = channel;
	}

	/** @type {api.Subjects['get']} */
	async get(subject, options) {
		const checked = validate.options(options, validate.GET);
		return (await this.#channel.call(native.subjectGet, checked, validate.bytes(subject, 'subject'))).toSubject();
	}

	/** @type {api.Subjects['set']} */
	async set(subject, policy, options) {
		const result = await this.#channel.call(native.subjectSet, validate.options(options, validate.DELETE),
			validate.bytes(subject, 'subject'), validate.text(policy, 'policy'));
		result.check();
	}

	/** @type {api.Subjects['setMany']} */
	async setMany(homes, options) {
		const checked = validate.options(options, validate.SET_MANY);
		const pairs = [...homes].map((pair) => {
			if (!Array.isArray(pair)) throw new TypeError('each home must be an array of subject and policy');
			return [validate.bytes(pair[0], 'subject'), validate.text(pair[1], 'policy')];
		});
		if (pairs.length === 0) return [];
		const result = await this.#channel.call(native.subjectSetMany, checked, pairs);
		return result.check().rows.map((row) => row.toError());
	}

	/** @type {api.Subjects['move']} */
	async move(subject, policy, options) {
		const result = await this.#channel.call(native.subjectMove, validate.options(options, validate.DELETE),
			validate.bytes(subject, 'subject'), validate.text(policy, 'policy'));
		result.check();
	}

	/** @type {api.Subjects['erase']} */
	async erase(subject, options) {
		const checked = validate.options(options, validate.DELETE);
		(await this.#channel.call(native.subjectErase, checked, validate.bytes(subject, 'subject'))).found();
	}

	/** @type {api.Subjects['wait']} */
	async wait(subject, options) {
		const checked = validate.options(options, validate.GET);
		return (await this.#channel.call(native.subjectWait, checked, validate.bytes(subject, 'subject'))).toSubject();
	}

	/** @type {api.Subjects['receipt']} */
	async receipt(subject, home, options) {
		const result = await this.#channel.call(native.subjectReceipt, validate.options(options, validate.DELETE),
			validate.bytes(subject, 'subject'), home === null ? undefined : validate.text(home, 'home'));
		return result.check().receipt;
	}

	/** @type {api.Subjects['hold']} */
	async hold(subject, reason, options) {
		const { preserve = 0, until = 0n, ...checked } = validate.options(options, validate.HOLD) ?? {};
		const result = await this.#channel.call(native.subjectHold, checked, validate.bytes(subject, 'subject'),
			validate.text(reason, 'reason'), preserve, until);
		return result.check().version;
	}

	/** @type {api.Subjects['release']} */
	async release(subject, id, options) {
		const result = await this.#channel.call(native.subjectRelease, validate.options(options, validate.DELETE),
			validate.bytes(subject, 'subject'), validate.version(id, 'id'));
		result.check();
	}

	/** @type {api.Subjects['holds']} */
	async holds(subject, options) {
		const checked = validate.options(options, validate.STRONG_READ);
		const result = await this.#channel.call(native.subjectHolds, checked, validate.bytes(subject, 'subject'));
		return String(result.check().rows[0].value);
	}

	/** @type {api.Subjects['list']} */
	list(prefix, options) {
		return this.#listing(prefix, options).subjects();
	}

	/** @type {api.Subjects['listPage']} */
	async listPage(prefix, options) {
		const { rows, cursor } = await this.#listing(prefix, options).page();
		return { subjects: rows.map(toLocated), cursor };
	}

	/** @param {api.Bytes} prefix @param {api.ListOptions} [options] */
	#listing(prefix, options) {
		const checked = validate.options(options, validate.LIST);
		return new Listing(this.#channel, native.subjectList, validate.copy(prefix, 'prefix'), checked);
	}

	/** @type {api.Subjects['export']} */
	export(subject, options) {
		const checked = validate.options(options, validate.STRONG_READ);
		return exportRows(this.#channel, validate.copy(subject, 'subject'), checked);
	}
}

module.exports = { Subjects };
