// server/console/slow.js: operations that took a node longer than they should have, and what they waited for: a piece of the
// bar for each phase, and a mark where it should have ended.
import { html } from 'htm/preact';
import { ms } from './cluster.js';
import { usePolled } from './live.js';
import { Command, Table, time, Unreachable } from './parts.js';

const phases = {
	queue: 'waiting to be proposed',
	forward: 'round trip to the leader',
	journal: 'local disk sync',
	replicate: 'waiting for other replicas',
	hold: 'waiting for a write to the key',
	apply: 'storage engine write',
	read: 'storage engine read',
};
const colour = (phase) => `phase-${phase}`;

function Waits({ one, longest }) {
	const part = (took) => `${(100 * took) / longest}%`;
	return html`<span class="cost"><span class="waits" aria-hidden="true">
		${Object.keys(phases).map((phase) => html`<i class=${colour(phase)} style=${{ width: part(one.phases_ms[phase]) }}></i>`)}
		${one.expected_ms != null && html`<u style=${{ left: part(one.expected_ms) }}></u>`}</span>
		<span>${one.waited_for} ${ms(one.phases_ms[one.waited_for])}</span></span>`;
}
const columns = (longest) => [
	['Time', (one) => time(one.at)],
	['Operation', (one) => [one.read, one.op].filter(Boolean).join(' ')],
	['Client in', (one) => one.region ?? '–'],
	['Node', (one) => one.label],
	['Policy', (one) => one.policy, 'prose'],
	['Shard', (one) => one.shard, 'number'],
	['Latency, ms', (one) => ms(one.took_ms), 'number'],
	['Expected', (one) => ms(one.expected_ms), 'number'],
	['Longest phase', (one) => html`<${Waits} one=${one} longest=${longest} />`],
];

export function Slow() {
	const slow = usePolled('v1/slow');
	const longest = Math.max(1, ...(slow ?? []).flatMap((one) => [one.took_ms, one.expected_ms ?? 0]));
	return html`<p class="phases">${Object.entries(phases).map(([phase, what]) => html`<span><i class=${`swatch ${colour(phase)}`}></i>${` ${phase}: ${what}`}</span>`)}</p>
		<${Table} caption="Slow operations" rows=${slow ?? []} columns=${columns(longest)}
			empty=${slow ? 'None. Each node reports its latest 32.' : 'Loading.'} />
		<${Unreachable} before="No data from" />
		<${Command} line="domctl slow" />`;
}
