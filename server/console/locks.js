// The Locks page: the shards in which cross-shard transactions hold locks, and which shard a stalled one waits for.
import { html } from 'htm/preact';
import { duration, ms } from './cluster.js';
import { usePolled } from './live.js';
import { Command, Table, Toned } from './parts.js';

/**
 * An item of docs/schema/LockList.json.
 * @typedef {{ shard: string, policy: string, leader: ?string, transactions: ?number, keys: ?number, oldest_ms: ?number,
 *   waits_for: ?{ shard: string, policy: ?string } }} Locks
 */

const ROWS_MAX = 200;
const SLOW_MS = 5000; // Shards finish a dead client's transaction within this time.

/** @param {Locks} locks */
function state({ leader, oldest_ms, waits_for }) {
	if (leader === null) return html`<${Toned} tone="bad">unknown: the shard has no leader<//>`;
	if (oldest_ms === null) return html`<${Toned} tone="warn">unknown: its leader runs an earlier release<//>`;
	if (waits_for)
		return html`<${Toned} tone="bad">stuck: waits for shard ${waits_for.shard} (${waits_for.policy ?? 'removed'})<//>`;
	return oldest_ms > SLOW_MS ? html`<${Toned} tone="warn">slow<//>` : 'in progress';
}
/** @param {?number} age_ms */
const age = (age_ms) => (age_ms === null ? '–' : age_ms < 1000 ? `${ms(age_ms)} ms` : duration(age_ms / 1000));

/** @type {import('./autopilot.js').Columns<Locks>} */
const columns = [
	['Shard', (locks) => locks.shard],
	['Policy', (locks) => locks.policy],
	['State', state, 'prose'],
	['Leader', (locks) => locks.leader ?? '–'],
	['Transactions', (locks) => locks.transactions ?? '–', 'number'],
	['Locked keys', (locks) => locks.keys ?? '–', 'number'],
	['Oldest', (locks) => age(locks.oldest_ms), 'number'],
];

export function Locks() {
	const shards = /** @type {?Locks[]} */ (usePolled('v1/locks'));
	const rows = (shards ?? []).map((one) => ({ ...one, id: one.shard })).sort((a, b) => (b.oldest_ms ?? -1) - (a.oldest_ms ?? -1));
	const caption = `Transaction locks, oldest first${rows.length > ROWS_MAX ? `: ${ROWS_MAX} of ${rows.length} shards` : ''}`;
	return html`<${Table} caption=${caption} rows=${rows.slice(0, ROWS_MAX)} columns=${columns}
			empty=${shards ? 'No transaction holds a lock.' : 'Loading.'} />
		<p class="faint">A stuck transaction keeps its keys locked until the other shard has a quorum again. Keys are never shown.</p>
		<${Command} line="domctl cluster check" />`;
}
