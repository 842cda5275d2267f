// client.aliases. domicile.d.ts documents each method.
'use strict';
/** @import * as api from './domicile' */

const { native } = require('./native');
const validate = require('./validate');

/** @implements {api.Aliases} */
class Aliases {
	#channel;

	/** @param {import('./channel').Channel} channel */
	constructor(channel) {
		this.#channel = channel;
	}

	/** @type {api.Aliases['set']} */
	async set(alias, subject, options) {
		const result = await this.#channel.call(native.aliasSet, validate.options(options, validate.ALIAS_SET),
			validate.bytes(alias, 'alias'), validate.bytes(subject, 'subject'));
		result.check();
	}

	/** @type {api.Aliases['get']} */
	async get(alias, options) {
		const checked = validate.options(options, validate.GET);
		const result = await this.#channel.call(native.aliasGet, checked, validate.bytes(alias, 'alias'));
		return result.found() ? { subject: /** @type {Buffer} */ (result.rows[0].value), home: result.home } : null;
	}

	/** @type {api.Aliases['delete']} */
	async delete(alias, options) {
		const checked = validate.options(options, validate.DELETE);
		return (await this.#channel.call(native.aliasDelete, checked, validate.bytes(alias, 'alias'))).found();
	}

	/** @type {api.Aliases['list']} */
	async list(subject, options) {
		const checked = validate.options(options, validate.GET);
		const result = await this.#channel.call(native.aliasList, checked, validate.bytes(subject, 'subject'));
		return result.check().rows.map((row) => /** @type {Buffer} */ (row.key));
	}
}

module.exports = { Aliases };
