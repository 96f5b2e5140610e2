// Keys, exactly-once writes, self-renewing locks, watches and caches for paxoskv.  See docs/using/libraries.md.
// All times are in milliseconds.  After any error but UnknownOutcome, a call has written nothing.

/** No node has served the call in time, or it was aborted, or the client is closed.  If it was a write, it was not applied. */
export class Unavailable extends Error {}

/** The write may have been applied, or may be later.  Repeat it with the request ID, or pass that to paxos_outcome(). */
export class UnknownOutcome extends Error {
  constructor(requestId: string, cause: unknown);
  readonly requestId: string;
}

/** Decodes a value that was written as bytes.  Any other value gives its UTF-8. */
export function asBytes(value: string): Uint8Array;

export type Value = string | Uint8Array;

export interface Options {
  /** For a call; 30 s by default. */
  timeout?: number;
  /** For each attempt; 3 s by default. */
  nodeTimeout?: number;
  /** Gets a message for each failed attempt; console.warn by default. */
  warn?: (message: string) => void;
  /** Returns a new pg.Client for a node's URL, which the library then connects. */
  connect?: (url: string) => object | Promise<object>;
}

export interface ReadOptions {
  /** "default" by default. */
  partition?: string;
  signal?: AbortSignal;
}

export interface WriteOptions extends ReadOptions {
  /** Repeats a write whose outcome is unknown. */
  requestId?: string;
}

export interface LockOptions {
  /** 10 s by default. */
  ttl?: number;
  /** Cancels the wait. */
  signal?: AbortSignal;
}

/** A condition of a transaction, as in paxos_txn(). */
export type Check =
  | { lease: string }
  | { lock: string; token: string }
  | ({ key: string; partition?: string; compare?: '=' | '!=' | '<' | '<=' | '>' | '>=' } & (
      | { exists: boolean }
      | { value: Value | number }
      | { revision: number }
      | { create_revision: number }
    ));

/** An operation of a transaction, as in paxos_txn(), except that the TTL is in milliseconds.  "lease" is a lease's token. */
export type Operation = { partition?: string } & (
  | { op: 'put'; key: string; value: Value; ttl?: number | 'keep'; lease?: string }
  | { op: 'increment'; key: string; by?: number; ttl?: number | 'keep' }
  | { op: 'delete' | 'get'; key: string }
  | { op: 'delete_prefix'; prefix: string }
  | { op: 'delete_range'; start_key?: string; end_key?: string }
);

export interface Outcome {
  succeeded: boolean;
  revision: number;
  results: { key?: string; exists?: boolean; value?: string; revision?: number; create_revision?: number; deleted?: boolean | number }[];
}

/** What has happened through a revision, from which a later watch can resume. */
export interface Changes {
  revision: number;
  /** If true, the events are all keys that exist. */
  reset: boolean;
  /** A delete has the value that the key had. */
  events: { kind: 'put' | 'delete'; key: string; value: string; revision: number }[];
}

export class Client {
  /** Takes a connection URL for each node. */
  constructor(nodes: string[], options?: Options);
  get: (key: string, options?: ReadOptions) => Promise<string | undefined>;
  getBytes: (key: string, options?: ReadOptions) => Promise<Uint8Array | undefined>;
  /** Returns the keys with the prefix as of one moment, in bytewise order. */
  getPrefix: (prefix: string, options?: ReadOptions & { limit?: number }) => Promise<Map<string, string>>;
  /** Returns the revision.  The key is deleted after the TTL, or when the lease with that token ends. */
  put: (key: string, value: Value, options?: WriteOptions & { ttl?: number; lease?: string }) => Promise<number>;
  /** Returns whether the key existed. */
  delete: (key: string, options?: WriteOptions) => Promise<boolean>;
  /** Sets the key if it has the expected value, or for undefined, if it does not exist.  Returns whether it did. */
  cas: (key: string, expected: Value | undefined | null, value: Value, options?: WriteOptions) => Promise<boolean>;
  /** Adds 1 or "by", and returns the sum, which must be a safe integer.  A TTL that is already running stays as it is. */
  increment: (key: string, options?: WriteOptions & { by?: number; ttl?: number }) => Promise<number>;
  /** Sets the keys atomically.  Returns the revision, or 0 if there are none. */
  batch: (pairs: Record<string, Value> | Map<string, Value>, options?: WriteOptions) => Promise<number>;
  /** Atomically runs the first operations if all checks hold, and otherwise the others. */
  txn: (checks: Check[], then: Operation[], otherwise?: Operation[], options?: WriteOptions) => Promise<Outcome>;
  /** Returns the rows of a statement, which runs in a read-only transaction. */
  read: <Row = Record<string, any>>(sql: string, values?: unknown[], options?: { signal?: AbortSignal }) => Promise<Row[]>;
  /** Runs a statement with one write exactly once, and returns its value.  The request ID is an additional, last parameter. */
  write: <Result = any>(sql: string, values?: unknown[], options?: { requestId?: string; signal?: AbortSignal }) => Promise<Result>;
  /** Creates a lease for keys that should disappear with this process. */
  lease: (options?: LockOptions) => Promise<Lease>;
  /** Takes the lock, or returns null if it is held. */
  tryLock: (name: string, options?: LockOptions) => Promise<Lease | null>;
  /** Waits for the lock, also through outages. */
  lock: (name: string, options?: LockOptions) => Promise<Lease>;
  /** Waits for the lock, and publishes the value in the key leader/NAME for as long as it is held. */
  elect: (name: string, value: Value | number | bigint, options?: LockOptions) => Promise<Lease>;
  /** Yields the changes after a revision, or else all keys and then their changes, until it is aborted or the client is closed. */
  watch: (prefixes: string[], options?: ReadOptions & { after?: number }) => AsyncGenerator<Changes, void>;
  /** Returns a copy of the keys with these prefixes, as soon as it is complete.  The signal cancels only that wait. */
  cache: (prefixes: string[], options?: ReadOptions) => Promise<Cache>;
  /** Ends all calls, watches and caches.  Leases that were not released are lost, and expire. */
  close: () => void;
}

/** A lease or lock that renews itself. */
export interface Lease {
  /** The number of a lease, and the fencing token of a lock.  Like any bigint of node-postgres, it is a string. */
  readonly token: string;
  /** Is aborted before the lease can expire, and when it is released. */
  readonly lost: AbortSignal;
  /** Reads the clock, so it is right even just after the process was paused or the event loop blocked. */
  readonly held: boolean;
  /** Writes a key that is deleted when the lease ends, and returns the revision. */
  put: (key: string, value: Value | number | bigint, partition?: string) => Promise<string>;
  /** Ends the lease.  If no node answers, it is left to expire. */
  release: () => Promise<void>;
}

/** A copy of keys as of one revision. */
export interface Cache {
  /** Whether a node with a majority has recently confirmed the copy.  Reads the clock, so it is right even after a pause. */
  readonly current: boolean;
  readonly revision: number;
  get: (key: string) => string | undefined;
  snapshot: () => Map<string, string>;
  /** Waits until the copy has that revision, or else all writes that have been acknowledged. */
  waitFor: (revision?: number | string) => Promise<void>;
  /** Yields all keys, and then those that have changed since, with undefined for a deleted one, until the cache is closed. */
  changes: () => AsyncIterable<Map<string, string | undefined>>;
  /** Yields a snapshot now and after each change, until the cache is closed.  A slow reader skips to the latest. */
  snapshots: () => AsyncIterable<Map<string, string>>;
  close: () => void;
}
