// Who may do what and who was refused, the signed rules and their owners, revocations, and the keys in use.
import { html } from 'htm/preact';
import { plural } from './cluster.js';
import { useLive, usePolled } from './live.js';
import { Command, Table, time, Toned } from './parts.js';

/**
 * The fields of docs/schema/Security.json, and of the map, that this page uses.
 * @typedef {{ principal: string, missing: string[], requests: number, last: ?string }} Refusal
 * @typedef {{ principal: string, roles: string[], grants: { prefix: string, rights: string[] }[], rate: ?number }} Principal
 * @typedef {{ place: string, sequence: ?number, state: string, detail: ?string }} NodeRules
 * @typedef {{ id: string, state: string, detail: ?string, proposer: ?string, proposed_at: string, waiting_for: string[],
 *   widens: { text: string }[] }} Proposal
 * @typedef {{ node: string, ca: string, number: string, revoked: number, issued_at: ?string, expires_at: ?string }} Crl
 * @typedef {{ ca: string, spki_sha256: string, expires_at: ?string }} Authority
 * @typedef {{ target: string, place: string, key_fingerprint: string }} BackupKey
 * @typedef {{ access: { state: string, changed_by: ?string, refusals: Refusal[], unreachable: string[] },
 *   principals: Principal[], rules: { required: boolean, sequence: number, signer: ?string, nodes: NodeRules[] },
 *   approvals: { policy: string, latest: { region: string, signer: string, sequence: number }[] }[], proposals: Proposal[],
 *   signer_revoked: boolean, crls: Crl[], crls_unreachable: string[], authorities: Authority[], backup_keys: BackupKey[] }} State
 * @typedef {{ name: string, owners: string[], encrypted: boolean, access_log_keep_s: number }} Policy
 * @typedef {{ policies: Policy[], nodes: { place: string }[] }} ClusterMap
 * @typedef {{ label: string, verdict: string, outer_keys: { name: string, state: string }[] }} NodeKeys
 */
/**
 * @template Row
 * @typedef {import('./autopilot.js').Columns<Row>} Columns
 */

const ROWS_MAX = 200;
const EXPIRY_WARNING_MS = 30 * 86400 * 1000;
/** @type {Record<string, string>} */
const tones = {
	current: 'good',
	encrypted: 'good',
	available: 'good',
	differs: 'bad',
	rejecting: 'bad',
	unreachable: 'bad',
	blocked: 'bad',
	locked: 'bad',
	overdue: 'bad',
	unknown: 'bad',
};
/** @param {string} state */
const toned = (state) => html`<${Toned} tone=${tones[state] ?? 'warn'}>${state}<//>`;
/** @param {boolean} on */
const on_wanted = (on) => html`<${Toned} tone=${on ? 'good' : 'warn'}>${on ? 'on' : 'off'}<//>`;
/** @param {unknown[]} items */
const lines = (items) => (items.length === 0 ? '–' : items.map((item) => html`<p>${item}</p>`));
/**
 * @template Row
 * @param {Row[]} rows
 */
const numbered = (rows) => rows.map((row, id) => ({ ...row, id }));

/**
 * @template {string} Field
 * @template {Record<Field, string>} Row
 * @param {Row[]} rows
 * @param {Field} field
 */
const sorted = (rows, field) => [...rows].sort((a, b) => a[field].localeCompare(b[field]));

/** @param {?string} at */
function expiry(at) {
	const left_ms = at ? Date.parse(at) - Date.now() : Infinity;
	if (left_ms > EXPIRY_WARNING_MS) return time(at);
	return html`<${Toned} tone=${left_ms > 0 ? 'warn' : 'bad'}>${time(at)} (${left_ms > 0 ? 'soon' : 'expired'})<//>`;
}

/** @param {{ places: string[], what: string }} properties */
const Silent = ({ places, what }) =>
	places.length > 0 &&
	html`<p class="silent"><${Toned} tone="bad">The ${what} of ${plural(places.length, 'node')} are unknown.<//>${' '}
		No answer from ${places.join(', ')}.</p>`;

