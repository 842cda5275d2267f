// Runs the conformance suite's requests on the public API. tests/drivers/README.md describes the protocol.
'use strict';

const { createHash } = require('node:crypto');
const { createInterface } = require('node:readline');
const domicile = require('domicile');

const clients = new Map();
const sessions = new Map();
const watches = new Map();
const feeds = new Map();
const controllers = new Map();

const unhex = (text) => Buffer.from(text, 'hex');
const hex = (bytes) => (bytes === null ? '-' : Buffer.from(bytes).toString('hex'));
const list = (text) => (text ? text.split(',') : []);
const optional = (convert, text) => (text === undefined ? undefined : convert(text));
const flag = (text) => optional((given) => given === '1', text);
const integer = (text) => (Number.isSafeInteger(Number(text)) ? Number(text) : BigInt(text));
const rowText = ({ key = '', value = null, version }) => `${hex(key)}:${hex(value)}:${version}`;
const subjectText = ({ subject, home }) => `${hex(subject)}:${home}`;

function optionsOf(fields, signal) {
	return {
		signal,
		timeoutMs: optional(Number, fields.timeout_ms),
		read: fields.read,
		stalenessMaxMs: optional(Number, fields.staleness_max_ms),
		session: sessions.get(fields.session),
		policy: fields.policy,
		ttlMs: fields.ttl_ms === 'none' ? Infinity : optional(Number, fields.ttl_ms),
		expiresAt: optional(Number, fields.expires_at_ms),
		traceparent: fields.traceparent,
		writtenFor: fields.written_for,
		readFor: fields.read_for,
		home: fields.home,
		requireHome: fields.require_home,
		index: flag(fields.index),
		start: optional(unhex, fields.start),
		end: optional(unhex, fields.end),
		after: optional(unhex, fields.after),
		reverse: flag(fields.reverse),
		keysOnly: flag(fields.keys_only),
		limit: optional(Number, fields.limit),
		cursor: fields.cursor,
		pageSize: optional(Number, fields.page_size),
		existing: flag(fields.existing),
		maxBytes: optional(Number, fields.max_bytes),
	};
}

async function collect(iterator, format, take) {
	const rows = [];
	for await (const row of iterator) if (rows.push(format(row)) === Number(take)) break;
	return { rows };
}

function credentialsOf({ ca_pem, cert_pem, key_pem }) {
	return { ca: optional(unhex, ca_pem), cert: optional(unhex, cert_pem), key: optional(unhex, key_pem) };
}

function errorName(error) {
	if (error instanceof TypeError || error instanceof RangeError) return 'invalid';
	if (!(error instanceof domicile.DomicileError)) return 'exception';
	return error.constructor.name.replace(/Error$/, '').replace(/\B[A-Z]/g, '_$&').toLowerCase();
}

function errorFields(error) {
	return {
		maybe_applied: error.maybeApplied ? 1 : 0,
		message: hex(error.message),
		version: error.version,
		counter: error.value,
		key: error.key && hex(error.key),
		receipt: error.receipt && hex(error.receipt),
	};
}

function subjectFields(subject) {
	return { state: subject?.state ?? 'none', home: subject?.home ?? '', destination: subject?.destination ?? '' };
}

function rangeOf([, start, end, limit, reverse]) {
	return { start: unhex(start), end: unhex(end), limit: Number(limit) || undefined, reverse: flag(reverse) };
}

async function runStep(client, txn, step, reply) {
	const [action, ...parts] = step.split(':');
	const [key, value] = parts.map(unhex);
	switch (action) {
	case 'get': return reply.reads.push(hex(await txn.get(key)));
	case 'get_many': return reply.reads.push(...(await txn.getMany(parts.map(unhex))).map(hex));
	case 'put': return txn.put(key, value);
	case 'delete': return txn.delete(key);
	case 'keep': return txn.put(key, value, { keepTtl: true });
	case 'alias_set': return txn.setAlias(key, value, { expiresAt: optional(Number, parts[2]) });
	case 'alias_delete': return txn.deleteAlias(key, value);
	case 'expect': return txn.expect(key, BigInt(parts[1]));
	case 'add':
		return txn.add(key, integer(parts[1]), { min: optional(integer, parts[2]), max: optional(integer, parts[3]) });
	case 'delete_prefix': return reply.reads.push(hex(String(await txn.deletePrefix(key, rangeOf(parts)))));
	case 'scan': {
		const rows = await txn.scan(key, { ...rangeOf(parts), keysOnly: flag(parts[5]) });
		return reply.reads.push(...rows.map((row) => hex(row.key) + hex('=') + hex(row.value)));
	}
	case 'contend': return client.put(key, value);
	case 'interfere': return reply.attempts === 1 && client.put(key, value);
	case 'append': {
		const before = await txn.get(key);
		reply.reads.push(hex(before));
		return txn.put(key, before ? Buffer.concat([before, value]) : value);
	}
	default: throw new Error(`step ${action}`);
	}
}

