// The Restores page: the running restores and those of the last seven days, one row for each policy.
import { html } from 'htm/preact';
import { usePolled } from './live.js';
import { Command, outcome, Table, time, Toned } from './parts.js';

/**
 * The fields of docs/schema/RestoreList.json that this page uses.
 * @typedef {'written' | 'replaced' | 'unchanged' | 'differing' | 'expired' | 'excluded' | 'refused'} Count
 * @typedef {Record<Count, number> & { id: string, policy: string, backup: string, target: string, as_of: string,
 *   state: string, started: ?string, percent: number, cause: ?string }} Part
 * @typedef {{ policy: string, target: ?string, last_drill_at: ?string }} Drill An item of BackupStatus's policies.
 * @typedef {Part & { restore: string }} Row
 */

/** @type {[Count, string][]} */
const counts = [
	['written', 'written'],
	['replaced', 'replaced'],
	['unchanged', 'unchanged'],
	['differing', 'kept although they differ'],
	['expired', 'expired'],
	['excluded', 'left out because they were erased'],
	['refused', 'refused'],
];
/** @param {Part} part */
const keys = (part) =>
	counts.flatMap(([name, text]) => (part[name] > 0 ? `${part[name].toLocaleString('en')} ${text}` : [])).join(', ') || '–';

/** @param {Part} part */
function state({ state, refused, percent, cause }) {
	if (state === 'complete' && refused > 0) return html`<${Toned} tone="bad">keys refused<//>`;
	if (state !== 'running' && state !== 'queued') return outcome(state);
	return html`<span class=${cause ? 'warn' : ''}>${state}${state === 'running' ? `, ${percent}%` : ''}</span>`;
}

/** @type {import('./autopilot.js').Columns<Row>} */
const columns = [
	['Restore', (part) => part.restore],
	['Policy', (part) => part.policy],
	['State', state],
	['Started', (part) => time(part.started)],
	['Restores the state of', (part) => time(part.as_of)],
	['From', (part) => `${part.backup} in ${part.target}`, 'prose'],
	['Keys', keys, 'prose'],
	['Cause', (part) => part.cause ?? '–', 'prose'],
];

/** @type {import('./autopilot.js').Columns<Drill>} */
const drill_columns = [
	['Policy', (one) => one.policy],
	['Last drill', (one) => (one.last_drill_at ? time(one.last_drill_at) : html`<${Toned} tone="warn">never<//>`)],
];

export function Restores() {
	const backup = /** @type {?{ policies: Drill[] }[]} */ (usePolled('v1/backup'))?.[0];
	const backed_up = (backup?.policies ?? []).filter((one) => one.target !== null);
	const drills = [...new Map(backed_up.map((one) => [one.policy, { ...one, id: one.policy }])).values()];
	const parts = /** @type {?Part[]} */ (usePolled('v1/restores'));
	const rows = (parts ?? []).map((part) => ({ ...part, restore: part.id, id: `${part.id} ${part.policy}` })).reverse();
	return html`<${Table} caption="Restores, newest first" rows=${rows} columns=${columns}
			empty=${parts ? 'None in the last seven days.' : 'Loading.'} />
		${drills.length > 0 && html`<div class="beside"><${Table} caption="Restore drills" rows=${drills} columns=${drill_columns} /></div>`}
		<${Command} line="domctl restore status" />`;
}
