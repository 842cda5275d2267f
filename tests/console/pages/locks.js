// The Locks page. See ../browser.js.
import { spawn } from 'node:child_process';
import { check } from '../browser.js';
import { items } from '../routes.js';

export async function demo(view) {
	await view.shows('text=No transaction holds a lock');
}

// The piece in `global` is prepared, and the client keeps trying the one in `us`.
export async function after_loss() {
	const options = ['--certs', process.env.PRODUCTION_APP, '--as-region', 'us-east-1', '--timeout', '3m'];
	const client = spawn('domctl', [...options, 'key', 'txn', '--put', 'secret/1=x', '--put', 'us/secret/2=x'], { stdio: 'ignore' });
	process.on('exit', () => client.kill('SIGKILL'));
}

export async function healthy(view) {
	await demo(view);
}

export async function lost(view) {
	await view.shows(
		'tr:has(td:text-is("global")) .refused:text-matches("stuck: waits for shard .* .us.")',
		'tr:has(td:text-is("us")) .refused:has-text("no leader")',
	);
	const locks = await items('locks');
	check(locks.some((one) => one.policy === 'global' && one.transactions > 0 && one.keys > 0), 'no lock is counted');
	check(!JSON.stringify(locks).includes('secret'), 'a locked key is shown');
}
