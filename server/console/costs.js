// server/console/costs.js: what operations are expected to take under each policy, from every region: the node's own
// `explain`, asked about a key that would be bound to it.
import { useEffect, useState } from 'preact/hooks';
import { ask, silent } from './live.js';

const AGAIN_MS = 10000,
	POLICIES_MAX = 12;

// The regions of an explanation; `led` says whether the key's shard has a leader.
export function costs_in(explained) {
	const led = explained.replicas.some((replica) => replica.leads);
	return explained.regions.map((one) => ({ ...one, led }));
}

async function costs_of(policy, map) {
	const binding = map.bindings.find((one) => one.policy === policy.name && one.match === 'prefix');
	if (!binding) return null;
	const [explained] = await ask(`v1/explain?${new URLSearchParams({ key: `${binding.text}~`, op: 'put' })}`);
	return explained.policy === policy.name
		? { name: policy.name, regions: new Map(costs_in(explained).map((one) => [one.region, one])) }
		: null;
}

// [{ name, regions: region -> { write_ms, write_floor_ms, read_ms, read_floor_ms } }], of the policies that have a prefix.
export function useCosts(map, only) {
	const [costs, set_costs] = useState([]);
	useEffect(() => {
		let stopped = false,
			timer = 0;
		const look = async () => {
			const policies = map.policies.filter((policy) => only === undefined || policy.name === only).slice(0, POLICIES_MAX);
			const found = silent() ? [] : await Promise.allSettled(policies.map((policy) => costs_of(policy, map)));
			if (stopped) return;
			if (found.length > 0) set_costs(found.map((one) => one.value).filter(Boolean));
			timer = setTimeout(look, found.length > 0 ? AGAIN_MS : 1000);
		};
		set_costs([]);
		look();
		return () => {
			stopped = true;
			clearTimeout(timer);
		};
	}, [map.epoch, only]);
	return costs;
}

// Why a region has no figure for 'write' or 'read'; null if it has one. Nothing measures the distance to a lost region.
export function without_cost(cost, op, lost) {
	if (!cost) return '–';
	if (!cost[`may_${op}`]) return 'refused';
	if (!cost.led) return 'unavailable';
	return lost || cost[`${op}_ms`] == null ? 'unknown' : null;
}
