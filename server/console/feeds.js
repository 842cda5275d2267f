// The Feeds page: how far each feed's consumer is behind, and how near the feed is to losing events.
import { html } from 'htm/preact';
import { duration, exactly, size } from './cluster.js';
import { usePolled } from './live.js';
import { Command, Table, Toned } from './parts.js';

/**
 * The fields of docs/schema/FeedStatus.json that this page uses.
 * @typedef {{ name: string, prefix: ?string, policies: string[], consumer: ?string, state: string, shards: number,
 *   shards_reporting: number, lag_bytes: number, lag_ms: number, retention_percent: number, max_bytes: number,
 *   max_age_s: ?number }} Feed
 */

const BEHIND_PERCENT = 50; // As in the alert DomicileFeedBehind.

/** @param {Feed} feed */
function state({ state, shards, shards_reporting, retention_percent }) {
	if (state === 'lost') return html`<${Toned} tone="bad">lost events; create it again<//>`;
	if (state !== 'active') return html`<${Toned} tone="bad">${shards_reporting} of ${shards} shards report<//>`;
	return retention_percent > BEHIND_PERCENT ? html`<${Toned} tone="warn">behind<//>` : html`<${Toned} tone="good">active<//>`;
}
/** @param {Feed} feed */
function prefix({ prefix }) {
	if (prefix === null) return html`<span class="faint">withheld</span>`;
	return prefix === '' ? 'all keys' : html`<code>${prefix}</code>`;
}
/**
 * A figure over the shards that report.
 * @param {Feed} feed
 * @param {string} text
 */
function known({ shards, shards_reporting }, text) {
	if (shards_reporting === shards) return text;
	return shards_reporting === 0 ? '–' : `at least ${text}`;
}

/** @type {import('./autopilot.js').Columns<Feed>} */
const columns = [
	['Feed', (feed) => feed.name, 'prose'],
	['State', state],
	['Prefix', prefix, 'prose'],
	['Policies', (feed) => feed.policies.join(', ') || '–', 'prose'],
	['Consumer', (feed) => feed.consumer ?? 'any reader', 'prose'],
	['Lag', (feed) => known(feed, duration(feed.lag_ms / 1000)), 'number'],
	['Backlog', (feed) => known(feed, size(feed.lag_bytes)), 'number'],
	['Retention used', (feed) => known(feed, `${feed.retention_percent}%`), 'number'],
	['Limit per shard', (feed) => `${size(feed.max_bytes)}${feed.max_age_s ? ` or ${exactly(feed.max_age_s)}` : ''}`, 'number'],
];

export function Feeds() {
	const feeds = /** @type {?Feed[]} */ (usePolled('v1/feed-status'));
	return html`<${Table} caption="Feeds" rows=${feeds ?? []} columns=${columns} empty=${feeds ? 'There is no feed.' : 'Loading.'} />
		${
			feeds?.some((feed) => feed.prefix === null) &&
			html`<p class="faint">A prefix is shown only to a token that may read its keys from this node's place.</p>`
		}
		<${Command} line="domctl feed list" />`;
}
