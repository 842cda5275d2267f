// The placement controller: its state, dead nodes, what it is waiting for, and its decisions with their reasons.
import { html } from 'htm/preact';
import { usePolled } from './live.js';
import { Command, outcome, Table, time, Toned, Unreachable } from './parts.js';

/**
 * The fields of docs/schema/Autopilot.json that this page uses.
 * @typedef {{ place: string, since: string, replicas: number }} DeadNode
 * @typedef {{ place: string, policy: ?string, replicas: number, reason: string, fix: string }} Wait
 * @typedef {{ at: string, action: string, reason: string, operation: ?string, outcome: ?string }} Decision
 * @typedef {{ state: keyof typeof states, dead_nodes: DeadNode[], waiting: Wait[], decisions: Decision[] }} Status
 */
/**
 * @template Row
 * @typedef {[string, (row: Row) => unknown, string?][]} Columns
 */

const states = {
	active: 'Active.',
	paused: 'Paused by an operator. Run domctl autopilot resume to continue.',
	holding: 'Holding back, because too many nodes are unreachable at once.',
	unavailable: 'Unavailable until the upgrade is finalized.',
};
/** @type {Columns<DeadNode>} */
const dead_columns = [
	['Node', (one) => html`<${Toned} tone="bad">${one.place}<//>`],
	['Dead since', (one) => time(one.since)],
	['Replicas', (one) => one.replicas, 'number'],
];
/** @type {Columns<Wait>} */
const waiting_columns = [
	['Node', (one) => one.place],
	['Policy', (one) => one.policy ?? 'meta vote'],
	['Replicas', (one) => one.replicas, 'number'],
	['Reason', (one) => one.reason, 'prose'],
	['Fix', (one) => one.fix, 'prose'],
];
/** @type {Columns<Decision>} */
const decision_columns = [
	['Time', (one) => time(one.at)],
	['Decision', (one) => one.action, 'prose'],
	['Reason', (one) => one.reason, 'prose'],
	['Operation', (one) => one.operation ?? '–', 'number'],
	['Outcome', (one) => outcome(one.outcome)],
];

export function Autopilot() {
	const autopilot = /** @type {?Status[]} */ (usePolled('v1/autopilot'))?.[0];
	if (!autopilot) return html`<p class="faint">Loading.</p>`;
	const { state, dead_nodes, waiting, decisions } = autopilot;
	return html`<p class=${state === 'active' ? '' : 'warn'}>${states[state]}</p>
		<${Unreachable} before="Unreachable:" after="A node counts as dead after autopilot.dead_after. Until then nothing replaces it." />
		${dead_nodes.length > 0 && html`<${Table} caption="Dead nodes" rows=${dead_nodes} columns=${dead_columns} />`}
		${waiting.length > 0 && html`<${Table} caption="Waiting" rows=${waiting} columns=${waiting_columns} />`}
		<${Table} caption="Decisions, newest first" rows=${decisions} columns=${decision_columns} empty="None yet." />
		<${Command} line="domctl autopilot status" />`;
}
