// The public API. The implementation takes its signatures from here, and tsc checks that it provides all of it.
/// <reference types="node" />
import type { Readable } from 'node:stream';

/** A key, value or token. Strings are encoded as UTF-8, and must have no lone surrogates. */
export type Bytes = string | Uint8Array;
export type LogLevel = 'debug' | 'info' | 'warn' | 'error';
/** JSON text for `domctl audit check`. */
export type Receipt = string;

/** Endpoints and credentials that are not given come from the variables that `domctl dev` and `domctl demo` set. */
export function connect(options?: ConnectOptions): Promise<Client>;

/**
 * Starts an empty node on loopback, with the `domctl` on the PATH. `policies` is the application's policy file. Its
 * placement and residency rules are left out.
 */
export function startTestNode(options?: { policies?: string }): Promise<TestNode>;

export interface TestNode {
	/** The variables that make `connect()` without options, or a child process, use this node. */
	readonly environment: Record<string, string>;
	connect(options?: ConnectOptions): Promise<Client>;
	/** Stops the node and deletes its data. */
	close(): Promise<void>;
	[Symbol.asyncDispose](): Promise<void>;
}

/** PEM text. */
export interface Credentials {
	ca?: Bytes;
	cert: Bytes;
	key: Bytes;
}

export interface ConnectOptions extends Partial<Credentials> {
	/** `host:port` of one or more nodes. The rest are discovered. */
	endpoints?: string | readonly string[];
	/** PEM files, instead of text. They are read again when they change. */
	caFile?: string;
	certFile?: string;
	keyFile?: string;
	/** Must agree with the certificate's place. */
	region?: string;
	/** Default 3,000. */
	connectTimeoutMs?: number;
	/** Keep trying until `connectTimeoutMs` while the cluster is down. */
	wait?: boolean;
	/** The default timeout of an operation. Default 10,000. */
	timeoutMs?: number;
	/** Further calls wait for room. Default 4,096. */
	inFlightMax?: number;
	/** Receives lines about connections and certificates. Without it, `NODE_DEBUG=domicile` prints them. */
	log?: (level: LogLevel, message: string) => void;
	/** Aborts the attempt to connect. It has no effect afterwards. */
	signal?: AbortSignal;
}

export interface Options {
	timeoutMs?: number;
	/** Ends the call with CancelledError, or with UnknownOutcomeError if a write may apply. */
	signal?: AbortSignal;
	/** Records what the call has seen or written. */
	session?: Session;
	/** Fail with PolicyMismatchError unless the key is bound to this policy. */
	policy?: string;
	/** W3C Trace Context. A malformed one is ignored. */
	traceparent?: string | null;
}

export interface ReadOptions extends Options {
	/** Default `strong`. `session` needs a session, and `bounded` needs `stalenessMaxMs`. */
	read?: 'strong' | 'session' | 'bounded' | 'nearest';
	stalenessMaxMs?: number;
}

export interface ReadFor {
	/** The place of the party that the read is for. `read_from` must allow it too. */
	readFor?: string;
}

export interface DeleteOptions extends Options {
	/** The place of the party that the write is for. `write_from` must allow it too. */
	writtenFor?: string;
}

export interface WriteOptions extends DeleteOptions {
	/** Default: the policy's TTL. `Infinity` never expires. */
	ttlMs?: number;
	/** Instead of `ttlMs`. A number is milliseconds since 1970. */
	expiresAt?: Date | number;
	/** The policy that becomes the home of the key's subject, if it has none. */
	home?: string;
	/** Like `home`, but the write fails with PolicyMismatchError if a subject has another home. */
	requireHome?: string;
}

/** Inclusive bounds of a sum. */
export interface Bounds {
	min?: number | bigint;
	max?: number | bigint;
}

/** The expiry options apply only if the key is new. */
export interface AddOptions extends WriteOptions, Bounds {}

export interface ListOptions extends ReadOptions, ReadFor {
	/** Whole keys: `start <= key < end` and `after < key`, in either direction. */
	start?: Bytes;
	end?: Bytes;
	after?: Bytes;
	/** Only what this policy stores. */
	home?: string;
	/** The most rows in all. */
	limit?: number;
	/** Rows per request. Default 1,000. */
	pageSize?: number;
	/** From a page with the same prefix, home and direction. */
	cursor?: string;
}

