// Has the node verify a customer's receipt, and shows it. The cluster keeps no receipts, so the viewer supplies the file.
import { html } from 'htm/preact';
import { useState } from 'preact/hooks';
import { Problem, useAsked } from './asked.js';
import { Table, time, Toned } from './parts.js';

/**
 * The fields of docs/schema/ErasureReceipt.json that this page uses.
 * @typedef {{ place: string, confirmed: boolean, erased_at?: string, reason?: string }} Confirmation
 * @typedef {{ target: string, place: string, exclusion_stored: boolean, count: ?number, held_until: ?string, reason?: string }} Target
 * @typedef {{ name: string, acknowledged: boolean, lost: boolean, name_kept_until: ?string }} Feed
 * @typedef {{ cluster: string, complete: boolean, found?: false, erased: { kind: string }, requested_by: { name: string },
 *   policies: { name: string }[], nodes: Confirmation[], backups: Target[], feeds?: Feed[] }} Verified
 */
/**
 * @template Row
 * @typedef {import('./autopilot.js').Columns<Row>} Columns
 */

/** @type {Record<string, string>} */
const kinds = {
	subject: 'the erasure of this customer',
	'old-home': "the erasure of this customer's former homes after a move",
	key: 'the erasure of the one key with this name, not of the customer',
	prefix: 'the erasure of the keys with this prefix',
};
/** @param {boolean} done */
const yes_wanted = (done) => html`<${Toned} tone=${done ? 'good' : 'bad'}>${done ? 'yes' : 'no'}<//>`;

/** @type {Columns<Confirmation>} */
const node_columns = [
	['Node', (one) => one.place, 'prose'],
	['Confirmed', (one) => yes_wanted(one.confirmed)],
	['Erased', (one) => time(one.erased_at)],
	['Reason', (one) => one.reason ?? '–', 'prose'],
];
/** @type {Columns<Target>} */
const target_columns = [
	['Target', (one) => (one.place ? `${one.target} (${one.place})` : one.target), 'prose'],
	['Excluded from restores', (one) => yes_wanted(one.exclusion_stored)],
	['Backups that may hold the data', (one) => one.count ?? '–', 'number'],
	['Held until', (one) => time(one.held_until, one.count === 0 ? '–' : 'no end date yet')],
	['Reason', (one) => one.reason ?? '–', 'prose'],
];
/** @type {Columns<Feed>} */
const feed_columns = [
	['Feed', (one) => one.name, 'prose'],
	['Acknowledged', (one) => yes_wanted(one.acknowledged)],
	['Lost events', (one) => (one.lost ? html`<${Toned} tone="bad">yes: erase the data at its consumer<//>` : 'no')],
	['Name kept until', (one) => time(one.name_kept_until)],
];

/** @param {{ receipt: Verified }} properties */
function Contents({ receipt: { cluster, complete, found, erased, requested_by, policies, nodes, backups, feeds = [] } }) {
	const verdict = complete ? 'The receipt is valid and complete.' : 'The receipt is valid, but the erasure is incomplete.';
	const targets = backups.map((one) => ({ ...one, id: one.target }));
	return html`<p class="lead" role="status"><${Toned} tone=${complete ? 'good' : 'bad'}>${verdict}<//>${' '}
			It is for ${kinds[erased.kind] ?? erased.kind}, requested by ${requested_by.name} in cluster ${cluster}.${' '}
			Policies: ${policies.map(({ name }) => name || '(deleted)').join(', ')}.</p>
		${found === false && html`<p class="prose"><${Toned} tone="bad">Nothing was found under this name.<//></p>`}
		<${Table} caption="Confirmations" rows=${nodes.map((one, id) => ({ ...one, id }))} columns=${node_columns} />
		${targets.length > 0 && html`<${Table} caption="Backups" rows=${targets} columns=${target_columns} />`}
		${feeds.length > 0 && html`<${Table} caption="Feeds" rows=${feeds} columns=${feed_columns} />`}`;
}

/** @param {{ path: string, argument: string }} properties */
export function Receipt({ path, argument }) {
	const [file, set_file] = useState(/** @type {File | undefined} */ (undefined));
	const { items, error } = /** @type {import('./asked.js').Answer<Verified>} */ (
		useAsked(file ? `v1/receipt-check?name=${path}` : null, file)
	);
	return html`<section aria-label="Receipt"><h2>Receipt</h2>
			<p class="faint prose">The cluster keeps no receipts. To erase this customer and get one, run${' '}
				<code>domctl subject erase ${argument} --receipt FILE</code></p>
			<label>Verify a receipt${' '}<input type="file" accept=".json,application/json"
				onChange=${(/** @type {{ target: HTMLInputElement }} */ event) => set_file(event.target.files?.[0])} /></label>
		</section>
		${error && html`<${Problem} error=${error} />`}
		${items && html`<${Contents} receipt=${items[0]} />`}`;
}
