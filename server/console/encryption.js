// Which keys protect each node and replica, and how many bytes are still in plain text or under an older key.
import { html } from 'htm/preact';
import { ago, plural, size } from './cluster.js';
import { usePolled } from './live.js';
import { Command, Table, time, Toned } from './parts.js';

/**
 * The fields of docs/schema/EncryptionStatus.json that this page uses.
 * @typedef {{ bytes: ?number, plain_bytes: ?number, older_bytes: ?number }} Sizes
 * @typedef {{ name: string, state: string, wrapped_at: ?string, locks_at: ?string, error: ?string }} OuterKey
 * @typedef {Sizes & { shard: string, policy: ?string, policy_id: string, state: string, data_key: ?string,
 *   outer_key: ?string }} Replica
 * @typedef {Sizes & { node: string, label: string, verdict: string, detail: ?string, measured_at: ?string,
 *   rewrite_deadline: ?string, outer_keys: OuterKey[], replicas: Replica[], replicas_omitted: number }} Node
 */
/**
 * @template Row
 * @typedef {[string, (row: Row & { label: string }) => unknown, string?][]} Columns
 */

const REPLICAS_MAX = 200;
const good = ['encrypted', 'available', 'serving'];
const failed = ['overdue', 'locked', 'unknown'];
const neutral = ['off', 'unsupported', 'plain', 'witness'];

/** @param {{ name: string }} properties */
function State({ name }) {
	const tone = good.includes(name) ? 'good' : failed.includes(name) ? 'bad' : neutral.includes(name) ? 'faint' : 'warn';
	return html`<${Toned} tone=${tone}>${name}<//>`;
}
/** @param {?number} count */
const bytes = (count) => (count == null ? '–' : size(count));
/** @param {?string} name */
const key = (name) => (name ? html`<code>${name}</code>` : '–');

/** @param {Replica} replica */
function replica_state(replica) {
	if (replica.state !== 'serving') return replica.state;
	if (replica.data_key === null) return 'plain';
	return replica.plain_bytes || replica.older_bytes ? 'rewriting' : 'encrypted';
}
/** @param {Replica} replica */
const urgency = (replica) => ['locked', 'rewriting', 'encrypted', 'plain', 'witness'].indexOf(replica_state(replica));

/** @type {Columns<Sizes>} */
const size_columns = [
	['Size', (row) => bytes(row.bytes), 'number'],
	['Plain text', (row) => bytes(row.plain_bytes), 'number'],
	['Older keys', (row) => bytes(row.older_bytes), 'number'],
];
/** @type {Columns<Node>} */
const node_columns = [
	['Node', (node) => node.label],
	['State', (node) => html`<${State} name=${node.verdict} />`],
	...size_columns,
	['Deadline', (node) => time(node.rewrite_deadline)],
	['Measured', (node) => (node.measured_at ? ago(node.measured_at) : '–')],
	['Detail', (node) => node.detail ?? '–', 'prose'],
];
/** @type {Columns<OuterKey>} */
const key_columns = [
	['Node', (row) => row.label],
	['Outer key', (row) => key(row.name), 'prose'],
	['State', (row) => html`<${State} name=${row.state} />`],
	['Wrapped', (row) => time(row.wrapped_at)],
	['Locks at', (row) => time(row.locks_at)],
	['Error', (row) => row.error ?? '–', 'prose'],
];
/** @type {Columns<Replica>} */
const replica_columns = [
	['Node', (row) => row.label],
	['Shard', (row) => row.shard, 'number'],
	['Policy', (row) => row.policy ?? (row.policy_id === '0' ? '(meta)' : '–')],
	['State', (row) => html`<${State} name=${replica_state(row)} />`],
	...size_columns,
	['Data key', (row) => row.data_key ?? '–', 'number'],
	['Outer key', (row) => key(row.outer_key), 'prose'],
];

/**
 * @template Row
 * @param {Node[]} nodes
 * @param {(node: Node) => Row[]} list
 */
const rows_of = (nodes, list) =>
	nodes.flatMap((node) => list(node).map((row, at) => ({ ...row, label: node.label, id: `${node.node} ${at}` })));

export function Encryption() {
	const polled = /** @type {?Node[]} */ (usePolled('v1/encryption'));
	const nodes = (polled ?? []).map((node) => ({ ...node, id: node.node }));
	const keys = rows_of(nodes, (node) => node.outer_keys);
	const replicas = rows_of(nodes, (node) => node.replicas).sort((a, b) => urgency(a) - urgency(b));
	const shown = replicas.slice(0, REPLICAS_MAX);
	const omitted = nodes.reduce((sum, node) => sum + node.replicas_omitted, replicas.length - shown.length);
	const empty = polled ? 'No node encrypts its files.' : 'Loading.';
	return html`<${Table} caption="Encryption by node" rows=${nodes} columns=${node_columns} empty=${empty} />
		<${Table} caption="Outer keys" rows=${keys} columns=${key_columns} empty=${empty} />
		<${Table} caption="Replicas" rows=${shown} columns=${replica_columns} empty=${empty} />
		${omitted > 0 && html`<p class="faint">${plural(omitted, 'more replica')} not shown. The command lists all.</p>`}
		<${Command} line="domctl encryption status -o wide" />`;
}
