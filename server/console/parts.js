// server/console/parts.js: small things that several pages show.
import { html } from 'htm/preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { useLive } from './live.js';

// The foot of each page: the same question to domctl, to be taken along.
export function Command({ line }) {
	const [copied, set_copied] = useState(false);
	const copy = async () => {
		await navigator.clipboard
			.writeText(line)
			.catch(() => getSelection().selectAllChildren(document.querySelector('.command code')));
		set_copied(true);
		setTimeout(() => set_copied(false), 1500);
	};
	return html`<div class="command">
		<span class="prompt" aria-hidden="true">$</span><code>${line}</code>
		<button onClick=${copy} aria-label="Copy the command">${copied ? 'copied' : 'copy'}</button>
	</div>`;
}

// A table from columns [head, cell(row), kind?]; the first cell of a row names it. Kind 'number' is aligned right. Only
// kind 'prose' wraps, so use it for any text without a small bound on its length.
export function Table({ caption, columns, rows, empty = 'none' }) {
	const cell = (row, [, content, kind], index) =>
		index === 0 ? html`<th scope="row" class=${kind}>${content(row)}</th>` : html`<td class=${kind}>${content(row)}</td>`;
	return html`<div class="scroll" tabindex="0" role="region" aria-label=${caption}><table>
		<caption>${caption}</caption>
		<thead><tr>${columns.map(([head, , kind]) => html`<th scope="col" class=${kind}>${head}</th>`)}</tr></thead>
		<tbody>
			${rows.map((row) => html`<tr key=${row.id ?? row.name}>${columns.map((column, index) => cell(row, column, index))}</tr>`)}
			${rows.length === 0 && html`<tr><td colspan=${columns.length} class="faint">${empty}</td></tr>`}
		</tbody>
	</table></div>`;
}

// The size of an element, in whole pixels, as it changes.
export function useSize() {
	const ref = useRef(null),
		[size, set_size] = useState({ width: 0, height: 0 });
	useEffect(() => {
		const observer = new ResizeObserver(([{ contentRect }]) =>
			set_size({ width: Math.floor(contentRect.width), height: Math.floor(contentRect.height) }),
		);
		observer.observe(ref.current);
		return () => observer.disconnect();
	}, []);
	return [ref, size];
}

export const Good = () =>
	html`<svg class="mark good" viewBox="0 0 12 12" aria-hidden="true"><path d="M2 6.5 5 9.5 10.5 3" /></svg>`;
export const Bad = () =>
	html`<svg class="mark bad" viewBox="0 0 12 12" aria-hidden="true"><path d="M2.5 2.5 9.5 9.5M9.5 2.5 2.5 9.5" /></svg>`;

/**
 * A state in its colour. Good and bad ones also get a mark; 'faint' is for a state that is neither.
 * @param {{ tone: 'good' | 'warn' | 'bad' | 'faint', children: unknown }} properties
 */
export function Toned({ tone, children }) {
	if (tone === 'good') return html`<span><${Good} /> ${children}</span>`;
	if (tone === 'bad') return html`<span class="refused"><${Bad} /> ${children}</span>`;
	return html`<span class=${tone}>${children}</span>`;
}

/** @type {Record<string, 'good' | 'warn' | 'bad'>} */
const outcome_tones = { done: 'good', complete: 'good', failed: 'bad', cancelled: 'warn', cancelling: 'warn' };
/**
 * The state of an operation, backup or restore.
 * @param {?string} state
 */
export const outcome = (state) =>
	state && state in outcome_tones ? html`<${Toned} tone=${outcome_tones[state]}>${state}<//>` : (state ?? '–');

/**
 * A count of failures, which should be 0.
 * @param {number} count
 */
export const none_wanted = (count) => html`<${Toned} tone=${count > 0 ? 'bad' : 'good'}>${count.toLocaleString('en')}<//>`;

/**
 * A time in UTC, as in domctl and the logs.
 * @param {string | number} at RFC 3339, or milliseconds since 1970.
 */
export const utc = (at) => `${new Date(at).toISOString().slice(0, 19).replace('T', ' ')} UTC`;
/**
 * The same as an element, whose tooltip has the viewer's local time.
 * @param {?string | undefined} at
 */
export function time(at, absent = '–') {
	if (!at) return absent;
	return html`<time datetime=${at} title=${new Date(at).toLocaleString(undefined, { timeZoneName: 'short' })}>${utc(at)}</time>`;
}

/**
 * Names the nodes that do not respond, between two texts. Shows nothing if all do.
 * @param {{ before: string, after?: string }} properties
 */
export function Unreachable({ before, after = '' }) {
	const labels = (useLive().status?.nodes ?? []).filter((node) => !node.alive).map((node) => node.label);
	return labels.length > 0 && html`<p class="warn">${before} ${labels.join(', ')}.${after && ` ${after}`}</p>`;
}
