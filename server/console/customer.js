// One customer, which is a subject: its home, copies, aliases, key names and holds. The node decides what the viewer may see.
// The name goes only to the node, and is in no page address and no history.
import { html } from 'htm/preact';
import { useState } from 'preact/hooks';
import { Answered, Problem, useAsked } from './asked.js';
import { retention } from './cluster.js';
import { AccessHistory } from './customer_access.js';
import { ErasureState } from './erasure.js';
import { Either, quoted } from './key.js';
import { useLive, usePolled } from './live.js';
import { Command, Table, time, Toned } from './parts.js';
import { Receipt } from './receipt.js';

/**
 * The fields of docs/schema/ that this page uses.
 * @typedef {{ name: string, name_b64: string, subject: string, among: string[], directory: string }} Binding
 * @typedef {{ home: ?string, state: string, destination: ?string, shard: ?string,
 *   erasure?: ?import('./erasure.js').Erasure }} Subject
 * @typedef {{ node: string, label: string, region: string, role: string, state: string, health: string }} Replica
 * @typedef {{ shards: { id: string, replicas: Replica[] }[], nodes: { id: string, place: string }[],
 *   policies: { name: string, store_in: string[], read_from: string[], retain_s: number }[] }} ClusterMap
 * @typedef {{ id: string, policy: string, target: string, place: string, kept: unknown }} Backups
 */
/**
 * @template Item
 * @typedef {import('./asked.js').Answer<Item>} Answer
 */

const KEYS_MAX = 50;

/** @param {string} base64 */
const bytes_of = (base64) => Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0));
/**
 * For a URL. A name need not be UTF-8.
 * @param {string} base64
 */
const escaped = (base64) => [...bytes_of(base64)].map((byte) => `%${byte.toString(16).padStart(2, '0')}`).join('');
const useMap = () => /** @type {ClusterMap} */ (/** @type {unknown} */ (useLive().map));

/** @param {{ subject: Subject }} properties */
function Home({ subject: { home, state, destination } }) {
	const policy = html`<a href=${`#/world/${encodeURIComponent(home ?? '')}`}>${home}</a>`;
	if (state === 'moving') return html`<${Toned} tone="warn">is moving<//> from policy ${policy} to ${destination}.`;
	if (state === 'erasing') return html`<${Toned} tone="warn">is being erased<//> in policy ${policy}.`;
	if (state === 'settled') return html`has its home in policy ${policy}. No move or erasure is running.`;
	return html`has its home in policy ${policy}. This place may not see whether a move or erasure is running.`;
}

/** @param {{ subject: Subject, binding: Binding }} properties */
function Copies({ subject, binding }) {
	const map = useMap();
	const policy = map.policies.find(({ name }) => name === subject.home);
	/** @type {import('./autopilot.js').Columns<Replica>} */
	const columns = [
		['Node', (one) => map.nodes.find(({ id }) => id === one.node)?.place ?? one.label, 'prose'],
		['Role', (one) => (one.role === 'witness' ? 'witness, no data' : one.state === 'leader' ? 'leader' : one.role)],
		['State', (one) => html`<${Toned} tone=${one.health === 'ok' ? 'good' : 'bad'}>${one.health}<//>`],
	];
	const rows = map.shards.find(({ id }) => id === subject.shard)?.replicas.map((one) => ({ ...one, id: one.node }));
	rows?.sort((a, b) => a.label.localeCompare(b.label));
	return html`<div class="columns">
		<${Table} caption="Copies" rows=${rows ?? []} columns=${columns} empty="The shard has changed. Look the customer up again." />
		<section aria-label="Home"><h2>Home</h2><dl>
			<div><dt>Stored in</dt><dd>${policy?.store_in.join(', ') ?? '–'}</dd></div>
			<div><dt>Read from</dt><dd>${policy?.read_from.join(', ') ?? '–'}</dd></div>
			${!!policy?.retain_s && html`<div><dt>Retains</dt><dd>each key for ${retention(policy.retain_s)}</dd></div>`}
			<div><dt>Shard</dt><dd>${subject.shard ?? '–'}</dd></div>
			<div><dt>Directory</dt><dd>policy ${binding.directory}, which holds a hash of the name</dd></div>
		</dl></section></div>`;
}

/**
 * Of every possible home, because this node may not see which of them the customer has had.
 * @param {{ binding: Binding }} properties
 */
