// The Bindings page: which policy governs each key prefix, and where that policy allows the data.
import { html } from 'htm/preact';
import { useState } from 'preact/hooks';
import { plural, selectors } from './cluster.js';
import { useLive } from './live.js';
import { Command, Table } from './parts.js';

/**
 * @typedef {{name: string, store_in: string[], never_in: string[], read_from: string[], write_from: string[]}} Policy
 * @typedef {{match: 'key' | 'prefix', text: string, policy: string, state: string, subject?: string, among?: string[],
 *   default?: string | null}} Binding
 * @typedef {Binding & {rules: Policy | undefined}} Row
 */

const ROWS_MAX = 200;

/** @type {Record<string, string>} */
const state_labels = { 'in force': 'active', 'in force, to go': 'being removed', 'to come': 'being added' };

/**
 * The cluster map stores only the hash of an individually bound key.
 * @param {Binding} binding
 */
function describe_keys({ match, text, subject, policy, default: first_home }) {
	if (subject)
		return html`<code>${text}</code>… <span class="faint">subjects by ${subject}, if this is their home${policy === first_home ? ' (default)' : ''}</span>`;
	if (match === 'key') return html`key with hash <code>${text}</code>`;
	return text === '' ? 'all other keys' : html`<code>${text}</code>…`;
}

/** @type {[string, (row: Row) => unknown, string?][]} */
const columns = [
	['Keys', describe_keys, 'prose'],
	['Policy', ({ policy }) => html`<a href=${`#/world/${encodeURIComponent(policy)}`}>${policy}</a>`],
	['Stored in', ({ rules }) => selectors(rules?.store_in ?? [], rules?.never_in)],
	['Read from', ({ rules }) => selectors(rules?.read_from ?? [])],
	['Written from', ({ rules }) => selectors(rules?.write_from ?? [])],
	['State', ({ state }) => state_labels[state] ?? state],
];

export function Bindings() {
	/** @type {{bindings: Binding[], policies: Policy[]}} */
	const { bindings, policies } = useLive().map ?? { bindings: [], policies: [] };
	const [filter, set_filter] = useState('');
	const matching = bindings.filter(({ text, policy }) => text.includes(filter) || policy.includes(filter));
	const rows = matching
		.slice(0, ROWS_MAX)
		.flatMap((binding) => (binding.among ?? [binding.policy]).map((policy) => ({ ...binding, policy })))
		.map((binding) => ({ ...binding, rules: policies.find(({ name }) => name === binding.policy) }));
	const caption = `${matching.length > ROWS_MAX ? `First ${ROWS_MAX} of ` : ''}${plural(matching.length, 'binding')}`;
	return html`
		<form onSubmit=${(/** @type {Event} */ event) => event.preventDefault()}>
			<label class="wide">Filter${' '}<input type="text" value=${filter} placeholder="prefix or policy" autocomplete="off"
				onInput=${(/** @type {{target: HTMLInputElement}} */ event) => set_filter(event.target.value)} /></label>
		</form>
		<${Table} caption=${caption} rows=${rows} columns=${columns}
			empty=${bindings.length > 0 ? 'No binding matches the filter.' : 'No bindings, so no key can be written.'} />
		<p class="faint">A key's own binding applies first, then the longest matching prefix.</p>
		<${Command} line="domctl binding list" />`;
}