/** @type {Columns<Principal>} */
const principal_columns = [
	['Principal', (one) => one.principal, 'prose'],
	['Role', (one) => one.roles.join(', ') || '–'],
	[
		'Prefix and rights',
		(one) => lines(one.grants.map(({ prefix, rights }) => html`<code>"${prefix}"</code> ${rights.join(', ')}`)),
		'prose',
	],
	['Rate limit', (one) => (one.rate === null ? '–' : `${one.rate}/s`), 'number'],
];
/** @type {Columns<Refusal>} */
const refusal_columns = [
	['Principal', (one) => one.principal, 'prose'],
	['Lacks', (one) => html`<${Toned} tone="bad">${one.missing.join(', ')}<//>`],
	['Requests', (one) => one.requests.toLocaleString('en'), 'number'],
	['Last', (one) => time(one.last)],
];

/** @param {{ state: State }} properties */
function Access({ state: { access, principals } }) {
	const on = access.state === 'on';
	return html`<p class="lead">Access control is ${on_wanted(on)}.${' '}
			${!on && 'Every client certificate has all rights, and grants are not enforced. '}
			${access.changed_by && `Rights were last changed by ${access.changed_by}.`}</p>
		<div class="columns">
			<div><${Table} caption="Grants" rows=${numbered(principals.slice(0, ROWS_MAX))} columns=${principal_columns} />
				${principals.length > ROWS_MAX && html`<p class="faint">${plural(principals.length - ROWS_MAX, 'more principal')} not shown.</p>`}</div>
			<${Table} caption=${on ? 'Recent refusals' : 'Served, but would be refused'} rows=${numbered(access.refusals)}
				columns=${refusal_columns} />
		</div>
		<${Silent} places=${access.unreachable} what="refusals" />`;
}

/** @type {Columns<NodeRules>} */
const rules_columns = [
	['Node', (one) => one.place, 'prose'],
	['Sequence', (one) => one.sequence ?? '–', 'number'],
	['State', (one) => toned(one.state)],
	['Detail', (one) => one.detail ?? '–', 'prose'],
];
/** @type {Columns<Proposal>} */
const proposal_columns = [
	['Proposal', (one) => html`<code>${one.id}</code>`],
	['Proposed', (one) => lines([time(one.proposed_at), `by ${one.proposer ?? 'an unknown signer'}`])],
	['State', (one) => toned(one.state)],
	['Waiting for', (one) => lines(one.waiting_for)],
	['What it allows', (one) => one.detail ?? lines(one.widens.map(({ text }) => text)), 'prose'],
];

/** @param {{ state: State, map: ClusterMap }} properties */
function Rules({ state: { rules, signer_revoked, approvals, proposals }, map }) {
	/** @param {Policy} policy */
	const latest = ({ name }) => approvals.find((one) => one.policy === name)?.latest ?? [];
	/** @type {Columns<Policy>} */
	const policy_columns = [
		['Policy', (one) => one.name, 'prose'],
		['Owners', (one) => one.owners.join(', ') || 'none', 'prose'],
		['Latest approvals', (one) => lines(latest(one).map((by) => `${by.region}: ${by.signer}, sequence ${by.sequence}`)), 'prose'],
		['Encryption required', (one) => on_wanted(one.encrypted)],
		['Access log', (one) => on_wanted(one.access_log_keep_s > 0)],
	];
	return html`<p class="lead">Signed rules are ${on_wanted(rules.required)}.${' '}
			${rules.required ? `Sequence ${rules.sequence} was signed by ${rules.signer ?? 'an unknown signer'}.` : 'Nodes act on any rules that meta sends.'}</p>
		${
			signer_revoked &&
			html`<p class="revoked"><${Toned} tone="bad">The signer's certificate is revoked, so a new node would reject the rules.<//>${' '}
			Review them, then run <code>domctl rules sign</code> as another administrator.</p>`
		}
		${rules.required && html`<${Table} caption="Signed rules by node" rows=${numbered(sorted(rules.nodes, 'place'))} columns=${rules_columns} />`}
		<${Table} caption="Owners" rows=${map.policies} columns=${policy_columns} />
		<${Table} caption="Proposals" rows=${proposals} columns=${proposal_columns} empty="No change waits for approval." />`;
}

