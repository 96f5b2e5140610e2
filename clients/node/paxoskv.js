// The implementation of index.d.ts, which documents the interface, on node-postgres.
'use strict';

const { EventEmitter, once, setMaxListeners } = require('node:events');
const timers = require('node:timers/promises');
const pg = require('pg');

/** @import * as api from './index' */

// After these SQLSTATEs, as after a lost connection, a write may have been applied.
const IN_DOUBT = ['08006', '08P01', '40003', '57P01', '57P02', '57P03'];
// After these it was not, but another attempt may succeed.  A standby answers 25006 to a role that it does not relay.
const REFUSED = ['25006', '40001', '53000', '53100', '55000', '57014', 'XX000', 'XX001'];
// With shards, even a new request ID can have expired.  A write replaces it, unless an attempt is in doubt.
const ID_EXPIRED = '72KV1';
const RENEWALS_MAX = 10;
// The limit on concurrent reads and writes, and on idle connections.
const POOL_SIZE = 10;
// A holder relies on this share of a TTL.  The rest allows for clock drift, and gives it time to stop.
const SAFE_SHARE = 0.9;
const DEFAULT_TTL = 10_000;
// A longer timer would fire at once.
const MAX_DELAY = 2 ** 31 - 1;

class Unavailable extends Error {
  name = 'Unavailable';
}

class UnknownOutcome extends Error {
  name = 'UnknownOutcome';

  /** @param {string} requestId @param {unknown} cause */
  constructor(requestId, cause) {
    super(`the outcome of request ${requestId} is unknown`, { cause });
    this.requestId = requestId;
  }
}

const now = () => performance.now();

/** @type {(error: unknown, ...states: string[]) => boolean} */
const hasState = (error, ...states) => error instanceof pg.DatabaseError && states.includes(error.code ?? '');

/** Resolves to false if the signal is aborted. @type {(delay: number, signal: AbortSignal) => Promise<boolean>} */
const sleep = (delay, signal) => timers.setTimeout(Math.max(delay, 0), true, { signal }).catch(() => false);

/** Returns a controller that is aborted with any of the signals. @param {(AbortSignal | undefined)[]} signals */
function dependent(...signals) {
  const controller = new AbortController();
  const abort = () => controller.abort();
  for (const signal of signals) signal?.addEventListener('abort', abort);
  controller.signal.addEventListener('abort', () => signals.forEach((s) => s?.removeEventListener('abort', abort)));
  if (signals.some((signal) => signal?.aborted)) abort();
  return controller;
}

class Connection {
  isBroken = false;
  /** @type {NodeJS.Timeout | undefined} */
  #alarm;

  /** @param {string} url */
  constructor(url) {
    this.driver = new pg.Client({ connectionString: url });
    this.driver.on('error', () => (this.isBroken = true));
  }

  async connect() {
    await this.driver.connect().catch((error) => {
      this.isBroken = true;
      throw error;
    });
  }

  /** @type {(sql: string, ...values: unknown[]) => Promise<any>} */
  async value(sql, ...values) {
    return (await this.driver.query({ text: sql, values, rowMode: 'array' })).rows[0]?.[0];
  }

  /** @param {unknown} error */
  isInDoubt(error) {
    if (this.isBroken || !(error instanceof pg.DatabaseError)) return this.isBroken;
    // A wrong number of parameters is reported as 08P01 too.
    return (hasState(error, ...IN_DOUBT) && error.routine !== 'exec_bind_message') || error.severity === 'FATAL';
  }

  /** Replaces the previous alarm. @param {number} delay */
  setAlarm(delay) {
    clearTimeout(this.#alarm);
    if (delay <= MAX_DELAY) this.#alarm = setTimeout(() => this.interrupt('the node has not answered in time'), delay);
  }

  /** Makes the running statement fail.  A cancel request would need an answer from the server. @param {string} why */
  interrupt(why) {
    this.isBroken = true;
    this.driver.connection.stream.destroy(new Error(why));
  }

  close() {
    this.driver.end();
    this.driver.connection.stream.destroy(); // A silent node would never close its side.
  }
}

/** Keeps connections to one node, and moves on to the next when that fails. */
class Nodes {
  #urls;
  #turn = 0;
  /** @type {Connection[]} */
  #idle = [];
  #closer = new AbortController();
  closed = this.#closer.signal;

