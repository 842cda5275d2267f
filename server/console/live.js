// server/console/live.js: what the node tells of the cluster, kept up by its stream of events (docs/guides/http.md), and how old
// that is. The stream breaks when the node restarts, a tunnel closes, a laptop sleeps: it is opened again for ever, and what
// was heard last stays on the screen with its age. Pages read `live` and are drawn anew whenever it changes.
import { useEffect, useReducer, useState } from 'preact/hooks';

const SILENT_MS = 3500; // an event comes every second
const AGAIN_MS = 1500; // between two attempts
const POLL_MS = 2000;
const KEPT = 180; // rounds of history, about a second each

export const live = {
	status: null,
	map: null,
	rtt: [],
	operations: [],
	cluster: null,
	heard_ms: 0, // performance.now() of the last event; 0: none yet
	refused: null, // why the node does not talk to us, in its words
	history: { rtt: new Map() },
};
const listeners = new Set();
export function changed() {
	listeners.forEach((listener) => listener());
}
export function useLive() {
	const [, draw] = useReducer((count) => count + 1, 0);
	useEffect(() => {
		listeners.add(draw);
		return () => listeners.delete(draw);
	}, []);
	return live;
}
export const age_ms = () => (live.heard_ms === 0 ? Infinity : performance.now() - live.heard_ms);
export const silent = () => age_ms() > SILENT_MS;

// An answer of the API: its items, or an error with the node's own words.
export async function ask(path, options) {
	const answer = await fetch(path, { ...options, headers: { Accept: 'application/json' } });
	const body = await answer.json().catch(() => null);
	if (!answer.ok || !body?.items)
		throw Object.assign(new Error(body?.what ?? `HTTP status ${answer.status}`), {
			why: body?.why ?? '',
			cure: body?.do ?? '',
			code: body?.code ?? '',
		});
	return body.items;
}

// The items of an API path, refreshed while the calling page is visible; null until the first response.
export function usePolled(path) {
	const [items, set_items] = useState(null);
	useEffect(() => {
		let stopped = false,
			timer = 0;
		const look = async () => {
			const found = document.hidden || silent() ? null : await ask(path).catch(() => null);
			if (stopped) return;
			if (found) set_items(found);
			timer = setTimeout(look, POLL_MS);
		};
		look();
		return () => {
			stopped = true;
			clearTimeout(timer);
		};
	}, [path]);
	return items;
}

export const pair = (a, b) => (a < b ? `${a} ${b}` : `${b} ${a}`);
function keep(list, item) {
	list.push(item);
	if (list.length > KEPT) list.shift();
}
const takes = {
	status: (items) => {
		live.status = items[0];
	},
	map: (items) => {
		live.map = items[0];
	},
	operations: (items) => {
		live.operations = items;
	},
	rtt: (items) => {
		live.rtt = items;
		for (const { from, to, rtt_ms } of items) {
			const key = pair(from, to);
			if (!live.history.rtt.has(key)) live.history.rtt.set(key, []);
			keep(live.history.rtt.get(key), rtt_ms);
		}
	},
	rates: () => {}, // Sent every second, so it serves as the stream's heartbeat.
};

let source = null,
	opened_ms = 0;
function open() {
	source?.close();
	opened_ms = performance.now();
	source = new EventSource('v1/watch');
	for (const [name, take] of Object.entries(takes)) {
		source.addEventListener(name, (event) => {
			const { cluster, items } = JSON.parse(event.data);
			live.cluster = cluster;
			live.heard_ms = performance.now();
			live.refused = null;
			take(items);
			changed();
		});
	}
	source.onerror = async () => {
		if (source.readyState !== EventSource.CLOSED) return;
		// A browser does not say why a stream was refused; another page of the node does.
		live.refused = await ask('v1/operations').then(
			() => null,
			(error) => (error instanceof TypeError ? null : error),
		);
		changed();
	};
}
export function listen() {
	open();
	setInterval(() => {
		const since_ms = performance.now() - opened_ms;
		if (silent() && since_ms > (source.readyState === EventSource.CLOSED ? AGAIN_MS : SILENT_MS)) open();
		if (silent()) changed(); // its age is on the screen
	}, 500);
}
