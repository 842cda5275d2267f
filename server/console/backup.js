// The Backup page: whether each policy is being backed up, which periods can be restored, and the recent backups.
import { html } from 'htm/preact';
import { duration, exactly, ms, plural } from './cluster.js';
import { usePolled } from './live.js';
import { Command, outcome, Table, time, Toned } from './parts.js';
import { Periods } from './periods.js';

/**
 * The fields of docs/schema/BackupStatus.json that this page uses.
 * @typedef {{ policy: string, target: ?string, archive: keyof typeof archives, last_backup_at: ?string, failures: number,
 *   lag_us: ?number, stalled: boolean, problem: ?string }} Policy
 * @typedef {{ stage: string, shards: number, shards_done: number }} Progress
 * @typedef {{ id: string, started_at: string, trigger: string, type: string, state: string, cause: ?string,
 *   progress: ?Progress }} Run
 * @typedef {{ state: keyof typeof states, policies: Policy[], recent: Run[] }} Status
 * @typedef {import('./periods.js').Target} Target
 * @typedef {Policy & { id: string, where: Target | undefined }} Row
 */

const states = {
	idle: 'No backup is running.',
	running: 'A backup is running.',
	unconfigured: 'There is no backup target. Add one with domctl backup target add.',
	unavailable: 'Unavailable until the upgrade is finalized.',
};
const archives = /** @type {const} */ ({
	on: ['good', 'on'],
	off: ['faint', 'off'],
	gap: ['bad', 'has a gap'],
	non_compliant: ['bad', 'target forbidden'],
	no_target: ['bad', 'no compliant target'],
});

/** @param {Row} row */
function state({ archive, problem }) {
	if (problem) return html`<${Toned} tone="bad">${problem}<//>`;
	if (archive === 'no_target') return 'rebuilt from its homes, except for subjects without keys';
	return html`<${Toned} tone="good">backed up<//>`;
}
/** @param {Row} row */
function archive({ archive, stalled, problem }) {
	if (archive === 'no_target' && !problem) return html`<span class="faint">no target</span>`;
	const [tone, text] = stalled && archive === 'on' ? ['bad', 'stalled'] : archives[archive];
	return html`<${Toned} tone=${tone}>${text}<//>`;
}
/** @param {Row} row */
function lag({ lag_us, stalled }) {
	// A shard that has just stopped still counts with the lag that it last reported.
	if (stalled && (lag_us ?? 0) < 1e6) return html`<span class="refused">unknown</span>`;
	if (lag_us == null) return '–';
	const text = lag_us < 1e6 ? `${ms(lag_us / 1000)} ms` : duration(lag_us / 1e6);
	return stalled ? html`<span class="refused">at least ${text}</span>` : text;
}
/** @param {Target} target */
function schedule({ every_s, full_every_s, keep_s, erase_within_s, read_only }) {
	if (read_only) return 'read-only';
	const parts = [
		every_s ? `every ${exactly(every_s)}` : 'manual',
		full_every_s && `full every ${exactly(full_every_s)}`,
		keep_s && `kept ${exactly(keep_s)}`,
		erase_within_s && `erase within ${exactly(erase_within_s)}`,
	];
	return html`${parts[0]}<br /><span class="faint">${parts.slice(1).filter(Boolean).join(', ')}</span>`;
}

/** @type {import('./autopilot.js').Columns<Row>} */
const policy_columns = [
	['Policy', (row) => row.policy],
	['State', state, 'prose'],
	['Target', (row) => row.target ?? '–'],
	['Place', (row) => row.where?.place ?? '–'],
	['Schedule', (row) => (row.where ? schedule(row.where) : '–')],
	['Last backup', (row) => time(row.last_backup_at, 'never')],
	['Archive', archive],
	['Lag', lag, 'number'],
	['Failed runs', (row) => (row.failures > 0 ? html`<${Toned} tone="bad">${row.failures}<//>` : 0), 'number'],
];
/** @param {Progress} progress */
const running = ({ stage, shards, shards_done }) => `running: ${stage}${shards > 0 ? `, ${shards_done} of ${shards} shards` : ''}`;
/** @type {import('./autopilot.js').Columns<Run>} */
const run_columns = [
	['Backup', (one) => one.id],
	['Started', (one) => time(one.started_at)],
	['By', (one) => one.trigger],
	['Type', (one) => one.type],
	['State', (one) => (one.progress ? running(one.progress) : outcome(one.state))],
	['Cause', (one) => one.cause ?? '–', 'prose'],
];

export function Backup() {
	const status = /** @type {?Status[]} */ (usePolled('v1/backup'))?.[0];
	const targets = /** @type {?Target[]} */ (usePolled('v1/backup-periods')) ?? [];
	if (!status) return html`<p class="faint">Loading.</p>`;
	const rows = status.policies.map((one) => ({
		...one,
		id: `${one.policy} ${one.target}`,
		where: targets.find(({ name }) => name === one.target),
	}));
	const failing = new Set(rows.filter((row) => row.problem).map((row) => row.policy)).size;
	const summary = `${failing === 1 ? '1 policy is' : `${failing} policies are`} not protected.`;
	const unusable = targets.filter((target) => target.unusable_backups);
	return html`<p class="lead">${failing > 0 && html`<b class="refused">${summary}</b>${' '}`}${states[status.state]}</p>
		<${Table} caption="Policies" rows=${rows} columns=${policy_columns} empty="None yet." />
		${targets.length > 0 && html`<${Periods} targets=${targets} streams=${rows} />`}
		${unusable.map(
			({ name, unusable_backups }) => html`<p><${Toned} tone="bad">Target ${name} has${' '}
				${plural(unusable_backups ?? 0, 'damaged or incomplete backup')}. Run domctl backup list.<//></p>`,
		)}
		<${Table} caption="Recent backups, newest first" rows=${status.recent} columns=${run_columns} empty="None yet." />
		<${Command} line="domctl backup status; domctl backup list" />`;
}
