// server/console/cluster.js: what the pages say about the cluster, from what the node tells (docs/schema): each region with
// its nodes, each pair of regions with the link between them, each policy with where its copies are. Pure.
import { may_store } from './places.js';

export const plural = (count, noun) =>
	`${count.toLocaleString('en')} ${noun}${count === 1 ? '' : noun.endsWith('s') ? 'es' : 's'}`;
export const ms = (value) =>
	value == null ? '–' : value < 0.05 ? '0' : value < 10 ? value.toFixed(1) : Math.round(value).toString();

// Regions in the order of the map; `alive` and `answers` are what the node that we ask hears.
export function regions_of({ map, status }) {
	if (!map) return [];
	return map.regions.map((region) => {
		const seen = status?.regions.find((one) => one.region === region.name);
		const nodes = map.nodes
			.filter((node) => node.region === region.name)
			.map((node) => {
				const told = status?.nodes.find((one) => one.node === node.id);
				const locked = (told ?? node).conditions.some(({ name }) => name === 'key_locked');
				return { ...node, alive: told ? told.alive : node.alive, locked, told };
			});
		const alive = nodes.filter((node) => node.alive).length;
		return {
			...region,
			nodes,
			alive,
			locked: nodes.filter((node) => node.locked).length,
			lost: nodes.length > 0 && alive === 0,
			shards: seen?.shards ?? 0,
			leaders: seen?.leaders ?? 0,
			under_copied: seen?.under_copied ?? 0,
		};
	});
}

// How far a round trip is above what light in fibre takes: four classes, for colour beside the figure.
export const grade = (ratio) =>
	ratio == null ? 'unknown' : ratio < 1.5 ? 'near' : ratio < 2 ? 'fair' : ratio < 3 ? 'far' : 'worst';
export const grades = [
	['near', 'under 1.5 ×'],
	['fair', 'to 2 ×'],
	['far', 'to 3 ×'],
	['worst', 'above'],
];

// Every pair of regions once. Cut: they have nodes, and those do not hear each other.
export function links_of({ rtt }, regions) {
	const at = new Map(regions.map((region) => [region.name, region]));
	return rtt
		.filter((link) => link.from !== link.to && at.has(link.from) && at.has(link.to))
		.map((link) => {
			const [a, b] = [at.get(link.from), at.get(link.to)];
			const cut =
				a.lost || b.lost || link.connected === false || (link.rtt_ms == null && a.nodes.length > 0 && b.nodes.length > 0);
			return { ...link, a, b, cut, grade: grade(link.ratio) };
		});
}

// Where each policy's copies are: by region how many, how many of them lead, witnesses, and whether bytes may rest there at
// all. Counted once for each map that the node sends, however often it is drawn.
const counted = new WeakMap();
function count(map) {
	const region_of = new Map(map.nodes.map((node) => [node.id, node.region]));
	const nowhere = (policy) =>
		map.regions.map((region) => [
			region.name,
			{ copies: 0, leads: 0, witnesses: 0, locked: 0, allowed: may_store(policy, region) },
		]);
	const policies = new Map(map.policies.map((policy) => [policy.name, new Map(nowhere(policy))]));
	for (const shard of map.shards) {
		for (const replica of shard.replicas) {
			const here = policies.get(shard.policy)?.get(region_of.get(replica.node));
			if (!here) continue;
			here[replica.role === 'witness' ? 'witnesses' : 'copies']++;
			here.leads += replica.node === shard.leader_node ? 1 : 0;
			here.locked += replica.health === 'locked' ? 1 : 0;
		}
	}
	return policies;
}
export function presence(map, policy) {
	if (!counted.has(map)) counted.set(map, count(map));
	return counted.get(map).get(policy.name);
}
// Copies of all policies where they may not be, and bytes that crossed a border they may not cross. Nothing else matters while
// this is not 0.
export function strays_of({ map, status }) {
	const copies = map.policies.flatMap((policy) =>
		[...presence(map, policy).values()].map((here) => (here.allowed ? 0 : here.copies)),
	);
	return copies.reduce((sum, one) => sum + one, status?.residency.violation_total ?? 0);
}

const problems = {
	placement: 'placement',
	replication_send: 'replication, outbound',
	replication_receive: 'replication, inbound',
	storage: 'storage',
	transit: 'transit',
	reader: 'readers',
	writer: 'writers',
	policy: 'policy',
	certificate: 'certificates',
};
export const layer_name = (layer) => problems[layer] ?? layer;

export function selectors(list, never = []) {
	const text = list.map((one) => (one === '*' ? 'anywhere' : one)).join(', ') || '–';
	return never.length > 0 ? `${text}, never ${never.join(', ')}` : text;
}
const UNITS = [
	[86400, 'd'],
	[3600, 'h'],
	[60, 'min'],
];
export function duration(seconds) {
	for (const [length, unit] of UNITS) if (seconds >= length) return `${Math.floor(seconds / length)} ${unit}`;
	return `${Math.round(seconds)} s`;
}
// A setting, in the largest unit that does not round it.
export function exactly(seconds) {
	const [length, unit] = UNITS.find(([length]) => seconds >= length && seconds % length === 0) ?? [1, 's'];
	return `${seconds / length} ${unit}`;
}
/**
 * A policy's `retain`, whose years include their leap days.
 * @param {number} seconds
 */
export function retention(seconds) {
	const years = Math.floor(seconds / (365 * 86400));
	return years > 0 && Math.ceil(years * 365.25) * 86400 === seconds ? `${years} y` : exactly(seconds);
}
export const ago = (time) => `${duration(Math.max(0, (Date.now() - Date.parse(time)) / 1000))} ago`;
export function size(bytes) {
	const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
	const unit = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
	const value = bytes / 1024 ** unit;
	return `${value.toFixed(unit > 2 && value < 10 ? 1 : 0)} ${units[unit]}`;
}
