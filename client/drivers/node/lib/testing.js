// A throwaway node for an application's tests. domicile.d.ts documents it.
'use strict';
/** @import * as api from './domicile' */

const { spawn } = require('node:child_process');
const { mkdtemp, rm } = require('node:fs/promises');
const { tmpdir } = require('node:os');
const { join } = require('node:path');
const { createInterface } = require('node:readline');
const { connect } = require('./client');
const { CannotConnectError } = require('./errors');
const validate = require('./validate');

const VARIABLES = ['DOMCTL_ENDPOINT', 'DOMCTL_CERTS', 'DOMCTL_AS_REGION', 'REDIS_URL'];
// The shell waits for the end of its input, so the node also stops if this process is killed.
const COMMAND = ['sh', '-c', `printenv ${VARIABLES.join(' ')} && read -r line`];

/** Undefined if the output ends too early. @param {import('node:stream').Readable} output */
async function readEnvironment(output) {
	/** @type {string[]} */
	const values = [];
	for await (const line of createInterface({ input: output })) {
		if (values.push(line) === VARIABLES.length) return Object.fromEntries(VARIABLES.map((name, i) => [name, values[i]]));
	}
	return undefined;
}

/** @type {typeof api.startTestNode} */
async function startTestNode(options) {
	const { policies } = validate.options(options, { policies: validate.text }) ?? {};
	const folder = await mkdtemp(join(tmpdir(), 'domicile-test-'));
	const domctl = spawn('domctl', ['dev', folder, ...policies ? ['--policies', policies] : [], '--', ...COMMAND]);
	let errors = '';
	domctl.stderr.setEncoding('utf8').on('data', (text) => { errors += text; });
	domctl.on('error', (error) => { errors += `is domctl on the PATH? ${error.message}`; });
	const ended = new Promise((resolve) => domctl.on('close', resolve));

	async function close() {
		domctl.stdin.destroy();
		domctl.stdout.resume();
		await ended;
		await rm(folder, { recursive: true, force: true });
	}

	const environment = await readEnvironment(domctl.stdout);
	if (!environment) {
		await close();
		throw new CannotConnectError(`cannot start a test node:\n${errors}`);
	}
	// A client prefers a variable such as DOMCTL_ENDPOINT_EU_WEST_1, which may name a real cluster.
	for (const inherited of Object.keys(process.env)) {
		const name = VARIABLES.find((variable) => inherited.startsWith(`${variable}_`));
		if (name) environment[inherited] = environment[name];
	}
	const certs = environment.DOMCTL_CERTS;
	return {
		environment,
		connect: (given) => connect({
			endpoints: environment.DOMCTL_ENDPOINT,
			caFile: join(certs, 'cas.pem'),
			certFile: join(certs, 'client-local.crt'),
			keyFile: join(certs, 'client-local.key'),
			...given,
		}),
		close,
		[Symbol.asyncDispose]: close,
	};
}

module.exports = { startTestNode };
