// The package's entry point. Node.js finds the names for `import` by reading the object literal below.
'use strict';

const { connect } = require('./client');
const { Session } = require('./session');

module.exports = { connect, Session, ...require('./errors') };

// For tsc, which ignores a type on the assignment itself.
/** @satisfies {typeof import('./domicile')} */ (module.exports);
