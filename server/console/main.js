// server/console/main.js: the frame around the pages: which one is open, how the cluster is, and how old that is.
import { html, render } from 'htm/preact';
import { useEffect, useState } from 'preact/hooks';
import { Autopilot } from './autopilot.js';
import { Backup } from './backup.js';
import { Bindings } from './bindings.js';
import { duration, links_of, plural, regions_of } from './cluster.js';
import { Customer } from './customer.js';
import { Encryption } from './encryption.js';
import { Feeds } from './feeds.js';
import { age_ms, listen, live, silent, useLive } from './live.js';
import { Key } from './key.js';
import { Latency } from './latency.js';
import { Locks } from './locks.js';
import { Nodes, unacknowledged } from './nodes.js';
import { Residency } from './residency.js';
import { Restores } from './restores.js';
import { Security } from './security.js';
import { Shards } from './shards.js';
import { Slow } from './slow.js';
import { World } from './world.js';

const pages = [
	['world', 'World', World],
	['latency', 'Latency', Latency],
	['residency', 'Residency', Residency],
	['bindings', 'Bindings', Bindings],
	['key', 'Key', Key],
	['customer', 'Customer', Customer],
	['shards', 'Shards', Shards],
	['feeds', 'Feeds', Feeds],
	['locks', 'Locks', Locks],
	['autopilot', 'Autopilot', Autopilot],
	['backup', 'Backup', Backup],
	['restores', 'Restores', Restores],
	['security', 'Security', Security],
	['encryption', 'Encryption', Encryption],
	['slow', 'Slow', Slow],
	['nodes', 'Nodes', Nodes],
];

// `#/world/eu-health`: a page and what is chosen on it. Keys never get there: addresses are remembered and sent around.
function read_address() {
	const [, name, ...rest] = decodeURIComponent(location.hash).split('/');
	return { name: pages.some(([one]) => one === name) ? name : 'world', chosen: rest.join('/') || null };
}

// What stands between the reader and a true picture, worst first; null when nothing does.
function notice() {
	if (live.refused) return `This node refused the request: ${live.refused.message}. ${live.refused.why}`;
	if (live.heard_ms === 0)
		return age_ms() === Infinity && performance.now() > 4000 ? 'This node has not responded yet. Retrying.' : null;
	if (silent()) return `No response from this node for ${duration(age_ms() / 1000)}. The data shown is stale. Retrying.`;
	if (live.status?.epoch === 0) return 'This node belongs to no cluster yet. Let it join one, or run domctl cluster init.';
	if (live.status && live.status.meta_leader === null)
		return 'This node cannot reach the meta leader. Policies and placement may be out of date.';
	if (live.status?.unwritable) return `No key can be written: ${live.status.unwritable}.`;
	return null;
}

const verdicts = { well: 'Healthy', degraded: 'Degraded', unavailable: 'Unavailable' };
function Verdict({ status }) {
	if (!status) return html`<p class="verdict waiting">Connecting</p>`;
	const old = silent(),
		cut = links_of(live, regions_of(live)).filter((link) => link.cut && !link.a.lost && !link.b.lost);
	const conditions = status.nodes.flatMap((node) => node.conditions).length;
	const overdue = status.copy_check?.overdue ?? 0;
	const damage = status.nodes.flatMap((node) => unacknowledged(node.damage)).length;
	const well = `${status.nodes_alive} of ${status.nodes_total} nodes, ${status.shards_led} of ${status.shards} shards led`;
	return html`<p class=${`verdict ${old ? 'waiting' : status.verdict}`} role="status">
		<b>${old ? 'Last known: ' : ''}${verdicts[status.verdict]}</b>
		<span>${status.problem ?? well}${cut.length > 0 && html`, <b class="cut">${plural(cut.length, 'link')} cut</b>`}</span>
		${conditions > 0 && html`<a class="warn" href="#/nodes">${plural(conditions, 'condition')}</a>`}
		${overdue > 0 && html`<a class="warn" href="#/shards">${plural(overdue, 'check')} overdue</a>`}
		${damage > 0 && html`<a class="warn" href="#/nodes">${plural(damage, 'damage record')}</a>`}
	</p>`;
}

const themes = ['auto', 'light', 'dark'];
function Theme() {
	const [theme, set_theme] = useState(localStorage.getItem('theme') ?? 'auto');
	useEffect(() => {
		document.documentElement.dataset.theme = theme;
		localStorage.setItem('theme', theme);
	}, [theme]);
	const next = themes[(themes.indexOf(theme) + 1) % themes.length];
	return html`<button class="theme" onClick=${() => set_theme(next)} aria-label=${`Theme: ${theme}. Change to ${next}`}>
		<svg viewBox="0 0 14 14" aria-hidden="true"><circle cx="7" cy="7" r="6" /><path d="M7 1a6 6 0 0 1 0 12z" /></svg>
		${theme}</button>`;
}

function Console() {
	const { status, cluster } = useLive();
	const [address, set_address] = useState(read_address);
	useEffect(() => {
		const follow = () => set_address(read_address());
		addEventListener('hashchange', follow);
		return () => removeEventListener('hashchange', follow);
	}, []);
	const [name, title, Page] = pages.find(([one]) => one === address.name);
	useEffect(() => {
		document.title = `${title} · ${cluster ?? 'Domicile'}`;
	}, [title, cluster]);
	const choose = (chosen) => {
		location.hash = chosen ? `/${name}/${encodeURIComponent(chosen)}` : `/${name}`;
	};
	const problem = notice();
	return html`
		<a class="skip" href="#page" onClick=${(event) => {
			event.preventDefault();
			document.getElementById('page').focus();
		}}>Skip to content</a>
		<header>
			<h1><a href="#/world">Domicile</a><span>${cluster ?? ''}</span></h1>
			<nav aria-label="Pages">
				${pages.map(([one, text]) => html`<a href=${`#/${one}`} aria-current=${one === name ? 'page' : null}>${text}</a>`)}</nav>
			<${Verdict} status=${status} />
			<${Theme} />
		</header>
		${status?.drill && html`<p class="notice">This cluster is a drill. Production's writes and erasures do not reach it.</p>`}
		${problem && html`<p class="notice" role="alert">${problem}</p>`}
		<main id="page" tabindex="-1" class=${`page ${name}${silent() && live.heard_ms ? ' old' : ''}`}>
			${
				live.map
					? html`<${Page} chosen=${address.chosen} choose=${choose} />`
					: !problem && html`<p class="faint">Loading.</p>`
			}
		</main>`;
}

listen();
render(html`<${Console} />`, document.body);