function Backups({ binding }) {
	const targets = /** @type {?(import('./periods.js').Target & { policies: string[] })[]} */ (usePolled('v1/backup-periods'));
	const rows = (targets ?? []).flatMap(({ name, place, policies, periods, error }) =>
		binding.among.flatMap((policy) => {
			const times = periods?.flatMap((one) => (one.policy === policy ? [one.from, one.to] : [])).sort();
			const unknown = error ? html`<${Toned} tone="bad">cannot be listed<//>` : 'listing';
			const kept = times?.length ? html`${time(times[0])} to ${time(times.at(-1))}` : times ? 'nothing restorable' : unknown;
			return times?.length || policies.includes(policy) ? [{ id: `${name} ${policy}`, policy, target: name, place, kept }] : [];
		}),
	);
	/** @type {import('./autopilot.js').Columns<Backups>} */
	const columns = [
		['Target', (one) => one.target],
		['Place', (one) => one.place],
		['Possible home', (one) => one.policy],
		['Has data of', (one) => one.kept],
	];
	return html`<${Table} caption="Backups that may have the customer" rows=${rows} columns=${columns}
		empty=${targets ? 'No target has a possible home.' : 'Loading.'} />`;
}

/** @param {{ path: string }} properties */
function Aliases({ path }) {
	/** @param {{ alias: string }[]} items */
	const draw = (items) =>
		html`<${Table} caption="Aliases" rows=${items.map(({ alias }) => ({ name: alias }))} empty="The customer has no alias."
			columns=${[['Alias', (/** @type {{ name: string }} */ row) => html`<code>${row.name}</code>`, 'prose']]} />`;
	return html`<${Answered} title="Aliases" answer=${useAsked(`v1/subject-aliases/${path}`)} draw=${draw} />`;
}

/** @typedef {{ id: number, reason: string, author: string, preserve: boolean, placed: string, until: ?string }} Hold */
/** @typedef {{ kind: string, name: string, requested: string, retained_until: ?string }} DeferredErasure */

/** @param {{ path: string }} properties */
function Holds({ path }) {
	/** @type {import('./autopilot.js').Columns<Hold>} */
	const columns = [
		['Reason', (row) => row.reason, 'prose'],
		['Keeps', (row) => (row.preserve ? 'every key unchanged' : 'the customer from erasure')],
		['Placed by', (row) => row.author],
		['Placed', (row) => time(row.placed)],
		['Until', (row) => (row.until ? time(row.until) : 'its release')],
	];
	/** @type {import('./autopilot.js').Columns<DeferredErasure>} */
	const erasure_columns = [
		['Erases', (row) => html`${row.kind} <code>${row.name}</code>`, 'prose'],
		['Requested', (row) => time(row.requested)],
		['Retained until', (row) => (row.retained_until ? time(row.retained_until) : '–')],
	];
	/** @param {{ holds: Hold[], deferred_erasures: DeferredErasure[] }[]} items */
	const draw = ([{ holds, deferred_erasures }]) => html`<div>
		<${Table} caption="Legal holds" rows=${holds} columns=${columns} empty="The customer is under no hold." />
		${deferred_erasures.length > 0 && html`<${Table} caption="Deferred erasures" columns=${erasure_columns}
			rows=${deferred_erasures.map((one) => ({ ...one, id: one.kind + one.name }))} />`}</div>`;
	return html`<${Answered} title="Legal holds" answer=${useAsked(`v1/subject-holds/${path}`)} draw=${draw} />`;
}

/**
 * Lists on request, because the access log records each listed key as read.
 * @param {{ prefix: string, path: string, home: string }} properties
 */
function KeyNames({ prefix, path, home }) {
	const [wanted, set_wanted] = useState(false);
	const query = new URLSearchParams({ keys_only: 'true', home, limit: `${KEYS_MAX + 1}` });
	const answer = useAsked(wanted ? `v1/keys/${path}?${query}` : null);
	/** @type {import('./autopilot.js').Columns<{ key: string, written_at: ?string }>} */
	const columns = [
		['Key', (row) => html`<code>${row.key}</code>`, 'prose'],
		['Written', (row) => time(row.written_at)],
	];
	/** @param {{ key: string }[]} items */
	const draw = (items) => html`<div>
		<${Table} caption="Key names" columns=${columns} empty=${`No key begins with ${prefix}`}
			rows=${items.slice(0, KEYS_MAX).map((one) => ({ ...one, id: one.key }))} />
		${items.length > KEYS_MAX && html`<p class="faint">Only the first ${KEYS_MAX} are shown.</p>`}</div>`;
	if (wanted) return html`<${Answered} title="Key names" answer=${answer} draw=${draw} />`;
	return html`<section aria-label="Key names"><h2>Key names</h2>
		<p><button onClick=${() => set_wanted(true)}>List key names</button>${' '}
		<span class="faint">The access log records this as a read. Values are never shown.</span></p></section>`;
}