export interface ScanOptions extends ListOptions {
	reverse?: boolean;
	/** Values are empty. */
	keysOnly?: boolean;
	/** With `home`: send it the prefix and bounds, which name no subject before their first `{`. */
	index?: boolean;
}

export interface WatchOptions extends Pick<Options, 'signal' | 'policy' | 'timeoutMs'> {
	/** Resume from an earlier watch's token. Without one, the first event is a gap. */
	token?: Bytes;
	/** Only the keys that this policy stores. */
	home?: string;
}

export interface UploadOptions extends WriteOptions {
	/** Fail with ConflictError unless the key has this version (`0n`: absent) at the commit. */
	ifVersion?: bigint;
	/** The cluster discards an upload that sends nothing for this long. Default 10 minutes. */
	idleTimeoutMs?: number;
}

export interface DownloadOptions extends ReadOptions, ReadFor {
	offset?: number;
	/** Default: to the end. With 0, only the metadata is read. */
	length?: number;
}

export interface EraseOptions extends DeleteOptions {
	/** Erase every key with this prefix. */
	prefix?: boolean;
	/** With false, resolve once every node has started. */
	wait?: boolean;
}

export interface Metadata {
	version: bigint;
	/** Bytes of the whole value. */
	size: number;
	writtenAt: Date;
	expiresAt: Date | null;
	/** An upper bound on the age of the result; 0 for a strong read. */
	stalenessMs: number;
	/** The node that replied, such as `eu/ie/eu-west-1/a/n1`. Empty if unknown. */
	servedBy: string;
}

export interface Entry extends Metadata {
	/** Null for a large value, which only `download` can read. */
	value: Buffer | null;
}

export interface Row extends Entry {
	key: Buffer;
}

export interface WholeRow extends Row {
	value: Buffer;
}

export interface Page {
	rows: Row[];
	/** Continues the scan on any client; null at its end. It contains keys. */
	cursor: string | null;
}

export interface SubjectPage {
	subjects: Located[];
	/** Continues the list on any client; null at its end. It contains names. */
	cursor: string | null;
}

export interface WriteResult {
	version: bigint;
	/** Only one copy and the witness have acknowledged the write. */
	degraded: boolean;
	servedBy: string;
}

export interface DeleteResult extends Omit<WriteResult, 'version'> {
	existed: boolean;
}

export interface Client {
	/** Null if the key is absent. */
	get(key: Bytes, options?: ReadOptions & ReadFor): Promise<Buffer | null>;
	getEntry(key: Bytes, options?: ReadOptions & ReadFor): Promise<Entry | null>;
	/** Reads the keys as of one instant. A large value among several keys is a TooLargeError. */
	getMany(keys: readonly Bytes[], options?: Options & ReadFor): Promise<(Entry | null)[]>;
	put(key: Bytes, value: Bytes, options?: WriteOptions): Promise<WriteResult>;
	/** Fails with ConflictError unless the key has this version (`0n`: absent). */
	compareAndSet(key: Bytes, version: bigint, value: Bytes, options?: WriteOptions): Promise<WriteResult>;
	/**
	 * Adds to a counter atomically, and returns the sum in the type of the amount. Fails with OutOfBoundsError if the
	 * sum would pass a bound, or not be exact in that type.
	 */
	add<T extends number | bigint>(key: Bytes, amount: T,
		options?: AddOptions): Promise<T extends bigint ? bigint : number>;
	delete(key: Bytes, options?: DeleteOptions): Promise<DeleteResult>;
	/** Keys in byte order. The timeout applies to each page. */
	scan(prefix: Bytes, options?: ScanOptions): AsyncGenerator<Row, void, undefined>;
	/**
	 * Up to `limit` rows of `scan`, and a cursor that continues after them. A page of at most 1,000 and `pageSize`
	 * rows shows each shard at one instant, and may be short although more follow.
	 */
	scanPage(prefix: Bytes, options: ScanOptions & { limit: number }): Promise<Page>;
	watch(prefix: Bytes, options?: WatchOptions): Watch;
	/**
	 * Runs `body`, commits its writes atomically, and resolves to its result. After a conflict it runs `body` again,
	 * until the timeout. It never does so after an unknown outcome. If `body` throws, nothing is written;
	 * it runs again only if it made several reads and they no longer hold. Each request gets the whole timeout.
	 * The commit waits for reads that `body` left open, and fails with InvalidError if `txn` is used after one of them.
	 */
	transaction<T>(body: (txn: Transaction) => T | Promise<T>, options?: WriteOptions & ReadFor): Promise<T>;
	/** Whether both keys are in one shard or subject, which makes a transaction on them cheaper. */
	keysTogether(a: Bytes, b: Bytes): boolean;
	/** Stores up to 5 GiB, for example from a Readable. If `source` fails, the key keeps its value. */
	upload(key: Bytes, source: UploadSource, options?: UploadOptions): Promise<WriteResult>;
	/** Streams one version of a value. Fails with NotFoundError if the key is absent. */
	download(key: Bytes, options?: DownloadOptions): Promise<Download>;
	/** Deletes a key and removes its bytes from every node's files. An incomplete receipt is on the error. */
	erase(key: Bytes, options?: EraseOptions): Promise<Receipt>;
	readonly subjects: Subjects;
	readonly aliases: Aliases;
	readonly feeds: Feeds;
	/** Replaces the credentials with others for the same cluster and place. Without `ca`, the CAs stay. */
	renew(credentials: Credentials): Promise<void>;
	/** Counters such as `calls_started`. */
	stats(): Record<string, number>;
	/** Lets open writes finish, unless none does for 2 s, and ends other calls with ClosedError. It may be repeated. */
	close(): Promise<void>;
	[Symbol.asyncDispose](): Promise<void>;
}

