// Exactly-once writes, self-renewing locks and caches for paxoskv.  See docs/using/libraries.md.  All times are in milliseconds.

/** No node has served the call in time, or the client is closed.  If it was a write, it was not applied. */
export class Unavailable extends Error {}

/** The write may have been applied, or may be later.  Repeat it with the request ID, or pass that to paxos_outcome(). */
export class UnknownOutcome extends Error {
  constructor(requestId: string, cause: unknown);
  readonly requestId: string;
}

export interface Options {
  /** For a call; 30 s by default. */
  timeout?: number;
  /** For each attempt; 3 s by default. */
  nodeTimeout?: number;
  /** Gets a message for each failed attempt; console.warn by default. */
  warn?: (message: string) => void;
}

export interface LockOptions {
  /** 10 s by default. */
  ttl?: number;
  /** Cancels the wait. */
  signal?: AbortSignal;
}

export class Client {
  /** Takes a connection URL for each node. */
  constructor(nodes: string[], options?: Options);
  /** Returns the rows of a statement that is safe to repeat. */
  read: <Row = Record<string, any>>(sql: string, values?: unknown[]) => Promise<Row[]>;
  /**
   * Runs a statement with one write exactly once, and returns its value.  The request ID is passed as an additional,
   * last parameter.  After any error but UnknownOutcome, this call has written nothing.
   */
  write: <Value = any>(sql: string, values?: unknown[], options?: { requestId?: string }) => Promise<Value>;
  /** Creates a lease for keys that should disappear with this process. */
  lease: (options?: { ttl?: number }) => Promise<Lease>;
  /** Takes the lock, or returns null if it is held. */
  tryLock: (name: string, options?: { ttl?: number }) => Promise<Lease | null>;
  /** Waits for the lock, also through outages. */
  lock: (name: string, options?: LockOptions) => Promise<Lease>;
  /** Waits for the lock, and publishes the value in the key leader/NAME for as long as it is held. */
  elect: (name: string, value: string, options?: LockOptions) => Promise<Lease>;
  /** Returns a copy of the keys with these prefixes, as soon as it is complete. */
  cache: (prefixes: string[], options?: { partition?: string }) => Promise<Cache>;
  /** Ends all calls and caches.  Leases that were not released are lost, and expire. */
  close: () => void;
}

/** A lease or lock that renews itself. */
export interface Lease {
  /** The number of the lease, and a lock's fencing token.  Like any bigint, it arrives as a string. */
  readonly token: string;
  /** Is aborted before the lease can expire, and when it is released. */
  readonly lost: AbortSignal;
  /** Reads the clock, so it is right even just after the process was paused or the event loop blocked. */
  readonly held: boolean;
  /** Writes a key that is deleted when the lease ends, and returns the revision. */
  put: (key: string, value: string, partition?: string) => Promise<string>;
  /** Ends the lease.  If no node answers, it is left to expire. */
  release: () => Promise<void>;
}

/** A copy of keys as of one revision. */
export interface Cache {
  /** Is false while the watch is interrupted, and once it has ended. */
  readonly current: boolean;
  get: (key: string) => string | undefined;
  snapshot: () => Map<string, string>;
  /** Yields a snapshot now and after each change, until the cache is closed.  A slow reader skips to the latest. */
  snapshots: () => AsyncIterable<Map<string, string>>;
  close: () => void;
}
