// Each policy's latest backup, and the running and recent backups.
import { html } from 'htm/preact';
import { usePolled } from './live.js';
import { Command, none_wanted, outcome, Table, time } from './parts.js';

/**
 * The fields of docs/schema/BackupStatus.json that this page uses.
 * @typedef {{ policy: string, target: ?string, archive: keyof typeof archives, last_backup_at: ?string, failures: number }} Policy
 * @typedef {{ id: string, started_at: string, trigger: string, type: string, state: string, cause: ?string }} Run
 * @typedef {{ state: keyof typeof states, policies: Policy[], recent: Run[] }} Status
 */

const states = {
	idle: 'No backup is running.',
	running: 'A backup is running.',
	unconfigured: 'There is no backup target. Add one with domctl backup target add.',
	unavailable: 'Unavailable until the upgrade is finalized.',
};
const archives = {
	on: 'on',
	off: 'off',
	gap: 'has a gap',
	non_compliant: 'stopped: the policy forbids this target',
	no_target: 'no compliant target',
};
/** @type {import('./autopilot.js').Columns<Policy>} */
const policy_columns = [
	['Policy', (one) => one.policy],
	['Target', (one) => one.target ?? '–'],
	['Last backup', (one) => time(one.last_backup_at, 'never')],
	['Archive', (one) => archives[one.archive]],
	['Failures', (one) => none_wanted(one.failures), 'number'],
];
/** @type {import('./autopilot.js').Columns<Run>} */
const run_columns = [
	['Backup', (one) => one.id],
	['Started', (one) => time(one.started_at)],
	['By', (one) => one.trigger],
	['Type', (one) => one.type],
	['State', (one) => outcome(one.state)],
	['Cause', (one) => one.cause ?? '–', 'prose'],
];

export function Backup() {
	const status = /** @type {?Status[]} */ (usePolled('v1/backup'))?.[0];
	if (!status) return html`<p class="faint">Loading.</p>`;
	return html`<p>${states[status.state]}</p>
		<${Table} caption="Policies" rows=${status.policies} columns=${policy_columns} empty="None yet." />
		<${Table} caption="Recent backups, newest first" rows=${status.recent} columns=${run_columns} empty="None yet." />
		<${Command} line="domctl backup status" />`;
}
