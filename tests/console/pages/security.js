// The Security page, whose route must agree with domctl. See ../browser.js.
import { readFileSync, writeFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { check } from '../browser.js';
import { call, domctl, fits, scratch_file } from '../routes.js';

const MARKUP = '<img src=x onerror=alert(1)>/';
const row = (table, ...texts) => `[aria-label="${table}"] tbody tr${texts.map((text) => `:has-text("${text}")`).join('')}`;
const items = (...words) => JSON.parse(domctl(...words, '-o', 'json')).items;
let stranger;

export async function demo(view) {
	await view.shows('.lead:has-text("Access control is off") .warn', '.lead:has-text("Signed rules are off") .warn');
	await view.shows(row('Certificate authorities', 'admin'));
}

export async function prepare() {
	const ca = `${process.env.PRODUCTION_DIR}/ca`;
	stranger = domctl('access', 'token', 'add', 'stranger').trim();
	domctl('access', 'grant', 'token:stranger', MARKUP, '--rights', 'read');
	domctl('--certs', `${process.env.PRODUCTION_DIR}/operators/us-east-1`, 'policy', 'approve', '--current');
	domctl('cert', 'revoke', '--ca-dir', ca, '--out', ca, '--place', 'eu/ie/eu-west-1', '--serial', '4711');
	domctl('cert', 'publish-crl', `${ca}/ca-eu-west-1.crl`);
}

// Not in prepare(), because other pages' changes would make it outdated.
function propose() {
	const file = scratch_file('wider.yaml');
	const fields = 'copies: 3, shards: 1, spread: zone, encrypted: true, access_log: true, owners: [eu-west-1, eu-central-1]';
	writeFileSync(file, `policies:\n  eu: { ${fields}, store_in: [eu], read_from: [eu, us] }\n`);
	try {
		domctl('policy', 'apply', file);
	} catch (error) {
		if (!/proposal/.test(error.stderr)) throw error;
	}
	const [{ id }] = items('policy', 'proposals');
	domctl('--certs', `${process.env.PRODUCTION_DIR}/operators/eu-west-1`, 'policy', 'approve', id);
}

export async function healthy(view) {
	propose();
	for (const node of ['n2', 'n5'])
		check((await call(node, 'security', stranger)).status === 403, `${node} shows its security to a token without a role`);
	await view.shows(
		'.lead:has-text("Access control is on")',
		row('Grants', 'token:stranger', MARKUP),
		`${row('Recent refusals', 'token:stranger')}:has(.refused:has-text("role")):has(td:text-is("2"))`,
		`${row('Signed rules by node', 'current')} >> nth=5`,
		row('Owners', 'eu/ie/eu-west-1'),
		row('Owners', 'us/us-east-1: ', 'operator, sequence'),
		`${row('Proposals', 'waiting')}:has(td:nth-child(4):has-text("eu-central-1"):not(:has-text("eu-west-1")))`,
		row('Certificate revocation lists', 'eu-west-1', '6 of 6 nodes'),
		`${row('Certificate authorities')} >> nth=3`,
		`${row('Backup keys')} code >> nth=1`,
		`${row('Encryption keys', 'available')} >> nth=5`,
	);
	await view.lacks('main img', '.silent', '.revoked');

	const { body } = await call(view.base, 'security', process.env.PRODUCTION_TOKEN);
	const [state] = body.items;
	fits('Security', body);
	for (const [shown, command] of [
		[[state.access], 'access status'],
		[state.principals, 'access list'],
		[[state.rules], 'rules status'],
		[state.proposals, 'policy proposals'],
		[state.crls, 'cert list-crls'],
	])
		check(isDeepStrictEqual(shown, items(...command.split(' '))), `/v1/security differs from domctl ${command}`);
	const key = readFileSync(`${process.env.PRODUCTION_DIR}/secrets/backup-eu.key`, 'utf8').trim();
	for (const secret of [key, stranger.split(':')[1], process.env.PRODUCTION_TOKEN.split(':')[1]])
		check(!JSON.stringify(body).includes(secret), '/v1/security shows a secret');
}

export async function lost(view) {
	await view.shows(
		`${row('Signed rules by node')} .refused:has-text("unreachable")`,
		row('Signed rules by node', 'current'),
		'.silent .refused:has-text("The refusals of")',
		'.silent .refused:has-text("The CRLs of")',
		`${row('Certificate revocation lists', 'of 6 nodes')} .warn`,
	);
}
