// server/console/latency.js: how far the regions are apart, what that makes of an operation under each policy, and what
// operations took at each node recently. Every figure stands beside its floor.
import { html } from 'htm/preact';
import { links_of, ms, plural, regions_of } from './cluster.js';
import { useCosts, without_cost } from './costs.js';
import { live, pair, useLive, usePolled } from './live.js';
import { Command, useSize } from './parts.js';

const SPARK = 60; // rounds, each about a second
const BARS_MAX = 12;
const PLOTTED_MS = 180000;

// How one figure moved, as high as its own range.
function Spark({ values }) {
	const last = values.slice(-SPARK);
	const known = last.filter((value) => value != null);
	const low = Math.min(...known);
	const high = Math.max(...known, low * 1.05 + 0.1);
	const point = (value, index) => {
		if (value == null) return '';
		const y = 15 - ((value - low) / (high - low)) * 13;
		return `${last[index - 1] == null ? 'M' : 'L'}${SPARK - last.length + index} ${y.toFixed(1)}`;
	};
	return html`<svg class="spark" viewBox="0 0 60 16" preserveAspectRatio="none" aria-hidden="true">
		<path d=${last.map(point).join('')} /></svg>`;
}

// As the distance table of an atlas: above the diagonal what is measured, below it how far that is above light in fibre.
function Matrix({ regions, rtt, links }) {
	const inside = new Map(rtt.filter((one) => one.from === one.to).map((one) => [one.from, one.rtt_ms]));
	const between = new Map(links.map((link) => [pair(link.from, link.to), link]));
	const cell = (row, column) => {
		const key = pair(regions[row].name, regions[column].name);
		const link = between.get(key);
		if (row === column) return html`<td class="inside">${ms(inside.get(regions[row].name))}</td>`;
		if (!link || link.cut) return html`<td class="cut">${row < column ? 'cut' : '–'}</td>`;
		if (row > column) return html`<td class=${link.grade}>${link.ratio == null ? '–' : `${link.ratio.toFixed(2)} ×`}</td>`;
		return html`<td class=${`measured ${link.grade}`}><b>${ms(link.rtt_ms)}</b><${Spark} values=${live.history.rtt.get(key) ?? []} /></td>`;
	};
	return html`<div class="scroll" tabindex="0" role="region" aria-label="Round trips"><table class="matrix">
		<caption>Round trips${' '}<span class="faint">ms; below the diagonal: ratio to light in fibre</span></caption>
		<thead><tr><td></td>${regions.map(({ name }) => html`<th scope="col">${name}</th>`)}</tr></thead>
		<tbody>${regions.map(
			({ name }, row) =>
				html`<tr key=${name}><th scope="row">${name}</th>${regions.map((_, column) => cell(row, column))}</tr>`,
		)}</tbody>
	</table></div>`;
}

// Each link as a line as long as its round trip: what light in fibre takes, and what the way there adds.
function Links({ links }) {
	const listed = links.filter((link) => !link.cut && link.ratio != null).sort((a, b) => b.ratio - a.ratio);
	const longest = Math.max(1, ...listed.flatMap((link) => [link.rtt_ms, link.floor_ms]));
	const part = (time) => ({ width: `${(100 * time) / longest}%` });
	return html`<section class="links"><h2>Fibre minimum + network overhead${' '}<span class="faint">highest ratio first</span></h2>
		${listed.slice(0, BARS_MAX).map((link) => {
			const rest = Math.max(0, link.rtt_ms - link.floor_ms);
			return html`<div key=${`${link.from} ${link.to}`} class=${link.grade}><span>${link.from} – ${link.to}</span>
				<span class="way"><i style=${part(link.floor_ms)}></i><u style=${part(rest)}></u></span>
				<span class="number">${ms(link.floor_ms)} + ${ms(rest)}</span></div>`;
		})}
	</section>`;
}

function Beside({ cost, op, lost }) {
	const why = without_cost(cost, op, lost);
	if (why) return html`<span class="refused">${why}</span>`;
	return html`<b>${ms(cost[`${op}_ms`])}</b>${' '}<span class="faint">${ms(cost[`${op}_floor_ms`])}</span>`;
}
function Costs({ costs, regions }) {
	const cells = (cost, lost) => ['write', 'read'].map((op) => html`<td><${Beside} cost=${cost} op=${op} lost=${lost} /></td>`);
	return html`<div class="scroll" tabindex="0" role="region" aria-label="Expected times"><table class="paired">
		<caption>Expected latency${' '}<span class="faint">ms; in grey, the floor: the minimum for any protocol at these distances</span></caption>
		<thead>
			<tr><td></td>${regions.map(({ name }) => html`<th scope="colgroup" colspan="2">from ${name}</th>`)}</tr>
			<tr><th scope="col">Policy</th>${regions.map(() => html`<th scope="col">write</th><th scope="col">strong read</th>`)}</tr>
		</thead>
		<tbody>${costs.map(
			(cost) =>
				html`<tr key=${cost.name}><th scope="row">${cost.name}</th>${regions.map(({ name, lost }) => cells(cost.regions.get(name), lost))}</tr>`,
		)}</tbody>
	</table></div>`;
}

