// The functions of addon/addon.c. Flags are 0 or 1, and 64-bit integers are bigints.
import type { Channel } from './channel';
import type { Bytes, FeedInfo } from './domicile';
import type { Result, Row } from './results';

export interface Handle<Kind> {
	readonly kind: Kind;
}
export type Options = import('./validate').CallOptions | undefined;
export type Outcome = Result | Buffer | null;
/** Starts a call, whose outcome `take` later returns with `id`. */
export type Operation<Args extends unknown[]> = (channel: Channel, options: Options, id: number, ...args: Args) => void;
/**
 * An expectation has a version, a put has a value, and a delete has neither. With `claim`, the key is an alias to set
 * (1) or delete (0), and the value its subject. An `addition` is an amount and two bounds, in two's complement. With
 * `condition`, the key is a prefix that was scanned.
 */
export type Step = {
	key: Buffer; version?: bigint; value?: Buffer; expiresAt?: bigint; claim?: number; addition?: bigint[];
	condition?: Buffer;
};
export type Range = {
	prefix: Bytes; start?: Bytes; end?: Bytes; home?: string; reverse?: number; keysOnly?: number; index?: number;
};
export type EventFields = { home: string; subject: Buffer | null; position: bigint };
/** A dom_feed_info. */
export type FeedFields = Omit<FeedInfo, 'name' | 'prefix' | 'existing'> & { flags: number };

export interface Addon {
	open(channel: Channel): void;
	/** Flattened pairs: a call's id and outcome, or a log level and message. */
	take(channel: Channel, result: typeof Result, row: typeof Row): (number | Outcome | string)[];
	cancel(channel: Channel, id: number): void;
	/** At most once for a channel. */
	shutdown(channel: Channel): Promise<void>;
	release(channel: Channel): void;
	stats(channel: Channel): Record<string, number>;
	keysTogether(channel: Channel, a: Bytes, b: Bytes): number;
	isRetryable(status: number): number;
	sessionNew(): Handle<'session'>;
	sessionImport(session: Handle<'session'>, token: Bytes): void;
	sessionExport(session: Handle<'session'>): Buffer;
	watchNew(channel: Channel, prefix: Bytes, token: Bytes, home?: string): Handle<'watch'>;
	watchToken(watch: Handle<'watch'>): Buffer;
	feedNew(channel: Channel, name: string): Handle<'feed'>;
	feedRewind(feed: Handle<'feed'>): void;
	feedGeneration(feed: Handle<'feed'>): bigint;
	uploadNew(channel: Channel, options: Options, key: Bytes, version?: bigint, idleMs?: number): Handle<'upload'>;
	downloadNew(channel: Channel, options: Options, key: Bytes): Handle<'download'>;
	free(handle: Handle<string>): void;

	connect: Operation<[options: object]>;
	renew: Operation<[ca?: string, cert?: string, key?: string]>;
	/** The only operation whose outcome can be a Buffer or null. */
	getValue: Operation<[key: Bytes]>;
	get: Operation<[key: Bytes]>;
	getMany: Operation<[keys: Bytes[]]>;
	txnRead: Operation<[keys: Bytes[]]>;
	txnCheck: Operation<[steps: Step[]]>;
	txnSnapshot: Operation<[steps: Step[]]>;
	txnScan: Operation<[range: Range, cursor: undefined, limit: number, writes: Step[]]>;
	put: Operation<[key: Bytes, value: Bytes]>;
	cas: Operation<[key: Bytes, version: bigint, value: Bytes]>;
	add: Operation<[key: Bytes, amount: bigint, min: bigint, max: bigint]>;
	delete: Operation<[key: Bytes]>;
	scan: Operation<[range: Range, cursor: string | undefined, limit: number]>;
	erase: Operation<[key: Bytes, prefix: number, wait: number]>;
	commit: Operation<[steps: Step[]]>;
	watchNext: Operation<[watch: Handle<'watch'>]>;
	uploadWrite: Operation<[upload: Handle<'upload'>, data: Bytes]>;
	uploadCommit: Operation<[upload: Handle<'upload'>]>;
	downloadRead: Operation<[download: Handle<'download'>, offset: bigint, length: bigint]>;
	subjectSet: Operation<[subject: Bytes, policy: string]>;
	subjectSetMany: Operation<[pairs: Bytes[][]]>;
	subjectGet: Operation<[subject: Bytes]>;
	subjectMove: Operation<[subject: Bytes, policy: string]>;
	subjectErase: Operation<[subject: Bytes]>;
	subjectWait: Operation<[subject: Bytes]>;
	subjectReceipt: Operation<[subject: Bytes, home?: string]>;
	subjectHold: Operation<[subject: Bytes, reason: string, preserve: number, untilMs: bigint]>;
	subjectRelease: Operation<[subject: Bytes, id: bigint]>;
	subjectHolds: Operation<[subject: Bytes]>;
	subjectList: Addon['scan'];
	subjectExport: Operation<[subject: Bytes, cursor?: string]>;
	aliasSet: Operation<[alias: Bytes, subject: Bytes]>;
	aliasGet: Operation<[alias: Bytes]>;
	aliasDelete: Operation<[alias: Bytes]>;
	aliasList: Operation<[subject: Bytes]>;
	feedCreate: Operation<[name: string, prefix: Bytes, existing: number, maxBytes: bigint]>;
	feedDelete: Operation<[name: string]>;
	feedList: Operation<[]>;
	feedNext: Operation<[feed: Handle<'feed'>]>;
	feedAck: Operation<[feed: Handle<'feed'>]>;
}
