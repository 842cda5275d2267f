// One request to the node for each question, without polling: reads of a customer's data go into the access log.
import { html } from 'htm/preact';
import { useEffect, useState } from 'preact/hooks';
import { ask } from './live.js';
import { Toned } from './parts.js';

/** @typedef {Error & { why?: string, cure?: string, code?: string }} Refusal */
/**
 * Both are absent until the node has answered.
 * @template Item
 * @typedef {{ items?: Item[], error?: Refusal }} Answer
 */

/**
 * @template Item
 * @param {?string} path Null asks nothing.
 * @param {Blob} [body] Makes it a POST.
 * @returns {Answer<Item>}
 */
export function useAsked(path, body) {
	const [state, set_state] = useState(/** @type {Answer<Item> & { path?: ?string, body?: Blob }} */ ({}));
	useEffect(() => {
		let stale = false;
		/** @param {Answer<Item>} answer */
		const take = (answer) => stale || set_state({ ...answer, path, body });
		if (path !== null)
			ask(path, body && { method: 'POST', body }).then(
				(items) => take({ items }),
				(error) => take({ error }),
			);
		return () => {
			stale = true;
		};
	}, [path, body]);
	return state.path === path && state.body === body ? state : {};
}

/** @param {Refusal} error */
export const is_withheld = ({ code = '' }) => /^DOM-(G001|H003|R\d+)$/.test(code);

/** @param {string} [text] */
const sentence = (text) => (text ? `${text[0].toUpperCase()}${text.slice(1)}.` : '');

/**
 * Says why there is no answer, in the node's words.
 * @param {{ error: Refusal }} properties
 */
export function Problem({ error }) {
	const withheld = is_withheld(error);
	return html`<p class=${withheld ? 'withheld' : 'problem'} role="status">
		<${Toned} tone=${withheld ? 'warn' : 'bad'}>${withheld ? 'Not shown' : 'Failed'}: ${error.message}${error.code && ` (${error.code})`}.<//>${' '}
		${error.why && `Reason: ${error.why}. `}<span class="faint">${sentence(error.cure)}</span></p>`;
}

/**
 * A part of a page that shows `draw(items)`, or else its title and why not.
 * @template Item
 * @param {{ title: string, answer: Answer<Item>, draw: (items: Item[]) => unknown }} properties
 */
export function Answered({ title, answer: { items, error }, draw }) {
	if (items) return draw(items);
	return html`<section aria-label=${title}><h2>${title}</h2>
		${error ? html`<${Problem} error=${error} />` : html`<p class="faint">Loading.</p>`}</section>`;
}