// One kind of operation at one node. Each five-second window is a dot at p50 with a line up to p99.
function Plot({ op, windows, floor }) {
	const [ref, { width }] = useSize();
	const height = 132;
	const points = windows.map((one) => ({ ...one, age: one.age_ms / PLOTTED_MS }));
	const last = points.at(-1);
	const total = points.reduce((sum, { count }) => sum + count, 0);
	const high = Math.max(1, floor ?? 0, ...points.map((point) => point.p99_ms));
	const x = (age) => (40 + (1 - age) * Math.max(0, width - 46)).toFixed(1);
	const y = (value) => (height - 20 - (value / high) * (height - 40)).toFixed(1);
	return html`<figure ref=${ref}>
		<figcaption><b>${op}</b>${' '}${plural(total, 'request')}; latest p50 <b>${ms(last.p50_ms)}</b>, p99 <b>${ms(last.p99_ms)}</b> ms</figcaption>
		<svg width=${width} height=${height} aria-hidden="true">
			<path class="tick" d=${`M${x(1)} ${y(0)}H${x(0)}M${x(1)} ${y(high)}H${x(0)}`} />
			<text x="34" y=${+y(0) + 4} text-anchor="end">0</text><text x="34" y=${+y(high) + 4} text-anchor="end">${ms(high)}</text>
			<text x="40" y=${height - 4}>3 min ago</text><text x=${x(0)} y=${height - 4} text-anchor="end">now</text>
			${
				floor != null &&
				html`<path class="floor" d=${`M${x(1)} ${y(floor)}H${x(0)}`} />
					<text class="floor-name" x="44" y=${+y(floor) + (floor < high / 4 ? -5 : 13)}>floor ${ms(floor)}</text>`
			}
			${points.map(
				({ age, p50_ms, p99_ms }) => html`<path class="spread" d=${`M${x(age)} ${y(p50_ms)}V${y(p99_ms)}`} />
					<circle class="half" cx=${x(age)} cy=${y(p50_ms)} r="2" />`,
			)}
		</svg></figure>`;
}
function Operations({ item, map, costs }) {
	const everything = map.bindings.find((binding) => binding.text === '' && binding.match === 'prefix')?.policy;
	const region = map.nodes.find((node) => node.id === item.node)?.region;
	const cost = costs.find(({ name }) => name === everything)?.regions.get(region);
	const floors = { put: cost?.write_floor_ms, get: cost?.read_floor_ms };
	return html`<section><h2>Requests at ${item.label}${' '}
			<span class="faint">dots p50, lines to p99${cost ? `; floors of policy ${everything}` : ''}</span></h2>
		<div class="plots">${item.ops.map(({ op, windows }) => html`<${Plot} key=${op} op=${op} windows=${windows} floor=${floors[op]} />`)}</div></section>`;
}
function Traffic({ map, costs }) {
	const nodes = usePolled('v1/latency');
	if (!nodes) return html`<p class="faint">Loading request latency.</p>`;
	const active = nodes.filter(({ ops }) => ops?.length > 0);
	const unknown = nodes.filter(({ ops }) => ops === null).map(({ label }) => label);
	return html`${active.map((item) => html`<${Operations} key=${item.node} item=${item} map=${map} costs=${costs} />`)}
		${active.length === 0 && html`<p class="faint">No requests were reported in the last three minutes.</p>`}
		${unknown.length > 0 && html`<p class="warn">No latency data from ${unknown.join(', ')}.</p>`}`;
}

export function Latency() {
	const { map, rtt } = useLive();
	const regions = regions_of(live);
	const links = links_of(live, regions);
	const costs = useCosts(map);
	return html`
		<div class="beside"><${Matrix} regions=${regions} rtt=${rtt} links=${links} /><${Links} links=${links} /></div>
		<${Costs} costs=${costs} regions=${regions} />
		<${Traffic} map=${map} costs=${costs} />
		<${Command} line="domctl region rtt" />`;
}
