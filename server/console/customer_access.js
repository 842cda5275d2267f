// Who accessed a customer, and its moves and erasures, from the nodes' access logs; and the feeds that may have it.
import { html } from 'htm/preact';
import { useState } from 'preact/hooks';
import { Answered, useAsked } from './asked.js';
import { plural } from './cluster.js';
import { none_wanted, Table, time, Toned } from './parts.js';

/**
 * The fields of docs/schema/SubjectAccess.json that this page uses.
 * @typedef {{ principal: ?string, place: ?string, reads: number, writes: number, refusals: number, last: string }} Reader
 * @typedef {{ time: string, action: keyof typeof actions, outcome: string, principal: ?string, place: ?string, policy: string }} Change
 * @typedef {{ node: ?string, policy: string, reason: string, from: ?string, until: ?string, what: string }} Gap
 * @typedef {{ name: string, policy: ?string, consumer: ?string, created_at: ?string }} Feed
 * @typedef {{ readers: Reader[], readers_withheld: ?{ code: string, what: string, why: string, do: string }, events: Change[],
 *   feeds: Feed[], gaps: Gap[], truncated: boolean }} Access
 */
/**
 * @template Row
 * @typedef {import('./autopilot.js').Columns<Row>} Columns
 */

const periods = [1, 30, 365, 3650];
const actions = { 'set-home': 'home entry written', move: 'move requested', erase: 'erasure requested' };
/** @type {Record<string, string>} */
const tones = { ok: 'good', denied: 'bad', residency: 'bad', withheld: 'warn', unreachable: 'bad', damaged: 'bad' };
/** @param {string} state */
const toned = (state) => html`<${Toned} tone=${tones[state] ?? 'warn'}>${state}<//>`;

/** @type {Columns<Reader>} */
const reader_columns = [
	['Principal', (one) => one.principal ?? '–', 'prose'],
	['From', (one) => one.place ?? '–', 'prose'],
	['Reads', (one) => one.reads.toLocaleString('en'), 'number'],
	['Writes', (one) => one.writes.toLocaleString('en'), 'number'],
	['Refused', (one) => none_wanted(one.refusals), 'number'],
	['Last', (one) => time(one.last)],
];
/** @type {Columns<Change>} */
const change_columns = [
	['Time', (one) => time(one.time)],
	['What', (one) => actions[one.action]],
	['In policy', (one) => one.policy, 'prose'],
	['By', (one) => one.principal ?? '–', 'prose'],
	['From', (one) => one.place ?? '–', 'prose'],
	// The log records a request, and not whether its job has ended.
	['Outcome', (one) => (one.outcome === 'ok' && one.action !== 'set-home' ? 'accepted' : toned(one.outcome))],
];
/** @type {Columns<Feed>} */
const feed_columns = [
	['Feed', (one) => one.name, 'prose'],
	['Consumer', (one) => one.consumer ?? 'any reader', 'prose'],
	['Home', (one) => one.policy ?? 'all'],
	['Created', (one) => time(one.created_at)],
];
/** @type {Columns<Gap>} */
const gap_columns = [
	['Policy', (one) => one.policy],
	['Node', (one) => one.node ?? 'all', 'prose'],
	['Reason', (one) => toned(one.reason)],
	['From', (one) => time(one.from)],
	['Until', (one) => time(one.until)],
	['Detail', (one) => one.what, 'prose'],
];

/**
 * @template Row
 * @param {Row[]} rows
 */
const numbered = (rows) => rows.map((row, id) => ({ ...row, id }));

/** @param {Access[]} items */
function draw([{ readers, readers_withheld: refusal, events, feeds, gaps, truncated }]) {
	const newest_first = [...readers].sort((a, b) => b.last.localeCompare(a.last));
	const empty = gaps.length > 0 ? 'None in the records that could be searched.' : 'None in this period.';
	const answer = refusal ? { error: { ...refusal, message: refusal.what, cure: refusal.do } } : { items: newest_first };
	/** @param {Reader[]} rows */
	const table = (rows) =>
		html`<${Table} caption="Readers and writers" rows=${numbered(rows)} columns=${reader_columns} empty=${empty} />`;
	return html`<${Answered} title="Readers and writers" answer=${answer} draw=${table} />
		<${Table} caption="Moves and erasures" rows=${numbered(events)} columns=${change_columns} empty=${empty} />
		<${Table} caption="Feeds that may have the customer" rows=${feeds} columns=${feed_columns} empty="None." />
		${gaps.length > 0 && html`<${Table} caption="Records may be missing" rows=${numbered(gaps)} columns=${gap_columns} />`}
		${truncated && html`<p class="warn">There are more rows than these tables hold. Choose a shorter period.</p>`}
		<p class="faint">A move is recorded in the home that the customer leaves. These records are unverified: for evidence,${' '}
			run domctl report subject.</p>`;
}

/** @param {{ path: string }} properties */
export function AccessHistory({ path }) {
	const [days, set_days] = useState(30);
	return html`<label>Access log of the last${' '}<select value=${days}
			onChange=${(/** @type {{ target: HTMLSelectElement }} */ event) => set_days(Number(event.target.value))}>
			${periods.map((count) => html`<option value=${count}>${plural(count, 'day')}</option>`)}</select></label>
		<${Answered} title="Readers, moves and erasures" answer=${useAsked(`v1/subject-access/${path}?days=${days}`)} draw=${draw} />`;
}