export type UploadSource = Bytes | Iterable<Bytes> | AsyncIterable<Bytes>;

export interface Download extends Readable {
	readonly metadata: Metadata;
}

export type TransactionRange = Pick<ScanOptions, 'start' | 'end' | 'limit' | 'reverse'>;

/**
 * Reads are strong, and see the transaction's own writes. `get` reads a key once, but `scan` may show a later state
 * than an earlier read. Such a run never commits.
 */
export interface Transaction {
	get(key: Bytes): Promise<Buffer | null>;
	getMany(keys: readonly Bytes[]): Promise<(Buffer | null)[]>;
	/**
	 * The keys with a prefix that lies within one subject or `{tag}`. The commit conflicts if a key has entered, left
	 * or changed in what was read. A key that the transaction writes has version `0n`.
	 */
	scan(prefix: Bytes, options?: TransactionRange & Pick<ScanOptions, 'keysOnly'>): Promise<Row[]>;
	/**
	 * Deletes at the commit what `scan` would return, and resolves to how many keys that is. Concurrent calls with
	 * overlapping prefixes run one after another.
	 */
	deletePrefix(prefix: Bytes, options?: TransactionRange): Promise<number>;
	/** Adds to a 64-bit counter at the commit, without reading it. The commit may fail with OutOfBoundsError. */
	add(key: Bytes, amount: number | bigint, bounds?: Bounds): void;
	/**
	 * `expiresAt` overrides the transaction's expiry for this key. `Infinity` never expires. With `keepTtl`, a key
	 * that exists keeps its own.
	 */
	put(key: Bytes, value: Bytes, options?: { expiresAt?: Date | number; keepTtl?: boolean }): void;
	delete(key: Bytes): void;
	/** Commit only if the key has this version (`0n`: absent). */
	expect(key: Bytes, version: bigint): void;
	/** If two runs in a row lose an alias to another subject, the transaction fails with ConflictError. */
	setAlias(alias: Bytes, subject: Bytes, options?: { expiresAt?: Date | number }): void;
	/** Does nothing unless the alias is this subject's. */
	deleteAlias(alias: Bytes, subject: Bytes): void;
	/** Set once this run's writes have been committed. */
	readonly committed: WriteResult | null;
}

/** `gone`: deleted or expired. `gap`: changes may have been missed, so read the keys again. */
export type WatchEvent = ({ type: 'put' } & Row) | { type: 'gone'; key: Buffer; version: bigint } | { type: 'gap' };

/** Waits for events without a time limit. Leaving a loop closes it. After an error it can go on, and misses nothing. */
export interface Watch extends AsyncIterableIterator<WatchEvent> {
	/** A watch resumed from here misses no event that was not yet yielded, but may repeat some that were. */
	readonly token: Buffer;
	/** Also ends a loop that is waiting. */
	close(): void;
}

export interface Subject {
	state: 'settled' | 'moving' | 'erasing' | 'unknown';
	home: string;
	/** Of a move in progress. */
	destination: string | null;
}

