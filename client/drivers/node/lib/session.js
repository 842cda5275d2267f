// Sessions belong to no client, and the garbage collector frees them.
'use strict';
/** @import * as api from './domicile' */

const { isUint8Array } = require('node:util/types');
const { native, invoke } = require('./native');

/** @type {WeakMap<object, import('./addon').Handle<'session'>>} */
const handles = new WeakMap();

/** @param {unknown} session */
function sessionHandle(session) {
	const handle = handles.get(Object(session));
	if (!handle) throw new TypeError('session must be a Session');
	return handle;
}

/** @implements {api.Session} */
class Session {
	/** @param {api.Bytes} [token] */
	constructor(token) {
		handles.set(this, invoke(native.sessionNew));
		if (token !== undefined) this.merge(token);
	}

	get token() {
		return invoke(native.sessionExport, sessionHandle(this));
	}

	/** @param {api.Bytes} token */
	merge(token) {
		if (typeof token !== 'string' && !isUint8Array(token))
			throw new TypeError('token must be a string, Buffer or Uint8Array');
		invoke(native.sessionImport, sessionHandle(this), token);
	}
}

module.exports = { Session, sessionHandle };