  /** @param {string[]} urls @param {api.Options} options */
  constructor(urls, { timeout = 30_000, nodeTimeout = 3000, warn = console.warn }) {
    this.#urls = [...urls];
    this.warn = warn;
    this.timeout = timeout;
    this.nodeTimeout = nodeTimeout;
    setMaxListeners(0, this.closed);
  }

  /**
   * Tries one node after another, each for at most the limit, until the deadline or the signal.
   * @template T
   * @param {(connection: Connection) => Promise<T>} attempt
   * @param {{ deadline?: number, limit?: number, signal?: AbortSignal }} [options]
   */
  async retry(attempt, { deadline = now() + this.timeout, limit = Infinity, signal } = {}) {
    const stop = dependent(this.closed, signal);
    let cause;
    try {
      for (let pause = 50; now() < deadline && !stop.signal.aborted; pause = Math.min(2 * pause, 400)) {
        const turn = this.#turn;
        const idle = this.#idle.pop();
        const connection = idle ?? new Connection(this.#urls[turn % this.#urls.length]);
        const interrupt = () => connection.interrupt('the call was canceled');
        stop.signal.addEventListener('abort', interrupt);
        connection.setAlarm(Math.min(deadline - now(), limit, this.nodeTimeout));
        try {
          if (!idle) await connection.connect();
          return await attempt(connection);
        } catch (error) {
          if (!hasState(error, ...REFUSED) && !connection.isInDoubt(error)) throw error;
          cause = error;
          connection.isBroken = true;
        } finally {
          stop.signal.removeEventListener('abort', interrupt);
          this.#giveBack(turn, connection);
        }
        if (stop.signal.aborted) break;
        this.warn(`paxoskv: node ${(turn % this.#urls.length) + 1} of the list: ${cause}`);
        this.#leave(turn);
        await sleep(Math.min(pause, deadline - now()), stop.signal);
      }
    } finally {
      stop.abort();
    }
    throw new Unavailable(this.closed.aborted ? 'the client is closed' : `no node is available: ${cause}`, { cause });
  }

  close() {
    this.#closer.abort();
    this.#leave(this.#turn);
  }

  /** @param {number} turn @param {Connection} connection */
  #giveBack(turn, connection) {
    connection.setAlarm(Infinity);
    // An idle connection must not keep the program running.  While it is in use, its alarm does.
    /** @type {import('node:net').Socket} */ (connection.driver.connection.stream).unref();
    if (!connection.isBroken && turn === this.#turn && this.#idle.length < POOL_SIZE) this.#idle.push(connection);
    else connection.close();
  }

  /** @param {number} turn */
  #leave(turn) {
    if (turn !== this.#turn) return; // Another call has moved on already.
    this.#turn++;
    for (const connection of this.#idle.splice(0)) connection.close();
  }
}

class Client {
  #nodes;
  #freeSlots = POOL_SIZE;
  /** @type {((value?: unknown) => void)[]} */
  #waiting = [];

  /** @param {string[]} nodes @param {api.Options} [options] */
  constructor(nodes, options = {}) {
    if (!Array.isArray(nodes) || nodes.length === 0) throw new TypeError('nodes must be an array of connection URLs');
    this.#nodes = new Nodes(nodes, options);
  }

  /** @type {api.Client['read']} */
  read(sql, values = []) {
    return this.#call(async (connection) => (await connection.driver.query(sql, values)).rows);
  }

  /** @type {api.Client['write']} */
  async write(sql, values = [], { requestId } = {}) {
    // Otherwise the ID might land in another argument, such as the partition.
    if (!/request_id/i.test(sql)) throw new TypeError('the statement must pass its last parameter as request_id => ...');
    let isInDoubt = Boolean(requestId); // The caller may have used its ID before.
    try {
      return await this.#call(async (connection) => {
        for (let renewals = 0; ; renewals++) {
          // Unlike a UUID, this ID is refused if the cluster may have forgotten it, so no retry counts as a new write.
          requestId ||= await connection.value('SELECT paxos_request_id(expires => true)');
          try {
            return await connection.value(sql, ...values, requestId);
          } catch (error) {
            isInDoubt ||= connection.isInDoubt(error);
            if (isInDoubt || !hasState(error, ID_EXPIRED) || renewals === RENEWALS_MAX) throw error;
            requestId = undefined;
          }
        }
      });
    } catch (error) {
      // An error describes only the last attempt.
      throw isInDoubt && requestId ? new UnknownOutcome(requestId, error) : error;
    }
  }