/** @param {{ state: State, map: ClusterMap }} properties */
function Crls({ state: { crls, crls_unreachable }, map }) {
	const answered = map.nodes.map(({ place }) => place).filter((place) => !crls_unreachable.includes(place));
	/** @type {Map<string, Crl & { nodes: string[] }>} */
	const distinct = new Map();
	for (const crl of crls) {
		const key = `${crl.ca} ${crl.number} ${crl.issued_at}`;
		distinct.set(key, { ...crl, nodes: [...(distinct.get(key)?.nodes ?? []), crl.node] });
	}
	/** @param {{ nodes: string[] }} crl */
	const enforced = ({ nodes }) => {
		const lacking = answered.filter((place) => !nodes.includes(place));
		const count = `${nodes.length} of ${plural(map.nodes.length, 'node')}`;
		if (lacking.length > 0) return html`<${Toned} tone="bad">${count}; not by ${lacking.join(', ')}<//>`;
		return html`<${Toned} tone=${crls_unreachable.length > 0 ? 'warn' : 'good'}>${count}<//>`;
	};
	/** @type {Columns<Crl & { nodes: string[] }>} */
	const columns = [
		['CA', (one) => one.ca],
		['Number', (one) => one.number, 'number'],
		['Revoked', (one) => one.revoked, 'number'],
		['Issued', (one) => time(one.issued_at)],
		['Expires', (one) => expiry(one.expires_at)],
		['Enforced by', enforced, 'prose'],
	];
	return html`<${Table} caption="Certificate revocation lists" rows=${numbered([...distinct.values()])} columns=${columns}
			empty="No node that answers has a published CRL." />
		<${Silent} places=${crls_unreachable} what="CRLs" />`;
}

/** @type {Columns<Authority>} */
const authority_columns = [
	['CA', (one) => one.ca],
	['SHA-256 of the public key', (one) => html`<code>${one.spki_sha256}</code>`, 'prose'],
	['Expires', (one) => expiry(one.expires_at)],
];
/** @type {Columns<BackupKey>} */
const backup_key_columns = [
	['Target', (one) => one.target, 'prose'],
	['Place', (one) => one.place],
	['Fingerprint', (one) => html`<code>${one.key_fingerprint}</code>`, 'prose'],
];
/** @type {Columns<NodeKeys>} */
const node_key_columns = [
	['Node', (one) => one.label],
	['Files', (one) => toned(one.verdict)],
	['Outer keys', (one) => lines(one.outer_keys.map((key) => html`<code>${key.name}</code> ${toned(key.state)}`)), 'prose'],
];

/** @param {{ state: State }} properties */
function Keys({ state: { authorities, backup_keys } }) {
	const nodes = /** @type {?NodeKeys[]} */ (usePolled('v1/encryption'));
	return html`<${Table} caption="Certificate authorities" rows=${numbered(sorted(authorities, 'ca'))} columns=${authority_columns} />
		<${Table} caption="Backup keys" rows=${numbered(backup_keys)} columns=${backup_key_columns} empty="There is no backup target." />
		<${Table} caption="Encryption keys" rows=${numbered(sorted(nodes ?? [], 'label'))} columns=${node_key_columns} empty="Loading." />`;
}

export function Security() {
	const map = /** @type {ClusterMap} */ (/** @type {unknown} */ (useLive().map));
	const state = /** @type {?State[]} */ (usePolled('v1/security'))?.[0];
	return html`${
		state
			? [Access, Rules, Crls, Keys].map((Part) => html`<${Part} state=${state} map=${map} />`)
			: html`<p class="faint">Loading.</p>`
	}
		<${Command} line="domctl access list; domctl access status; domctl rules status; domctl policy proposals; domctl cert list-crls" />`;
}
