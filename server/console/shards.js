// server/console/shards.js: each policy's shards over the range of hashes, which are in trouble, and the long work under way.
import { html } from 'htm/preact';
import { ago, duration, plural, size } from './cluster.js';
import { useLive } from './live.js';
import { Command, outcome, Table, Toned } from './parts.js';

const LISTED_MAX = 200;
const WIDTH = 1000; // of a range, in its own units

const replica_label = ({ label, health }) => (health === 'ok' ? label : `${label} (${health})`);
// What is wrong with it, worst first, and how it is coloured; null: nothing.
function trouble(shard) {
	if (shard.leader === null && !shard.problems.includes('unknown')) return { text: 'no leader', kind: 'leaderless' };
	if (shard.problems.length > 0) return { text: `replica ${shard.problems.join(', ')}`, kind: 'under' };
	if (shard.copies_live < shard.copies_wanted) return { text: 'too few copies', kind: 'under' };
	return shard.operation ? { text: 'moving', kind: 'moving' } : null;
}

const colour = (regions, region) => `lead-${regions.indexOf(region) % 6}`;

// A line from the first hash to the last, with a piece for every shard, as wide as its range.
const part = (hash) => (Number.parseInt(hash.slice(0, 8), 16) / 0x100000000) * WIDTH;
function Piece({ shard, regions }) {
	const from = part(shard.hash_first);
	const to = part(shard.hash_last);
	const wrong = trouble(shard);
	return html`<rect class=${wrong?.kind ?? `led ${colour(regions, shard.leader.split('/')[0])}`} x=${from} width=${Math.max(1, to - from - 2)} height="22">
		<title>shard ${shard.id}: ${wrong?.text ?? `led by ${shard.leader}`}</title></rect>`;
}
function Range({ policy, map, regions }) {
	const shards = map.shards.filter((shard) => shard.policy === policy.name && shard.hash_first);
	const sized = shards.every((shard) => shard.sizes?.some((one) => one !== null));
	const bytes = shards.reduce((sum, shard) => sum + Math.max(0, ...(shard.sizes ?? [])), 0);
	return html`<div><b>${policy.name}</b>
		<svg class="range" viewBox=${`0 0 ${WIDTH} 22`} preserveAspectRatio="none" aria-hidden="true">
			${shards.map((shard) => html`<${Piece} key=${shard.id} shard=${shard} regions=${regions} />`)}</svg>
		<span class="faint">${plural(shards.length, 'shard')}, ${sized ? size(bytes) : 'size unknown'}</span></div>`;
}

const trouble_names = { leaderless: 'no leader', under: 'degraded', moving: 'moving' };
const tones = { leaderless: 'bad', under: 'warn', moving: 'faint' };
const shard_columns = [
	['Shard', (shard) => shard.id],
	['State', (shard) => html`<${Toned} tone=${tones[trouble(shard).kind]}>${trouble(shard).text}<//>`],
	['Policy', (shard) => shard.policy],
	['Live copies', (shard) => `${shard.copies_live} of ${shard.copies_wanted}`, 'number'],
	['Leader', (shard) => shard.leader ?? '–'],
	['Replicas', (shard) => shard.replicas.map(replica_label).join(', '), 'prose'],
	['Operation', (shard) => shard.operation ?? '–', 'number'],
];

function left(operation) {
	const { bytes_left, seconds_left } = operation;
	return (
		[bytes_left != null && size(bytes_left), seconds_left != null && duration(seconds_left)].filter(Boolean).join(', ') || '–'
	);
}
const operation_columns = [
	['Id', (one) => one.id],
	['Kind', (one) => one.operation_kind],
	['State', (one) => outcome(one.state)],
	[
		'Steps',
		(one) => html`<span class="cost">
		<progress max=${Math.max(1, one.steps)} value=${one.steps_done} aria-label=${`operation ${one.id}`}></progress>
		<span>${one.steps_done} of ${one.steps}</span></span>`,
	],
	['Remaining', left, 'number'],
	['Description', (one) => one.text, 'prose'],
];

// The background comparison of each shard's copies. `check` is the member `copy_check` of Status.
function CopyCheck({ check }) {
	const { oldest_at, unchecked, overdue, undecided } = check;
	return html`<section><h2>Copy check${' '}
			<span class="faint">${oldest_at ? `oldest ${ago(oldest_at)}` : 'none is complete yet'}${oldest_at && unchecked > 0 && `, ${unchecked} not checked yet`}</span></h2>
		${undecided > 0 && html`<p><${Toned} tone="bad">The copies of ${plural(undecided, 'shard')} differ, and no majority agrees.<//> <code>domctl doctor</code> gives the commands to compare them and choose.</p>`}
		${overdue > 0 && html`<p><${Toned} tone="warn">The check of ${plural(overdue, 'shard')} is overdue.<//> <code>domctl cluster check</code> runs it now.</p>`}
	</section>`;
}

export function Shards() {
	const { map, operations, status } = useLive();
	const regions = map.regions.map((region) => region.name);
	const leading = regions.filter((region) => map.shards.some((shard) => shard.leader?.startsWith(region + '/')));
	const troubled = map.shards.filter(trouble);
	const troubles = [...new Set(troubled.map((shard) => trouble(shard).kind))];
	const running = operations.filter((one) => one.state === 'running' || one.state === 'cancelling');
	const finished = operations.filter((one) => !running.includes(one));
	const failed = finished.filter((one) => one.state === 'failed').length;
	const newest = (list) => [...list].sort((a, b) => Number(b.id) - Number(a.id)).slice(0, LISTED_MAX);
	return html`
		<section><h2>${plural(map.shards.length, 'shard')} by policy and hash range${' '}
			<span class="faint">leader in ${leading.map((region) => html`<i class=${`swatch ${colour(regions, region)}`}></i>${` ${region} `}`)}
				${troubles.map((kind) => html`<i class=${`swatch ${kind}`}></i>${` ${trouble_names[kind]} `}`)}</span></h2>
			<div class="ranges">
				${map.policies.map((policy) => html`<${Range} key=${policy.name} policy=${policy} map=${map} regions=${regions} />`)}</div>
		</section>
		${status?.copy_check && html`<${CopyCheck} check=${status.copy_check} />`}
		<${Table} caption=${troubled.length > 0 ? `${plural(troubled.length, 'shard')} needing attention` : 'Shards needing attention'}
			rows=${troubled.slice(0, LISTED_MAX)} columns=${shard_columns} empty="None: every shard has its copies and a leader." />
		<${Table} caption=${running.length > 0 ? `${plural(running.length, 'operation')} running` : 'Running operations'}
			rows=${newest(running)} columns=${operation_columns} empty="None." />
		<details class="tables finished" hidden=${finished.length === 0}>
			<summary>${plural(finished.length, 'finished operation')}${failed > 0 && html`, <span class="refused">${failed} failed</span>`}</summary>
			<${Table} caption="Finished operations" rows=${newest(finished)} columns=${operation_columns} />
		</details>
		<${Command} line=${running.length > 0 ? 'domctl operation list' : 'domctl shard list'} />`;
}