  /** @type {api.Client['lease']} */
  async lease({ ttl = DEFAULT_TTL } = {}) {
    return /** @type {Lease} */ (await this.#acquire(ttl, 'SELECT paxos_lease($1)', [`${ttl} ms`]));
  }

  /** @type {api.Client['tryLock']} */
  tryLock(name, { ttl = DEFAULT_TTL } = {}) {
    return this.#acquire(ttl, 'SELECT paxos_try_lock($1, $2)', [name, `${ttl} ms`]);
  }

  /** @type {api.Client['lock']} */
  async lock(name, { ttl = DEFAULT_TTL, signal } = {}) {
    // The wait has rounds, because an endless one could not be told from a silent node.
    const wait = this.#nodes.nodeTimeout;
    const sql = "SELECT paxos_lock($1, $2) FROM set_config('lock_timeout', $3, true)";
    for (;;) {
      try {
        const lease = await this.#acquire(ttl, sql, [name, `${ttl} ms`, wait], { wait, deadline: Infinity, signal });
        if (lease) return lease;
      } catch (error) {
        signal?.throwIfAborted();
        if (!hasState(error, '55P03', '42704')) throw error;
      }
    }
  }

  /** @type {api.Client['elect']} */
  async elect(name, value, options) {
    for (;;) {
      const lease = await this.lock(name, options);
      let isLeader = false;
      try {
        await lease.put(`leader/${name}`, value);
        isLeader = lease.held && !options?.signal?.aborted;
        if (isLeader) return lease;
      } catch (error) {
        if (!(error instanceof Unavailable || error instanceof UnknownOutcome || hasState(error, '42704'))) throw error;
      } finally {
        if (!isLeader) await lease.release();
      }
    }
  }

  /** @type {api.Client['cache']} */
  async cache(prefixes, { partition = 'default' } = {}) {
    const cache = new Cache(this.#nodes, prefixes, partition);
    if ((await cache.snapshots().next()).done) throw new Unavailable('the client is closed');
    return cache;
  }

  close() {
    this.#nodes.close();
  }

  /** @template T @param {(connection: Connection) => Promise<T>} attempt */
  async #call(attempt) {
    const deadline = now() + this.#nodes.timeout;
    if (this.#freeSlots-- <= 0) await new Promise((resolve) => this.#waiting.push(resolve));
    try {
      return await this.#nodes.retry(attempt, { deadline });
    } finally {
      this.#freeSlots++;
      this.#waiting.shift()?.();
    }
  }

  /**
   * Needs no request ID: a lease whose reply was lost expires.
   * @param {number} ttl @param {string} sql @param {unknown[]} values
   * @param {{ wait?: number, deadline?: number, signal?: AbortSignal }} [options]
   */
  #acquire(ttl, sql, values, { wait = 0, ...options } = {}) {
    return this.#nodes.retry(async (connection) => {
      if (wait) connection.setAlarm(this.#nodes.nodeTimeout + wait);
      let sent = now();
      const token = await connection.value(sql, ...values);
      if (token === null) return null;
      // The TTL may have begun at any time since the statement was sent.
      while (now() - sent > ttl / 3) sent = await keepAlive(connection, token);
      return new Lease(this, this.#nodes, String(token), ttl, sent);
    }, options);
  }
}

/** Returns the time from which the lease is certain to last another TTL. @param {Connection} connection @param {string} token */
async function keepAlive(connection, token) {
  const sent = now();
  await connection.value('SELECT paxos_keep_alive($1)', token);
  return sent;
}

class Lease {
  #client;
  #nodes;
  #ttl;
  #loser;
  #deadline = 0;

  /** @param {Client} client @param {Nodes} nodes @param {string} token @param {number} ttl @param {number} sent */
  constructor(client, nodes, token, ttl, sent) {
    this.#client = client;
    this.#nodes = nodes;
    this.#ttl = Math.min(ttl, MAX_DELAY);
    this.#loser = dependent(nodes.closed);
    this.token = token;
    this.lost = this.#loser.signal;
    this.#renew(sent);
  }

