// ESLint rules. The packages are installed under build/, and tests/lint/run points NODE_PATH there.
const js = require('@eslint/js');
const globals = require('globals');

module.exports = [
	js.configs.recommended,
	// Browser tests mix both environments: they pass functions to the page.
	{ languageOptions: { globals: globals.browser }, rules: { eqeqeq: ['error', 'smart'] } },
	{ ignores: ['server/console/**'], languageOptions: { globals: globals.node } },
];