// A signal covers a whole watch, so after a cancellation this resumes from the token, as an application would.
function openWatch(name, client, prefix, options) {
	const controller = new AbortController();
	const watch = client.watch(prefix, { ...options, signal: controller.signal });
	const cancel = () => {
		controller.abort();
		openWatch(name, client, prefix, { ...options, token: watch.token });
	};
	watches.set(name, { watch, cancel });
}

const operations = {
	async connect(_, fields) {
		clients.set(fields.client, await domicile.connect({
			...credentialsOf(fields),
			endpoints: fields.endpoints,
			caFile: fields.ca_file,
			certFile: fields.cert_file,
			keyFile: fields.key_file,
			region: fields.region,
			connectTimeoutMs: optional(Number, fields.connect_timeout_ms),
			timeoutMs: optional(Number, fields.timeout_ms),
			inFlightMax: optional(Number, fields.in_flight_max),
			wait: fields.wait === '1',
		}));
	},
	renew: (client, fields) => client.renew(credentialsOf(fields)),
	close: (client) => client.close(),
	stats: (client) => client.stats(),
	cancel: (_, { request }) => controllers.get(request)?.abort(),
	get: async (client, { key }, options) => ({ value: hex(await client.get(unhex(key), options)) }),
	async get_entry(client, { key }, options) {
		const entry = await client.getEntry(unhex(key), options);
		if (!entry) return { value: '-' };
		return {
			value: hex(entry.value),
			version: entry.version,
			expires_at_ms: entry.expiresAt?.getTime() ?? 0,
			staleness_ms: entry.stalenessMs,
			served_by: entry.servedBy,
		};
	},
	async get_many(client, { keys }, options) {
		const entries = await client.getMany(list(keys).map(unhex), options);
		return { rows: entries.map((entry) => (entry ? `${hex(entry.value)}:${entry.version}` : '-:0')) };
	},
	put: (client, { key, value }, options) => client.put(unhex(key), unhex(value), options),
	cas: (client, { key, version, value }, options) =>
		client.compareAndSet(unhex(key), BigInt(version), unhex(value), options),
	async add(client, { key, amount, min, max }, options) {
		const bounds = { min: optional(BigInt, min), max: optional(BigInt, max) };
		return { counter: await client.add(unhex(key), integer(amount), { ...options, ...bounds }) };
	},
	async delete(client, { key }, options) {
		return { existed: Number((await client.delete(unhex(key), options)).existed) };
	},
	scan: (client, { prefix, take }, options) => collect(client.scan(unhex(prefix), options), rowText, take),
	async scan_page(client, { prefix }, options) {
		const { rows, cursor } = await client.scanPage(unhex(prefix), options);
		return { rows: rows.map(rowText), cursor: cursor ?? '' };
	},
	transaction(client, { steps }, options, reply) {
		Object.assign(reply, { attempts: 0, reads: [] });
		return client.transaction(async (txn) => {
			Object.assign(reply, { attempts: reply.attempts + 1, reads: [] });
			for (const step of list(steps)) await runStep(client, txn, step, reply);
		}, options);
	},
	session_new(_, { session, token }) {
		sessions.set(session, new domicile.Session(optional(unhex, token)));
	},
	session_merge: (_, { session, token }) => sessions.get(session).merge(unhex(token)),
	session_token: (_, { session }) => ({ token: hex(sessions.get(session).token) }),
	watch_open: (client, { watch, prefix, token }, options) =>
		openWatch(watch, client, unhex(prefix), { ...options, token: optional(unhex, token) }),
	async watch_next(_, fields, { signal }) {
		const { watch, cancel } = watches.get(fields.watch);
		signal.addEventListener('abort', cancel);
		const next = await watch.next();
		if (next.done) throw new domicile.ClosedError('the iterator has ended');
		const { type, key, value, version } = next.value;
		return { event: type, token: hex(watch.token), key: optional(hex, key), value: optional(hex, value), version };
	},
	watch_close: (_, fields) => watches.get(fields.watch).watch.close(),
	async upload(client, { key, chunk, count, version, abort }, options) {
		const abandoned = new Error('abandoned');
		function* source() {
			yield* Array(Number(count)).fill(unhex(chunk));
			if (abort === '1') throw abandoned;
		}
		try {
			return await client.upload(unhex(key), source(), { ...options, ifVersion: optional(BigInt, version) });
		} catch (error) {
			if (error !== abandoned) throw error;
		}
	},
	async download(client, { key, offset, length }, options) {
		const range = { offset: optional(Number, offset), length: optional(Number, length) };
		const hash = createHash('sha256');
		let size = 0;
		for await (const piece of await client.download(unhex(key), { ...options, ...range })) {
			hash.update(piece);
			size += piece.length;
		}
		return { size, sha256: hash.digest('hex') };
	},
	async erase(client, { key, prefix, no_wait }, options) {
		const flags = { prefix: prefix === '1', wait: no_wait !== '1' };
		return { receipt: hex(await client.erase(unhex(key), { ...options, ...flags })) };
	},
	subject_set: ({ subjects }, { subject, to }, options) => subjects.set(unhex(subject), to, options),
	subject_move: ({ subjects }, { subject, to }, options) => subjects.move(unhex(subject), to, options),
	async subject_set_many({ subjects }, { rows }, options) {
		const homes = list(rows).map((row) => row.split(':')).map(([subject, policy]) => [unhex(subject), policy]);
		return { rows: (await subjects.setMany(homes, options)).map((error) => (error ? errorName(error) : 'ok')) };
	},
	subject_get: ({ subjects }, { subject }, options) => subjects.get(unhex(subject), options).then(subjectFields),
	subject_wait: ({ subjects }, { subject }, options) => subjects.wait(unhex(subject), options).then(subjectFields),
	subject_erase: ({ subjects }, { subject }, options) => subjects.erase(unhex(subject), options),
	async subject_hold({ subjects }, { subject, reason, preserve, until_ms }, options) {
		const terms = { preserve: preserve === '1', until: until_ms && Number(until_ms) };
		return { version: await subjects.hold(unhex(subject), reason, { ...options, ...terms }) };
	},
	subject_release: ({ subjects }, { subject, version }, options) =>
		subjects.release(unhex(subject), BigInt(version), options),
	async subject_holds({ subjects }, { subject }, options) {
		return { holds: hex(await subjects.holds(unhex(subject), options)) };
	},
	async subject_receipt({ subjects }, { subject, to }, options) {
		return { receipt: hex(await subjects.receipt(unhex(subject), to ?? null, options)) };
	},
	async subject_page(client, { prefix }, options) {
		const { subjects, cursor } = await client.subjects.listPage(unhex(prefix), options);
		return { rows: subjects.map(subjectText), cursor: cursor ?? '' };
	},
	subject_list: ({ subjects }, { prefix }, options) => collect(subjects.list(unhex(prefix), options), subjectText),
	subject_export: ({ subjects }, { subject }, options) => collect(subjects.export(unhex(subject), options),
		(row) => rowText({ ...row, value: createHash('sha256').update(row.value).digest() })),
	alias_set: ({ aliases }, { alias, subject }, options) => aliases.set(unhex(alias), unhex(subject), options),
	async alias_get({ aliases }, { alias }, options) {
		const found = await aliases.get(unhex(alias), options);
		return { found: found ? subjectText(found) : '-' };
	},
	async alias_delete({ aliases }, { alias }, options) {
		return { existed: Number(await aliases.delete(unhex(alias), options)) };
	},
	alias_list: async ({ aliases }, { subject }, options) => collect(await aliases.list(unhex(subject), options), hex),
	feed_create: (client, { name, prefix }, options) => client.feeds.create(name, unhex(prefix), options),
	feed_delete: async (client, { name }, options) => ({ existed: Number(await client.feeds.delete(name, options)) }),
	feed_list: async (client, _, options) => collect(await client.feeds.list(options), (feed) => [
		feed.name, hex(feed.prefix), feed.home, feed.state, Number(feed.existing), feed.maxBytes,
		hex(feed.consumer ?? ''), feed.lagBytes,
	].join(':')),
	feed_open(client, { name }) {
		feeds.set(name, client.feeds.open(name));
	},
	async feed_poll(_, { name }, options) {
		const events = await feeds.get(name).poll(options);
		const rows = events.map((event) => [event.type, event.home, rowText(event)].join(':'));
		const origins = events.map((event) => `${hex(event.subject ?? '')}:${event.position}`);
		return { rows, origins, generation: events.generation, caught_up: Number(feeds.get(name).caughtUp) };
	},
	async feed_consume(_, { name, key, abort }) {
		const reply = {}, failure = new Error('the handler failed');
		await feeds.get(name).consume((batch) => {
			if (!batch.some((event) => hex(event.key ?? '') === key)) return;
			if (abort === '1') throw failure;
			reply.generation = batch.generation;
			feeds.get(name).close();
		}).catch((error) => {
			if (error !== failure) throw error;
			reply.aborted = 1;
		});
		return reply;
	},
	feed_ack: (_, { name }, options) => feeds.get(name).ack(options),
	feed_close: (_, { name }) => feeds.get(name).close(),
};

async function serve(line) {
	const [id, name, ...words] = line.split(' ');
	const fields = Object.fromEntries(words.map((word) => word.split(/=(.*)/, 2)));
	const reply = {};
	let status = 'ok';
	controllers.set(id, new AbortController());
	try {
		const options = optionsOf(fields, controllers.get(id).signal);
		Object.assign(reply, await operations[name](clients.get(fields.client), fields, options, reply));
	} catch (error) {
		status = errorName(error);
		Object.assign(reply, errorFields(error));
	}
	controllers.delete(id);
	const present = Object.entries(reply).filter(([, value]) => value != null);
	process.stdout.write(`${[id, status, ...present.map((pair) => pair.join('='))].join(' ')}\n`);
}

createInterface({ input: process.stdin })
	.on('line', serve)
	.on('close', () => clients.forEach((client) => client.close()));