/** `subject` is a subject's name or any of its keys. */
export interface Subjects {
	/** Null if the subject has no home. */
	get(subject: Bytes, options?: ReadOptions & ReadFor): Promise<Subject | null>;
	/** Gives a subject its first home. Fails with ConflictError if it has another. */
	set(subject: Bytes, policy: string, options?: DeleteOptions): Promise<void>;
	/** The same for up to 10,000 pairs of subject and policy. Resolves to null or an error for each. */
	setMany(homes: Iterable<readonly [Bytes, string]>,
		options?: Omit<Options, 'policy'>): Promise<(DomicileError | null)[]>;
	/** Queues a move, which the cluster finishes without the caller. */
	move(subject: Bytes, policy: string, options?: DeleteOptions): Promise<void>;
	/** Queues an erasure, which the cluster finishes without the caller. A subject without a home is no error. */
	erase(subject: Bytes, options?: DeleteOptions): Promise<void>;
	/** Waits until no move or erasure is in progress. */
	wait(subject: Bytes, options?: ReadOptions & ReadFor): Promise<Subject | null>;
	/** Waits, then removes the subject's bytes from its former homes. `home` is null after an erasure. */
	receipt(subject: Bytes, home: string | null, options?: DeleteOptions): Promise<Receipt>;
	/** Places a legal hold, which defers erasures, and resolves to its ID. With `preserve`, no key can be changed. */
	hold(subject: Bytes, reason: string,
		options?: DeleteOptions & { preserve?: boolean; until?: Date | number }): Promise<bigint>;
	/** Releases a legal hold. Fails with NotFoundError if the subject has none with this ID. */
	release(subject: Bytes, id: bigint, options?: DeleteOptions): Promise<void>;
	/** The subject's legal holds and deferred erasures, as JSON. */
	holds(subject: Bytes, options?: Options & ReadFor): Promise<string>;
	/** The subjects that have keys or aliases, by name. `prefix` is that of a subject binding. */
	list(prefix: Bytes, options?: ListOptions): AsyncGenerator<Located, void, undefined>;
	/** Like `scanPage`, for `list`. */
	listPage(prefix: Bytes, options: ListOptions & { limit: number }): Promise<SubjectPage>;
	/** All keys as of one instant, with each large value whole in memory. After ConflictError, start again. */
	export(subject: Bytes, options?: Options & ReadFor): AsyncGenerator<WholeRow, void, undefined>;
}

/** A subject's name, and the policy that is its home. */
export interface Located {
	subject: Buffer;
	home: string;
}

/** Second names of subjects, such as email addresses, that are unique in the cluster. */
export interface Aliases {
	/** Fails with ConflictError if another subject has the alias. */
	set(alias: Bytes, subject: Bytes, options?: DeleteOptions & Pick<WriteOptions, 'home' | 'requireHome'>): Promise<void>;
	get(alias: Bytes, options?: ReadOptions & ReadFor): Promise<Located | null>;
	/** Resolves to whether it existed. */
	delete(alias: Bytes, options?: DeleteOptions): Promise<boolean>;
	/** A subject's aliases, sorted. */
	list(subject: Bytes, options?: ReadOptions & ReadFor): Promise<Buffer[]>;
}

export type FeedOptions = Pick<Options, 'signal' | 'timeoutMs'>;

export interface FeedCreateOptions extends FeedOptions {
	/** Only the changes in this policy. */
	home?: string;
	/** Begin with a put for each existing key. */
	existing?: boolean;
	/** Bounds the unacknowledged events in each shard. */
	maxBytes?: number;
}

export interface FeedInfo {
	name: string;
	prefix: Buffer;
	home: string | null;
	/** The only principal that may acknowledge. */
	consumer: string | null;
	/** `unknown` if a shard did not answer. */
	state: 'active' | 'lost' | 'unknown';
	existing: boolean;
	maxBytes: number;
	lagBytes: number;
	/** The age of the oldest unacknowledged event. */
	lagMs: number;
	/** Used in the shard that is closest to losing events. */
	retentionPercent: number;
}

/** Named, durable positions in the changes under a prefix. */
export interface Feeds {
	/** Safe to repeat. Fails with ConflictError if a different feed has the name. */
	create(name: string, prefix: Bytes, options?: FeedCreateOptions): Promise<void>;
	/** Also discards its unacknowledged events. Resolves to whether it existed. */
	delete(name: string, options?: FeedOptions): Promise<boolean>;
	list(options?: FeedOptions): Promise<FeedInfo[]>;
	/** Reads from the first unacknowledged event. The first poll replaces the feed's earlier consumers. */
	open(name: string): Feed;
}