  get held() {
    if (now() >= this.#deadline) this.#loser.abort();
    return !this.lost.aborted;
  }

  /** @type {api.Lease['put']} */
  put(key, value, partition = 'default') {
    return this.#client.write('SELECT paxos_lease_put($1, $2, $3::text, $4, request_id => $5)', [this.token, key, value, partition]);
  }

  async release() {
    this.#loser.abort();
    const deadline = now() + Math.min(this.#ttl, this.#nodes.timeout);
    try {
      await this.#nodes.retry((connection) => connection.value('SELECT paxos_end_lease($1)', this.token), { deadline });
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error;
    }
  }

  /** @param {number} sent */
  async #renew(sent) {
    // A silent node must leave time to try the others.
    const options = { deadline: Infinity, limit: this.#ttl / 5, signal: this.lost };
    do {
      this.#deadline = sent + SAFE_SHARE * this.#ttl;
      const alarm = setTimeout(() => this.#loser.abort(), this.#deadline - now());
      try {
        await sleep(sent + this.#ttl / 3 - now(), this.lost);
        sent = await this.#nodes.retry((connection) => keepAlive(connection, this.token), options);
      } catch (error) {
        this.#loser.abort(error);
      }
      clearTimeout(alarm);
    } while (this.held);
  }
}

class Cache {
  current = false;
  #nodes;
  #prefixes;
  #partition;
  #closer;
  #events = new EventEmitter().setMaxListeners(0);
  /** @type {Map<string, string>} */
  #keys = new Map();
  #version = 0;
  /** @type {string | null} */
  #seen = null;
  /** @type {unknown} */
  #failure;

  /** @param {Nodes} nodes @param {string[]} prefixes @param {string} partition */
  constructor(nodes, prefixes, partition) {
    if (!Array.isArray(prefixes)) throw new TypeError('prefixes must be an array');
    this.#nodes = nodes;
    this.#prefixes = [...prefixes];
    this.#partition = partition;
    this.#closer = dependent(nodes.closed);
    this.#run();
  }

  /** @param {string} key */
  get(key) {
    return this.#keys.get(key);
  }

  snapshot() {
    return new Map(this.#keys);
  }

  async *snapshots() {
    for (let version = 0; !this.#closer.signal.aborted; ) {
      if (version === this.#version) {
        await once(this.#events, 'change');
      } else {
        version = this.#version;
        yield this.snapshot();
      }
    }
    if (this.#failure) throw this.#failure;
  }

  close() {
    this.#closer.abort();
  }

  async #run() {
    const { signal } = this.#closer;
    do {
      try {
        await this.#nodes.retry((connection) => this.#follow(connection), { signal });
      } catch (error) {
        if (hasState(error, '22023') && this.#seen !== null) {
          this.#seen = null; // This cluster has not reached our revision.
        } else if (!signal.aborted && !(error instanceof Unavailable && this.#version > 0)) {
          this.#failure = error; // Only the first listing has a deadline.
          if (this.#version > 0) this.#nodes.warn(`paxoskv: a cache has ended: ${error}`);
          this.close();
        }
      }
    } while (await sleep(50, signal));
    this.#events.emit('change');
  }

  /** @param {Connection} connection */
  async #follow(connection) {
    const heartbeat = this.#nodes.nodeTimeout;
    const sql = 'SELECT kind, revision, key, value, seen FROM paxos_watch_stream($1, $2, $3, $4)';
    // With a listener and no callback, the driver does not accumulate the rows.
    const query = new pg.Query(sql, [this.#seen, this.#prefixes, `${heartbeat} ms`, this.#partition]);
    let isCleared = false;
    /** @type {Map<string, string | null>} */
    const pending = new Map();
    query.on('row', ({ kind, revision, key, value, seen }) => {
      connection.setAlarm(2 * heartbeat);
      if (kind === 'clear') {
        isCleared = true;
        pending.clear();
        this.#seen = null;
      } else if (kind !== 'idle') {
        pending.set(key, kind === 'put' ? value : null);
      }
      // Any other row is in the middle of a listing or a revision.
      if (seen !== null && (revision === null || BigInt(seen) >= BigInt(revision))) {
        this.#seen = seen;
        this.current = true;
        if (isCleared || pending.size > 0) this.#publish(isCleared, pending);
        isCleared = false;
        pending.clear();
      }
    });
    connection.setAlarm(2 * heartbeat);
    try {
      await once(connection.driver.query(query), 'end');
    } finally {
      this.current = false;
    }
  }

  /** @param {boolean} isCleared @param {Map<string, string | null>} changes */
  #publish(isCleared, changes) {
    if (isCleared) this.#keys.clear();
    for (const [key, value] of changes) {
      if (value === null) this.#keys.delete(key);
      else this.#keys.set(key, value);
    }
    this.#version++;
    this.#events.emit('change');
  }
}

/** @satisfies {typeof import('./index')} */
module.exports = { Client, Unavailable, UnknownOutcome };
