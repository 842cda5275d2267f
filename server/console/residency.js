// server/console/residency.js: where copies are against where they may be, and what was refused, erased and recorded to keep
// it so.
import { html } from 'htm/preact';
import { ago, duration, exactly, layer_name, plural, presence, regions_of, retention, selectors, strays_of } from './cluster.js';
import { live, useLive } from './live.js';
import { Bad, Command, Good, none_wanted, Table } from './parts.js';

// A policy in a region. A tick where nothing may be and nothing is.
function Presence({ here }) {
	if (!here.allowed && here.copies > 0) return html`<span class="breach"><${Bad} /> ${here.copies}</span>`;
	if (here.witnesses > 0) return html`<span class="faint">${plural(here.witnesses, 'witness')}, no data</span>`;
	if (!here.allowed) return html`<span class="never"><${Good} /> 0</span>`;
	if (here.copies === 0) return html`<span class="faint">allowed</span>`;
	return html`<b>${here.copies}</b>${here.leads > 0 && html`${' '}<span class="faint">leads ${here.leads}</span>`}`;
}

// The doors that bytes pass (docs/internals/architecture.md), each with what all nodes counted there.
function doors_of(nodes) {
	const doors = new Map();
	for (const { residency } of nodes) {
		for (const [name, count] of Object.entries(residency?.refused ?? {})) {
			const door = doors.get(name) ?? { name, refused: 0, passed: 0 };
			doors.set(name, door);
			door.refused += count;
			door.passed += residency.violation[name];
		}
	}
	return [...doors.values()];
}

const policy_columns = (regions) => [
	['Policy', ({ name }) => html`<a href=${`#/world/${encodeURIComponent(name)}`}>${name}</a>`],
	['Stored in', (policy) => selectors(policy.store_in, policy.never_in), 'prose'],
	...regions.map(({ name }) => [name, (policy) => html`<${Presence} here=${policy.found.get(name)} />`]),
	['Erased within', (policy) => exactly(policy.erase_within_s), 'number'],
	['Retained for', (policy) => (policy.retain_s ? retention(policy.retain_s) : '–'), 'number'],
];
const door_columns = [
	['Check', (door) => layer_name(door.name)],
	['Refused', (door) => door.refused.toLocaleString('en'), 'number'],
	['Violations', (door) => none_wanted(door.passed), 'number'],
];
const erasure_columns = [
	['Node', (node) => node.label],
	['With deleted keys', ({ erasure }) => erasure.deletions_pending ?? '–', 'number'],
	['On demand', ({ erasure }) => erasure.requests_pending ?? '–', 'number'],
	['Removed', ({ erasure }) => erasure.purges_pending, 'number'],
	['Oldest removal', ({ erasure }) => (erasure.purges_pending > 0 ? duration(erasure.oldest_purge_s) : '–'), 'number'],
	['Purged', ({ erasure }) => erasure.purges_total, 'number'],
	['Overdue', ({ erasure }) => none_wanted(erasure.late), 'number'],
];
const ledger_columns = [
	['Node', (node) => node.label],
	['Records', ({ ledger }) => ledger.records.toLocaleString('en'), 'number'],
	['Signed', ({ ledger }) => ago(ledger.signed_at), 'number'],
];

export function Residency() {
	const { map, status } = useLive();
	const regions = regions_of(live);
	const nodes = (status?.nodes ?? []).map((node) => ({ ...node, id: node.node }));
	const mute = nodes.filter((node) => !node.answers).length;
	const strays = strays_of(live);
	const policies = map.policies.map((policy) => ({ ...policy, found: presence(map, policy) }));
	return html`
		<p class=${`claim ${strays > 0 ? 'bad' : ''}`}><b>${strays}</b>
			<span>residency violations (misplaced copies or forbidden transfers),<br />
			according to the cluster map and the counters of ${plural(nodes.length - mute, 'node')}.
			${mute > 0 && html`${' '}<span class="warn">${plural(mute, 'node')} did not report.</span>`}</span></p>
		<${Table} caption="Copies, by policy and region" rows=${policies} columns=${policy_columns(regions)} />
		<div class="columns">
			<${Table} caption="Residency checks" rows=${doors_of(nodes)} columns=${door_columns} empty="No node has reported yet." />
			<${Table} caption="Erasures" rows=${nodes.filter((node) => node.erasure)} columns=${erasure_columns} empty="No node has reported yet." />
			<${Table} caption="Latest signed ledger heads" rows=${nodes.filter((node) => node.ledger)} columns=${ledger_columns}
				empty="None signed yet." />
		</div>
		<${Command} line="domctl policy verify" />`;
}
