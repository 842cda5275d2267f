// The Customer page, and the rights and places that its routes enforce. See ../browser.js.
import { readFileSync, writeFileSync } from 'node:fs';
import { check, View } from '../browser.js';
import { check_reports } from '../reports.js';
import { app, call, domctl, eventually, fits, http_of, scratch_file } from '../routes.js';

const MARKUP = '<img src=x onerror=alert(1)>';
const ADA = `cust/${MARKUP}ä`,
	ALIAS = `<b>ada<b>@example.net`,
	ERASED = 'cust/4711',
	AMERICAN = 'cust/1776';
const path = encodeURIComponent;
const tokens = {};
let receipt;

export async function prepare() {
	for (const name of ['support', 'shop']) {
		tokens[name] = domctl('access', 'token', 'add', name).trim();
		domctl('access', 'grant', `token:${name}`, 'cust/', '--rights', 'read');
	}
	domctl('access', 'role', 'token:support', 'auditor');
	app('us-east-1', 'key', 'put', `${AMERICAN}/name`, 'Ben', '--home', 'us');
	app('us-east-1', 'key', 'put', `${ADA}/address`, 'a secret value', '--home', 'us');
	app('us-east-1', 'subject', 'move', ADA, 'eu');
	app('eu-west-1', 'key', 'put', `${ERASED}/name`, 'Eve', '--home', 'eu');
	receipt = scratch_file('receipt.json');
	app('eu-west-1', 'subject', 'erase', ERASED, '--receipt', receipt);
	await eventually('the move ends', () => /\beu\s+settled/.test(app('eu-west-1', 'subject', 'show', ADA)));
	app('eu-west-1', 'key', 'put', `${ADA}/${MARKUP}`, 'a secret value');
	app('eu-west-1', 'alias', 'set', ALIAS, ADA);
	app('eu-central-1', 'key', 'get', `${ADA}/address`);
}

async function look_up(view, text, by = 'name') {
	await view.page.fill('form input[type=text]', text);
	await view.page.click(`form >> text=by ${by}`);
	await view.page.click('text=Look up');
}

async function open_as(view, node, token) {
	const [username, password] = token.split(':');
	const other = await View.create(view.browser, http_of(node), { httpCredentials: { username, password } });
	await other.open('customer');
	return other;
}

const row = (table, ...texts) => `[aria-label="${table}"] tbody tr${texts.map((text) => `:has-text("${text}")`).join('')}`;

export async function demo(view) {
	await look_up(view, 'eu/4711');
	await view.shows("text=This is not a customer's name");
}

async function check_routes() {
	const routes = [`subject-aliases/${path(ADA)}`, `keys/${path(ADA)}/?keys_only&home=eu`, `subject-access/${path(ADA)}`];
	const refuses = async (node, route, token, code) => {
		const { status, body } = await call(node, route, token);
		check(status === 403 && body.code === code, `${route} on ${node} gives ${status} ${body.code}, not ${code}`);
	};
	for (const route of routes) {
		check((await call('n1', route, tokens.support)).status === 200, `${route} is refused inside the jurisdiction`);
		await refuses('n1', route, process.env.PRODUCTION_TOKEN, 'DOM-G001');
	}
	await refuses('n1', routes[2], tokens.shop, 'DOM-G001');
	await refuses('n3', routes[0], tokens.support, 'DOM-R005');
	await refuses('n3', routes[1], tokens.support, 'DOM-R005');
	const [former] = (await call('n3', routes[2], tokens.support)).body.items;
	check(former.readers.length === 0 && former.readers_withheld?.code === 'DOM-R002', 'the former home shows readers');
	const of_key = await call('n1', `${routes[2]}/address`, tokens.support);
	check(of_key.status === 400, 'a key passes for its subject');

	const { body } = await call('n1', routes[2], tokens.support);
	fits('SubjectAccess', body);
	check(
		body.items[0].readers.every(({ principal }) => principal !== 'client:app@us-east-1'),
		"the former home's log has left its places",
	);
	const audited = JSON.parse(domctl('audit', 'access', '--subject', ADA, '--policy', 'eu', '-o', 'json')).items[0].records;
	const reader = 'client:app@eu-central-1';
	const reads = body.items[0].readers.find(({ principal }) => principal === reader)?.reads;
	check(reads === audited.filter(({ principal }) => principal === reader).length, `domctl does not count ${reads} reads`);

	const outside = (await call('n3', `subject-access/${ERASED}`, tokens.support)).body.items[0];
	check(!JSON.stringify([outside.readers, outside.events]).includes('eu-west-1'), "an erased customer's readers leave the EU");
}

