// The package's entry point. Node.js finds the names for `import` by reading the object literal below.
'use strict';

const { connect } = require('./client');
const { Session } = require('./session');

/** @type {typeof import('./domicile')} */
module.exports = { connect, Session, ...require('./errors') };