/**
 * For `left`, `arrived` and `erased`, the key is a subject's name. `mark`: every change up to the version has been
 * delivered. An event is out of date if its key, or a departure of its subject, has had a higher `position`.
 */
export type FeedEvent =
	| ({ type: 'put' } & FeedOrigin & Row)
	| ({ type: 'delete' | 'expire' | 'left' | 'arrived' | 'erased'; key: Buffer; version: bigint } & FeedOrigin)
	| { type: 'mark'; version: bigint; position: bigint };

export interface FeedOrigin {
	home: string;
	/** The name of the key's subject, if it has one. */
	subject: Buffer | null;
	position: bigint;
}

/** A sink should refuse a batch if it has seen a higher `generation`, which is that of the consumer. */
export type FeedBatch = FeedEvent[] & { readonly generation: bigint };

/**
 * Iterates over batches, through outages and until it is closed. Apply each in order, make that durable, and then
 * await `ack`. If a loop ends before that, the next loop gets its batches again.
 */
export interface Feed extends AsyncIterable<FeedBatch> {
	/**
	 * Awaits the handler for each batch and then acknowledges that, through outages and until `close`. An error of
	 * the handler is passed on, and its batch is delivered again. ReplacedError means that a newer consumer has
	 * taken over.
	 */
	consume(handler: (batch: FeedBatch) => unknown): Promise<void>;
	/** Has the unacknowledged batches delivered again. Use it when one of them could not be applied. */
	rewind(): void;
	/**
	 * The next batch, which is empty after the timeout or `close`. After an abort or error, the next poll misses
	 * nothing. Do not abandon the promise, as `Promise.race` does: its batch counts as received. ConflictError means
	 * that the feed has lost events.
	 */
	poll(options?: FeedOptions): Promise<FeedBatch>;
	/** Acknowledges all batches so far. Fails with InvalidError while a poll is open. */
	ack(options?: FeedOptions): Promise<void>;
	/** Every change from before the first poll has been returned. */
	readonly caughtUp: boolean;
	/** Also ends a loop that is waiting. It acknowledges nothing. */
	close(): void;
}

/** Gives `read: 'session'` read-your-writes and monotonic reads. Its token carries it to another process. */
export class Session {
	constructor(token?: Bytes);
	readonly token: Buffer;
	/** Adds what another session has seen. */
	merge(token: Bytes): void;
}

export class DomicileError extends Error {
	constructor(message?: string, options?: { cause?: unknown });
	/** The C library's status, such as `DOM_CONFLICT`. */
	code: string;
	/** The call may have changed data, or may yet do so. */
	maybeApplied: boolean;
	/** Nothing happened, and the same call may succeed later. */
	retryable: boolean;
	/** Of an erasure that not every node has confirmed. */
	receipt: Receipt | null;
}
export class NotFoundError extends DomicileError {}
export class ResidencyRefusedError extends DomicileError {}
export class PolicyMismatchError extends DomicileError {}
export class QuorumUnavailableError extends DomicileError {}
export class UnknownOutcomeError extends DomicileError {}
export class TimedOutError extends DomicileError {}
export class BusyError extends DomicileError {}
export class TooLargeError extends DomicileError {}
export class InvalidError extends DomicileError {
	/** The key at fault, if known, such as a counter whose value is no integer. */
	key: Buffer | null;
}
export class CannotConnectError extends DomicileError {}
export class ClosedError extends DomicileError {}
export class ConflictError extends DomicileError {
	/** The current version; `0n` if the key is absent. */
	version: bigint;
	/** In a transaction, the key that differs or the alias that is taken. */
	key: Buffer | null;
}
export class NoMemoryError extends DomicileError {}
/** Nothing happened. After an abort, `name` is `AbortError` and `cause` is the signal's reason. */
export class CancelledError extends DomicileError {}
export class AccessDeniedError extends DomicileError {}
/** A newer consumer has taken over the feed. Opening the feed again would take it back. */
export class ReplacedError extends DomicileError {}
/** A legal hold or retention keeps the key, so nothing was written. From an erasure: it is deferred. */
export class HeldError extends DomicileError {}
/** The sum of add() would have passed a bound, so nothing was changed. */
export class OutOfBoundsError extends DomicileError {
	/** The counter's current value. It is a number if the amount was one, and it is exact. */
	value: number | bigint;
	key: Buffer | null;
}
