// The Backup page's timeline: the periods to which each policy can be restored, from each target.
import { html } from 'htm/preact';
import { duration } from './cluster.js';
import { Table, time, Toned, utc } from './parts.js';

/**
 * The fields of docs/schema/BackupPeriods.json that the page uses.
 * @typedef {{ policy: string, target: string, cluster: string, from: string, to: string }} Period
 * @typedef {{ name: string, place: string, read_only: boolean, every_s: ?number, full_every_s: ?number, keep_s: ?number,
 *   erase_within_s: ?number,
 *   listed_at: ?string, periods: ?Period[], unusable_backups: ?number, error: ?string }} Target
 * @typedef {{ policy: string, target: ?string, stalled: boolean }} Stream
 * @typedef {{ policy: string, target: Target, periods: Period[], stalled: boolean }} Line
 */

/**
 * One line for each policy that the target has, or is meant to have.
 * @param {Target} target
 * @param {Stream[]} streams
 * @returns {Line[]}
 */
function lines_of(target, streams) {
	const own = streams.filter((stream) => stream.target === target.name);
	const policies = new Set([...own, ...(target.periods ?? [])].map(({ policy }) => policy));
	return [...policies].map((policy) => ({
		policy,
		target,
		periods: (target.periods ?? []).filter((period) => period.policy === policy),
		stalled: own.some((stream) => stream.policy === policy && stream.stalled),
	}));
}

/** @param {Line} line */
function reach({ target, periods, stalled }) {
	if (target.periods === null) return html`<span class="faint">${target.error ? 'unknown' : 'listing'}</span>`;
	if (periods.length === 0) return html`<${Toned} tone="bad">nothing<//>`;
	const latest = periods.map(({ to }) => to).reduce((a, b) => (a > b ? a : b));
	return html`<span class=${stalled ? 'refused' : ''}>until ${time(latest)}</span>`;
}

/** @param {{ line: Line, begin: number, end: number }} properties Times are in milliseconds since 1970. */
function Bar({ line, begin, end }) {
	const percent = (/** @type {number} */ span) => `${(100 * span) / Math.max(1, end - begin)}%`;
	const piece = (/** @type {string} */ kind, /** @type {number} */ from, /** @type {number} */ to, /** @type {string} */ title) =>
		html`<i class=${kind} title=${title} style=${{ left: percent(from - begin), width: percent(to - from) }}></i>`;
	const listed = line.target.listed_at ? Date.parse(line.target.listed_at) : begin;
	return html`<span class="periods" aria-hidden="true">
		${listed < end && piece('unlisted', Math.max(begin, listed), end, 'after the last listing')}
		${line.periods.map(({ from, to }) => piece('period', Date.parse(from), Date.parse(to), `${utc(from)} to ${utc(to)}`))}
	</span>`;
}

/** @type {import('./autopilot.js').Columns<Period>} */
const period_columns = [
	['Policy', (period) => period.policy],
	['Target', (period) => period.target],
	['Cluster ID', (period) => period.cluster],
	['Restorable from', (period) => time(period.from)],
	['To', (period) => time(period.to)],
	['Length', (period) => duration((Date.parse(period.to) - Date.parse(period.from)) / 1000), 'number'],
];
/** @type {import('./autopilot.js').Columns<Target>} */
const target_columns = [
	['Target', (target) => target.name],
	['Place', (target) => target.place],
	['Listed', (target) => time(target.listed_at, 'not yet')],
];

/** @param {{ targets: Target[], streams: Stream[] }} properties */
export function Periods({ targets, streams }) {
	const lines = targets.flatMap((target) => lines_of(target, streams)).sort((a, b) => a.policy.localeCompare(b.policy));
	const periods = lines.flatMap((line) => line.periods);
	// The axis ends at the latest listing, because nothing is known about later times.
	const times = [...periods.flatMap(({ from, to }) => [from, to]), ...targets.flatMap(({ listed_at }) => listed_at ?? [])];
	const begin = Math.min(...times.map(Date.parse));
	const end = Math.max(...times.map(Date.parse));
	return html`<section class="timeline">
		<h2>Restorable periods${' '}<span class="faint"><i class="swatch period"></i>restorable <i class="swatch"></i>not restorable${' '}
			<i class="swatch unlisted"></i>not listed yet</span></h2>
		${lines.map(
			(line) => html`<div key=${`${line.policy} ${line.target.name}`} data-policy=${line.policy}>
				<span><b>${line.policy}</b>${' '}<span class="faint">in target ${line.target.name}</span></span>
				<${Bar} line=${line} begin=${begin} end=${end} />${reach(line)}</div>`,
		)}
		${times.length > 0 && html`<div class="faint"><span></span><span class="axis"><span>${utc(begin)}</span><span>${utc(end)}</span></span></div>`}
		${targets
			.filter(({ error }) => error)
			.map(({ name, error }) => html`<p class="prose"><${Toned} tone="bad">Cannot list target ${name}: ${error}<//></p>`)}
		<details class="tables"><summary>Show the timeline as tables</summary>
			<${Table} caption="Periods" rows=${periods} columns=${period_columns} empty="None." />
			<${Table} caption="Targets" rows=${targets} columns=${target_columns} />
		</details>
	</section>`;
}
