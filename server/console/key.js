// server/console/key.js: what would happen to an operation on one key, by which rule, and what it costs from every region.
//
// The key leaves this page only to the node, and is in no address and no history.
import { html } from 'htm/preact';
import { useEffect, useState } from 'preact/hooks';
import { ms, regions_of } from './cluster.js';
import { costs_in, without_cost } from './costs.js';
import { ask, useLive } from './live.js';
import { Bad, Command, Good, Table } from './parts.js';
import { Timetable } from './timetable.js';

const TYPING_MS = 250; // of silence before the node is asked

// For a shell.
export const quoted = (text) => (/^[\w./:@%+=,-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

function useExplained(key, op, from) {
	const [answer, set_answer] = useState({});
	useEffect(() => {
		if (key === '') {
			set_answer({});
			return undefined;
		}
		let late = false;
		const take = (taken) => late || set_answer(taken);
		const look = () =>
			ask(`v1/explain?${new URLSearchParams({ key, op, from })}`).then(
				([explained]) => take({ explained }),
				(error) => take({ error }),
			);
		const timer = setTimeout(look, TYPING_MS);
		return () => {
			late = true;
			clearTimeout(timer);
		};
	}, [key, op, from]);
	return answer;
}

function Verdict({ explained, op }) {
	const { allowed, rule, policy, binding, reason, fix, subject } = explained;
	if (policy === null && allowed && op === 'put' && subject?.default === null)
		return html`<p class="lead" role="status">Allowed once the subject has a home, or if the write names one.</p>`;
	if (policy === null && allowed) return html`<p class="lead" role="status"><${Good} /> Allowed by every possible home.</p>`;
	if (policy === null) return html`<p class="lead" role="status"><${Bad} /> ${reason}. <span class="faint">${fix}</span></p>`;
	return html`<p class="lead" role="status">
		${allowed ? html`<${Good} /> Allowed by ` : html`<${Bad} /> Refused by `}<b>${rule}</b>${' of policy '}
		<a href=${`#/world/${encodeURIComponent(policy)}`}>${policy}</a>, selected by the ${binding}.
		${!allowed && html`${' '}The request never leaves the client.${' '}<span class="faint">To allow it: ${fix}.</span>`}</p>`;
}

// What it takes beside what physics asks for.
function Cost({ cost, op, most }) {
	const why = without_cost(cost, op, cost.lost);
	if (why) return html`<span class="refused">${why}</span>`;
	const [value, floor] = [cost[`${op}_ms`], cost[`${op}_floor_ms`]];
	const part = (time) => `${(100 * (time ?? 0)) / most}%`;
	return html`<span class="cost"><span class="bar"><i style=${{ width: part(value) }}></i><u style=${{ left: part(floor) }}></u></span>
		<b>${ms(value)}</b><span class="faint">${ms(floor)}</span></span>`;
}
const cost_columns = (most) => [
	['Region', (one) => one.region],
	['Write', (one) => html`<${Cost} cost=${one} op="write" most=${most} />`],
	['Strong read', (one) => html`<${Cost} cost=${one} op="read" most=${most} />`],
];

function described(replica) {
	return replica.label + (replica.leads ? ' (leader)' : replica.role === 'witness' ? ' (witness, no data)' : '');
}

function Subject({ subject }) {
	const home = subject.home === null || subject.home_assumed ? 'has no known home' : `has its home in ${subject.home}`;
	const homes = subject.among.map((name) => (name === subject.default ? `${name} (default)` : name));
	return html`<p>Subject <b>${subject.name}</b> ${home}. <span class="faint">Possible homes: ${homes.join(', ')}.</span></p>`;
}

function Explained({ explained, op, regions }) {
	const lost = (name) => regions.some((region) => region.name === name && region.lost);
	const rows = costs_in(explained).map((one) => ({ ...one, id: one.region, lost: lost(one.region) }));
	const leaderless = explained.policy !== null && !explained.replicas.some((replica) => replica.leads);
	const most = Math.max(1, ...rows.flatMap((one) => [one.write_ms, one.read_ms, one.write_floor_ms, one.read_floor_ms]));
	return html`<${Verdict} explained=${explained} op=${op} />
		${leaderless && html`<p class="lead refused"><${Bad} /> Shard ${explained.shard} has no leader that this node knows of. Without one, this key is unavailable.</p>`}
		${explained.subject && html`<${Subject} subject=${explained.subject} />`}
		${
			explained.policy !== null &&
			html`<${Timetable} explained=${explained} regions=${regions} />
			<${Table} caption="Expected latency from each region in ms; in grey, the minimum for any protocol"
				rows=${rows} columns=${cost_columns(most)} />
			<dl><div><dt>Shard</dt><dd>${explained.shard} on ${explained.replicas.map(described).join(', ')}</dd></div>
				<div><dt>Rules</dt><dd>${explained.rules}</dd></div></dl>`
		}`;
}

export function Either({ name, options, chosen, choose }) {
	return html`<div role="radiogroup" aria-label=${name} class="either">${options.map(
		([
			value,
			text,
		]) => html`<label><input type="radio" name=${name} checked=${value === chosen} onChange=${() => choose(value)} />
			<span>${text}</span></label>`,
	)}</div>`;
}

export function Key() {
	const regions = regions_of(useLive());
	const [key, set_key] = useState('');
	const [op, set_op] = useState('put');
	const [from, set_from] = useState(regions[0]?.name ?? '');
	const { explained, error } = useExplained(key, op, from);
	return html`
		<form onSubmit=${(event) => event.preventDefault()}>
			<label class="wide">Key${' '}<input type="text" value=${key} onInput=${(event) => set_key(event.target.value)}
				placeholder="pat/eu/4711" autocomplete="off" spellcheck=${false} autofocus /></label>
			<${Either} name="Operation" options=${[
				['put', 'write'],
				['get', 'read'],
			]} chosen=${op} choose=${set_op} />
			<label>from${' '}<select value=${from} onChange=${(event) => set_from(event.target.value)}>
				${regions.map(({ name }) => html`<option key=${name}>${name}</option>`)}</select></label>
		</form>
		${
			!explained &&
			!error &&
			html`<p class="lead faint">Enter a key to see its policy, the path of a request and the latency from each region.${' '}
			The key need not exist. Nothing is read or written.</p>`
		}
		${error && html`<p class="notice" role="alert">${error.message}. ${error.why} ${error.cure}</p>`}
		${explained && html`<${Explained} explained=${explained} op=${op} regions=${regions} />`}
		<${Command} line=${`domctl key explain ${quoted(key || 'KEY')} --op ${op} --from ${from}`} />`;
}
