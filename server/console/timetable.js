// server/console/timetable.js: an operation on a key as a graphic timetable: regions below each other, time to the right, a line
// for every message as it crosses from one to the other, as trains are drawn between stations. When it is answered, and the
// floor, are the node's own figures (`explain`); the slopes are half the round trips between regions.
import { html } from 'htm/preact';
import { ms } from './cluster.js';
import { live } from './live.js';
import { useSize } from './parts.js';

const RIGHT = 70; // pixels
const TOP = 34;
const GAP = 64; // between two regions

// One way from region to region, in ms; inside one nothing is drawn as a way.
function ways() {
	const found = new Map();
	for (const { from, to, rtt_ms } of live.rtt) {
		found.set(`${from} ${to}`, rtt_ms / 2);
		found.set(`${to} ${from}`, rtt_ms / 2);
	}
	return (a, b) => (a === b ? 0 : (found.get(`${a} ${b}`) ?? 0));
}

// { from, to, at, until, counts }: counts: the answer waits for it. `copies`: regions with data, the nearest first.
function messages({ op, expected_ms: end }, origin, leader, copies, way) {
	const list = [];
	const send = (from, to, at, counts = true) => {
		const until = at + way(from, to);
		if (from !== to) list.push({ from, to, at, until, counts });
		return until;
	};
	const nearest = copies[0];
	const arrived = send(origin, nearest, 0);
	if (op === 'get') {
		const asks = end > 2 * way(origin, nearest) + way(nearest, leader); // else the copy answers alone
		send(nearest, origin, asks ? send(leader, nearest, send(nearest, leader, arrived)) : arrived);
		return list;
	}
	// The leader sends the write to every copy; each tells the nearest one, which answers, that it has it.
	const ordered = send(nearest, leader, arrived);
	send(leader, nearest, ordered);
	for (const region of copies.filter((one) => one !== leader && one !== nearest)) {
		const there = ordered + way(leader, region);
		const counts = there + way(region, nearest) + way(nearest, origin) <= end + 1;
		send(leader, region, ordered, counts);
		send(region, nearest, there, counts);
	}
	send(nearest, origin, end - way(nearest, origin));
	return list;
}

function Axis({ last, width, height, x }) {
	const steps = [0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000];
	const step = steps.find((one) => last / one <= Math.max(3, width / 110)) ?? 5000;
	const ticks = [...Array(Math.floor(last / step) + 1).keys()].map((index) => index * step);
	return ticks.map(
		(at) => html`<path class="tick" d=${`M${x(at)} ${TOP - 8}V${height - 12}`} />
			<text class="time" x=${x(at)} y=${TOP - 14} text-anchor="middle">${`${+at.toFixed(1)}${at === 0 ? ' ms' : ''}`}</text>`,
	);
}
const Way = ({ message: { from, to, at, until, counts }, x, y }) =>
	html`<path class=${counts ? 'message' : 'message late'} d=${`M${x(at)} ${y(from)}L${x(until)} ${y(to)}`} />`;
const Stop = ({ message: { to, until, counts }, x, y }) =>
	html`<circle class=${counts ? 'stop' : 'stop late'} cx=${x(until)} cy=${y(to)} r="3.5" />`;
function Answer({ explained, x, y, inside }) {
	const { expected_ms: end, floor_ms: floor } = explained;
	return html`${floor != null && html`<path class="floor" d=${`M${x(floor)} ${TOP - 8}V${y + 20}`} />`}
		${inside && html`<path class="message" d=${`M${x(0)} ${y}H${x(end)}`} />`}
		<circle class="answer" cx=${x(end)} cy=${y} r="7" />
		<text class="strong" x=${x(end) + 12} y=${y - 9}>${`${ms(end)} ms`}
			<tspan class="floor-name" dx="8">${`floor ${ms(floor)}`}</tspan></text>`;
}

export function Timetable({ explained, regions }) {
	const [ref, { width }] = useSize();
	const left = width < 500 ? 112 : 150; // for the names of regions
	const way = ways();
	const region_of = (place) => regions.find((region) => `${place}/`.startsWith(`${region.place}/`))?.name;
	const origin = region_of(explained.from) ?? explained.from;
	const leader = region_of(explained.replicas.find((replica) => replica.leads)?.place);
	const holding = explained.replicas.filter((replica) => replica.role !== 'witness').map((replica) => region_of(replica.place));
	const copies = [...new Set(holding)].sort((a, b) => way(origin, a) - way(origin, b));
	const rows = [...new Set([origin, ...copies])];
	const answered = explained.allowed && leader !== undefined && explained.expected_ms != null;
	const list = answered ? messages(explained, origin, leader, copies, way) : [];
	const last = Math.max(1, (explained.expected_ms ?? 0) * 1.12, ...list.map(({ until }) => until));
	const height = TOP + GAP * rows.length;
	const x = (time) => left + (time / last) * Math.max(60, width - left - RIGHT);
	const y = (name) => TOP + 14 + rows.indexOf(name) * GAP;
	const duty = (name) =>
		[name === origin && 'client', name === leader ? 'leader' : copies.includes(name) && 'copy'].filter(Boolean).join(', ');
	const told = answered ? `answered after ${ms(explained.expected_ms)} ms` : explained.allowed ? 'no leader' : 'refused';
	return html`<div class="timetable" ref=${ref}>
		<svg width=${width} height=${height} role="img" aria-label=${`From ${origin}: ${told}`}>
			${answered && html`<${Axis} last=${last} width=${width} height=${height} x=${x} />`}
			${rows.map(
				(name) => html`<path class="track" d=${`M${left} ${y(name)}H${Math.max(left, width - 8)}`} />
					<text class="strong" x="0" y=${y(name) + 1}>${name}</text><text class="small" x="0" y=${y(name) + 16}>${duty(name)}</text>`,
			)}
			${list.map((message) => html`<${Way} message=${message} x=${x} y=${y} />`)}
			${list.filter(({ to, counts }) => to !== origin || !counts).map((message) => html`<${Stop} message=${message} x=${x} y=${y} />`)}
			<circle class="start" cx=${x(0)} cy=${y(origin)} r="6" />
			${answered && html`<${Answer} explained=${explained} x=${x} y=${y(origin)} inside=${list.length === 0} />`}
			${
				!explained.allowed &&
				html`<path class="barrier" d=${`M${left + 26} ${y(origin) - 16}V${y(origin) + 16}`} />
				<text class="strong refused" x=${left + 38} y=${y(origin) - 8}>refused here</text>`
			}
		</svg></div>`;
}