/** @param {{ binding: Binding }} properties */
function Found({ binding }) {
	const name = new TextDecoder().decode(bytes_of(binding.name_b64));
	const path = escaped(binding.name_b64);
	const argument = quoted(binding.name); // With the escapes that domctl reads, so that it names the same bytes.
	const { items, error } = /** @type {Answer<Subject>} */ (useAsked(`v1/subjects/${path}?erasure=true`));
	const absent = items?.[0].state === 'none';
	const subject = absent ? undefined : items?.[0];
	const erasure = items?.[0].erasure;
	const slash = binding.subject === 'segment' ? '/' : '';
	return html`<p class="lead" role="status">Customer <b class="prose">${name}</b>${' '}
			${subject && html`<${Home} subject=${subject} />`}
			${absent && (erasure ? 'has no home.' : 'has no home. It was erased, or never existed.')}
			${!subject && !absent && `may have its home in ${binding.among.join(' or ')}.`}</p>
		${erasure && html`<${ErasureState} erasure=${erasure} />`}
		${error && html`<${Answered} title="Home, copies, aliases, key names, readers and moves" answer=${{ error }} />`}
		${
			subject &&
			html`<${Copies} subject=${subject} binding=${binding} />
			<div class="columns"><${Aliases} path=${path} />
				${binding.subject !== 'key' && html`<${KeyNames} prefix=${name + slash} path=${path + slash} home=${subject.home} />`}</div>
			<${Holds} path=${path} />`
		}
		${(subject || absent) && html`<${Backups} binding=${binding} /><${AccessHistory} path=${path} />`}
		<${Receipt} path=${path} argument=${argument} />
		<${Command} line=${`domctl report subject ${argument} --file report.html`} />`;
}

/** @param {{ text: string, by: string }} properties */
function Lookup({ text, by }) {
	const typed = encodeURIComponent(text);
	const alias = /** @type {Answer<{ subject_b64: string }>} */ (useAsked(by === 'alias' ? `v1/aliases/${typed}` : null));
	const key = by === 'alias' ? alias.items && escaped(alias.items[0].subject_b64) : typed;
	const explained = /** @type {Answer<{ subject?: Binding }>} */ (useAsked(key ? `v1/explain?op=get&key=${key}` : null));
	const error = alias.error ?? explained.error;
	const binding = explained.items?.[0].subject;
	if (binding) return html`<${Found} binding=${binding} />`;
	if (error) return html`<${Problem} error=${error} />`;
	if (!explained.items) return html`<p class="faint">Loading.</p>`;
	return html`<p class="lead" role="status"><${Toned} tone="bad">This is not a customer's name.<//>${' '}
		Begin with the prefix of a <a href="#/bindings">subject binding</a>, as in cust/42.</p>`;
}

export function Customer() {
	const [text, set_text] = useState('');
	const [by, set_by] = useState('name');
	const [asked, set_asked] = useState({ text: '', by, count: 0 });
	/** @param {Event} event */
	const submit = (event) => {
		event.preventDefault();
		set_asked({ text, by, count: asked.count + 1 });
	};
	const kinds = ['name', 'alias'].map((kind) => [kind, `by ${kind}`]);
	return html`
		<form onSubmit=${submit}>
			<label class="wide">Customer${' '}<input type="text" value=${text} autocomplete="off" spellcheck=${false} autofocus
				placeholder=${by === 'alias' ? 'ada@example.net' : 'cust/42'}
				onInput=${(/** @type {{ target: HTMLInputElement }} */ event) => set_text(event.target.value)} /></label>
			<${Either} name="Find" options=${kinds} chosen=${by} choose=${set_by} />
			<button type="submit">Look up</button>
		</form>
		${
			asked.text !== ''
				? html`<${Lookup} key=${asked.count} text=${asked.text} by=${asked.by} />`
				: html`<p class="lead faint">Enter a customer to see where their data is, who has read it, and their moves and erasure.${' '}
					What is shown depends on your rights and on this node's place.</p>
					<${Command} line="domctl report subject NAME --file report.html" />`
		}`;
}