async function check_receipts(view) {
	const choose = (file) => view.page.setInputFiles('input[type=file]', file);
	await choose(receipt);
	await view.shows('.problem:has-text("for another name")');
	await look_up(view, ERASED);
	await view.shows('text=has no home', row('Moves and erasures', 'erasure requested', 'client:app@eu-west-1', 'accepted'));
	await view.shows(row('Erasure', 'Gone from the disks', 'yes'), row('Erasure', 'Recorded in the backup targets', 'yes'));

	const genuine = JSON.parse(readFileSync(receipt, 'utf8'));
	const evidence = Buffer.from(genuine.evidence, 'base64');
	evidence[evidence.length - 1] ^= 1;
	const forgeries = [
		[{ ...genuine, nodes: genuine.nodes.slice(1) }, 'differ from its signed evidence'],
		[{ ...genuine, evidence: evidence.toString('base64') }, 'the signature does not match'],
		[{ ...genuine, evidence: '?' }, 'missing or malformed'],
		[[], 'not a receipt'],
	];
	for (const [index, [content, problem]] of forgeries.entries()) {
		const file = scratch_file(`forged-${index}.json`);
		writeFileSync(file, JSON.stringify(content));
		await choose(file);
		await view.shows(`.problem:has-text("${problem}") .refused`);
	}
	await choose(receipt);
	await view.shows('text=The receipt is valid and complete', row('Confirmations', 'eu-west-1/a/n1', 'yes'));
	await view.picture('erased');
	fits('ErasureReceipt', (await call('n1', `receipt-check?name=${ERASED}`, tokens.support, readFileSync(receipt))).body);
}

export async function healthy(view) {
	await check_routes();
	await check_reports(view.browser);

	const inside = await open_as(view, 'n1', tokens.support);
	await look_up(inside, ALIAS, 'alias');
	await inside.page.click('text=List key names');
	await inside.shows(
		`.lead:has-text("${ADA} has its home in policy eu")`,
		`${row('Copies', 'ok')} >> nth=2`,
		row('Aliases', ALIAS),
		row('Key names', `${ADA}/${MARKUP}`),
		row('Readers and writers', 'client:app@eu-central-1'),
		row('Records may be missing', 'us', 'withheld'),
		row('Backups that may have the customer', 'eu/de'),
		'[aria-label="Feeds that may have the customer"]',
	);
	await inside.lacks('main img', 'main code b', 'text=a secret value');
	const traces = await inside.page.evaluate('JSON.stringify([location.href, document.title, localStorage, sessionStorage])');
	check(!/cust\/|cust%|ada/.test(traces), `the browser keeps the name: ${traces}`);
	await inside.audit();
	await inside.picture('inside');
	await check_receipts(inside);
	await inside.page.close();

	const outside = await open_as(view, 'n3', tokens.support);
	await look_up(outside, ADA);
	await outside.page.click('text=List key names');
	for (const part of ['Aliases', 'Key names', 'Readers and writers'])
		await outside.shows(`[aria-label="${part}"] .withheld:has-text("policy eu"):has-text("us/us-east-1/a/n3")`);
	await outside.shows(row('Moves and erasures', 'move requested', 'client:app@us-east-1'));
	await outside.lacks(`text=${ALIAS}`, 'text=/address', 'text=client:app@eu');
	await outside.picture('outside');
	await outside.page.close();

	await look_up(view, ADA);
	await view.shows('.withheld:has-text("token:console has no read right")');
	await view.lacks('table');
}

export async function lost(view) {
	const inside = await open_as(view, 'n1', tokens.support);
	await look_up(inside, ADA);
	await inside.shows(`${row('Copies', 'ok')} >> nth=2`, row('Aliases', ALIAS), row('Readers and writers', 'client:app'));
	await look_up(inside, AMERICAN);
	await inside.shows(`${row('Copies')} .refused:has-text("down") >> nth=2`, '[aria-label="Readers and writers"] .withheld');
	await inside.picture('lost-home');
	await inside.page.close();

	await look_up(view, AMERICAN);
	await view.shows('.withheld:has-text("token:console has no read right")');
}
