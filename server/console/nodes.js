// server/console/nodes.js: every node: whether it answers, what it carries, how long its certificate and its disk last.
import { html } from 'htm/preact';
import { regions_of, size } from './cluster.js';
import { live, useLive } from './live.js';
import { Bad, Command, Good, Table, Toned } from './parts.js';

const SOON_DAYS = 21;

export const unacknowledged = (damage) => (damage ?? []).filter(({ acknowledged }) => !acknowledged);

function Load({ node, most }) {
	if (!node.alive) return '–';
	const width = (count) => ({ width: `${(100 * count) / most}%` });
	return html`<span class="cost"><span class="load"><i style=${width(node.replicas)}></i><u style=${width(node.leads)}></u></span>
		<b>${node.replicas}</b><span class="faint">${node.leads}</span></span>`;
}
function Days({ days }) {
	return days == null ? '–' : html`<span class=${days < SOON_DAYS ? 'warn' : ''}>${days} days</span>`;
}
function State({ node }) {
	const { health, why, conditions, damage } = node.told ?? node;
	if (!node.alive) return html`<span class="refused" title=${why}><${Bad} /> ${health.toLowerCase().replaceAll('_', ' ')}</span>`;
	if (conditions.length > 0) return html`<span class="warn">${conditions.map(({ name }) => name).join(', ')}</span>`;
	if (unacknowledged(damage).length > 0) return html`<span class="warn">disk damage</span>`;
	return html`<${Good} /> alive`;
}
const condition_columns = [
	['Node', ({ label }) => label],
	['Condition', ({ name }) => name],
	['Severity', ({ severity }) => html`<${Toned} tone=${severity === 'degraded' ? 'bad' : 'warn'}>${severity}<//>`],
	['Detail', ({ detail }) => detail, 'prose'],
	['Effect', ({ effect }) => effect, 'prose'],
	['Suggested fix', ({ fix }) => fix, 'prose'],
];
const KEPT_FILES = "The copy's old files are kept until the acknowledgement or an erasure. Test the node's memory and disk, then run";
const damage_columns = [
	['Node', ({ label }) => label],
	['Found', ({ found_at }) => found_at?.replace(/\.\d+/, '') ?? '–'],
	['Damage', ({ summary }) => summary, 'prose'],
	['State', ({ repaired }) => html`<${Toned} tone=${repaired ? 'warn' : 'bad'}>${repaired ? 'repaired' : 'not repaired'}<//>`],
	['Detail', ({ detail }) => detail, 'prose'],
	[
		'Suggested fix',
		({ cause, label }) =>
			html`${cause === 'mismatch' ? KEPT_FILES : 'Check the disk, then run'} <code>domctl node acknowledge ${label}</code>`,
		'prose',
	],
];
const columns = (map, most) => [
	['Place', (node) => node.place],
	['State', (node) => html`<${State} node=${node} />`, 'prose'],
	['Service', (node) => node.service],
	['Meta', (node) => node.meta],
	['Replicas, leaders', (node) => html`<${Load} node=${node} most=${most} />`],
	[
		'Map epoch',
		({ told }) => html`<span class=${told?.map_epoch === map.epoch ? '' : 'warn'}>${told?.map_epoch || '–'}</span>`,
		'number',
	],
	['Certificate', ({ told }) => html`<${Days} days=${told?.certificate_days_left} />`, 'number'],
	['Disk free', ({ told }) => (told?.disk_free_bytes == null ? '–' : size(told.disk_free_bytes)), 'number'],
	['Version', ({ told }) => told?.version ?? '–'],
	['Address', (node) => html`<code>${node.address}</code>`],
];

export function Nodes() {
	const { map, status } = useLive();
	const nodes = regions_of(live).flatMap((region) => region.nodes);
	const most = Math.max(1, ...nodes.map((node) => node.replicas));
	const conditions = (status?.nodes ?? []).flatMap(({ label, conditions }) =>
		conditions.map((condition) => ({ ...condition, label, id: `${label} ${condition.name}` })),
	);
	const damage = (status?.nodes ?? []).flatMap(({ label, damage }) =>
		unacknowledged(damage).map((record) => ({ ...record, label, id: `${label} ${record.id}` })),
	);
	return html`${conditions.length > 0 && html`<${Table} caption="Conditions" rows=${conditions} columns=${condition_columns} />`}
		${damage.length > 0 && html`<${Table} caption="Disk damage" rows=${damage} columns=${damage_columns} />`}
		<${Table} caption="Nodes" rows=${nodes} columns=${columns(map, most)} /><${Command} line="domctl node list" />`;
}
