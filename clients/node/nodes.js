// The connections of a client: their limit, the choice of a node, retries, and request IDs.
'use strict';

const { randomBytes } = require('node:crypto');
const { setMaxListeners } = require('node:events');
const { performance } = require('node:perf_hooks');
const pg = require('pg');

/** @import * as api from './index' */

// After these SQLSTATEs, as after a lost connection, a write may have been applied.
const IN_DOUBT = ['08006', '08P01', '40003', '57P01', '57P02', '57P03'];
// After these it was not, but another node may succeed.
const REFUSED = ['53000', '53100', '55000', 'XX000', 'XX001'];
// These say nothing about the node.
const PASSING = ['40001', '40P01', '55P03', '57014'];
const ID_EXPIRED = '72KV1';
const ID_REPLACEMENTS_MAX = 10;
// The cluster accepts an ID for at least five minutes.
const ID_STEM_MS = 60_000;
const ID_RANDOM_DIGITS = 32;
// One more connection is reserved for renewals.
const POOL_SIZE = 11;
// So many of the pool's connections can wait on the server.  Further watches and waiters poll, at 200 statements a second in all.
const WAITS_MAX = 6;
const POLL_MS = 5;
// A longer timer would fire at once.
const MAX_DELAY = 2 ** 31 - 1;
// With the first setting, the server ends a statement whose connection was closed.  A cancel request would need a node that answers.
const SETUP = `SELECT set_config('client_connection_check_interval', '100', false), set_config('client_encoding', 'UTF8', false),
  (SELECT extnamespace::regnamespace FROM pg_extension WHERE extname = 'paxoskv'), current_setting('transaction_isolation'),
  (SELECT pg_is_in_recovery() OR setting = 'on' AND source = 'configuration file' FROM pg_settings WHERE name = 'default_transaction_read_only')`;
// The program may have registered other parsers with the driver.
const AS_TEXT = { getTypeParser: () => (/** @type {string} */ text) => text };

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

let randomPool = '';

function randomDigits() {
  randomPool ||= randomBytes(128 * ID_RANDOM_DIGITS).toString('hex');
  const digits = randomPool.slice(0, ID_RANDOM_DIGITS);
  randomPool = randomPool.slice(ID_RANDOM_DIGITS);
  return digits;
}

/** A connection that the program supplies may come from another copy of pg, with other classes. @type {(error: any) => boolean} */
const isAnswer = (error) => typeof error?.severity === 'string';

/** @type {(error: any, ...states: string[]) => boolean} */
const hasState = (error, ...states) => isAnswer(error) && states.includes(error.code);

/**
 * Resolves to true when the promise does, and to false at the deadline or when a signal is aborted.
 * @param {Promise<unknown> | undefined} promise @param {number} deadline @param {(AbortSignal | undefined)[]} signals
 * @returns {Promise<boolean>}
 */
function until(promise, deadline, ...signals) {
  return new Promise((resolve) => {
    const end = (/** @type {unknown} */ outcome) => {
      clearTimeout(timer);
      for (const signal of signals) signal?.removeEventListener('abort', end);
      resolve(outcome === true);
    };
    const timer = setTimeout(end, Math.min(Math.max(deadline - now(), 0), MAX_DELAY));
    for (const signal of signals) signal?.addEventListener('abort', end);
    if (signals.some((signal) => signal?.aborted)) end(false);
    promise?.then(() => end(true));
  });
}

class Connection {
  isBroken = false;
  isSilent = false;
  isReadCommitted = true;
  isNodeReadOnly = false;
  deadline = 0;
  schema = '';
  /** @type {any} */
  driver;
  /** @type {NodeJS.Timeout | undefined} */
  #alarm;
  #ringsAt = Infinity;
  #onInterrupt = () => {};
  /** @type {Map<string, string>} */
  #qualified = new Map();

  /** @param {number} node */
  constructor(node) {
    this.node = node;
  }

  /** @param {() => object | Promise<object>} create */
  async open(create) {
    try {
      const interrupted = new Promise((resolve) => (this.#onInterrupt = () => resolve(undefined)));
      this.driver = await Promise.race([create(), interrupted]);
      if (!this.driver) throw new Error('the function "connect" has not returned a client');
      this.driver.on('error', () => (this.isBroken = true));
      this.driver.connectionParameters.query_timeout = 0; // It would cut off waits, and swallow the errors of streams.
      await this.driver.connect();
      const [[, , schema, isolation, isReadOnly]] = await this.query(SETUP);
      this.isNodeReadOnly = isReadOnly === 't';
      this.schema = `${schema ?? 'public'}.`;
      this.isReadCommitted = isolation === 'read committed';
    } catch (error) {
      this.isBroken = true;
      throw error;
    }
  }

  /**
   * Describes one of the library's statements, in which @ stands for the extension's schema.
   * @param {string} sql @param {unknown[]} values @param {unknown} [callback]
   */
  statement(sql, values, callback) {
    if (!this.#qualified.has(sql)) this.#qualified.set(sql, sql.split('@').join(this.schema));
    return { text: this.#qualified.get(sql), values, rowMode: 'array', types: AS_TEXT, callback };
  }

  /** @param {string} sql @param {unknown[]} values @returns {Promise<string[][]>} */
  query(sql, values = []) {
    return new Promise((resolve, reject) => {
      /** @type {(error: Error, result: pg.QueryResult) => void} */
      const callback = (error, result) => {
        if (!error) return resolve(result.rows);
        this.isBroken ||= !isAnswer(error); // The statement may still be running.
        reject(error);
      };
      this.driver.query(this.statement(sql, values, callback));
    });
  }

  /** @param {any} error */
  isInDoubt(error) {
    if (this.isBroken || !isAnswer(error)) return this.isBroken;
    // A wrong number of parameters is reported as 08P01 too.
    return (hasState(error, ...IN_DOUBT) && error.routine !== 'exec_bind_message') || error.severity === 'FATAL';
  }

  /** @param {unknown} error */
  isOfNode(error) {
    // A standby answers 25006 to a role that it does not relay.  A read-only role gets it everywhere.
    return this.isInDoubt(error) || hasState(error, ...REFUSED) || (this.isNodeReadOnly && hasState(error, '25006'));
  }

  /**
   * One timer serves many statements, and is set again if it rings too early.  While the connection is in use, it keeps the program running.
   * @param {number} deadline
   */
  setDeadline(deadline) {
    this.deadline = deadline;
    if (deadline < this.#ringsAt) {
      clearTimeout(this.#alarm);
      this.#ringsAt = deadline;
      this.#alarm = setTimeout(this.#ring, Math.min(Math.ceil(deadline - now()), MAX_DELAY));
    }
    if (deadline < Infinity) this.#alarm?.ref();
    else this.#alarm?.unref();
  }

  #ring = () => {
    this.#ringsAt = Infinity;
    if (now() >= this.deadline) this.interrupt();
    else this.setDeadline(this.deadline);
  };

  /** Makes the running statement fail. */
  interrupt = () => {
    this.isBroken = this.isSilent = true;
    this.#onInterrupt();
    this.driver?.connection.stream.destroy(new Error('the node has not answered in time'));
  };

  close() {
    this.driver?.end();
    this.driver?.connection.stream.destroy(); // A silent node would never close its side.
  }
}

/**
 * How a call is retried.  "wait" is the time for which the statement waits on purpose, and "limit" is for the rest of an attempt.
 * @typedef {{ deadline?: number, wait?: number, limit?: number, signal?: AbortSignal, passing?: string[], isRenewal?: boolean, avoid?: number }} Plan
 * @typedef {{ id?: string, isInDoubt: boolean }} Request
 */

class Nodes {
  needsReserve = false;
  #urls;
  #connect;
  #node = 0;
  #silence = 0;
  #silenceCounted = 0;
  #idStem = '';
  #idStemExpires = 0;
  #freeSlots = POOL_SIZE;
  #waits = 0;
  #pollers = 0;
  /** @type {Set<(value?: unknown) => void>} */
  #queue = new Set();
  /** @type {Connection[]} */
  #idle = [];
  /** @type {Set<Connection>} */
  #busy = new Set();
  /** @type {Connection | undefined} */
  #reserve;
  #closer = new AbortController();
  closed = this.#closer.signal;

  /** @param {string[]} urls @param {api.Options} options */
  constructor(urls, { timeout = 30_000, nodeTimeout = 3000, warn = console.warn, connect = (url) => new pg.Client({ connectionString: url }) }) {
    this.#urls = [...urls];
    this.#connect = connect;
    this.warn = warn;
    this.timeout = timeout;
    this.nodeTimeout = nodeTimeout;
    setMaxListeners(0, this.closed);
  }

  /** @template T @param {(connection: Connection) => Promise<T>} attempt @param {Plan} plan */
  async call(attempt, plan) {
    plan.deadline ??= now() + this.timeout;
    const turn = this.takeSlot(plan);
    if (turn) await turn;
    try {
      const [connection, result] = await this.retry(attempt, plan);
      this.giveBack(connection);
      return result;
    } finally {
      this.freeSlot();
    }
  }

  /** @param {string} sql @param {unknown[]} values @param {Plan} plan */
  query(sql, values, plan) {
    return this.call((connection) => connection.query(sql, values), plan);
  }

  /** @template T @param {(connection: Connection, id: string) => Promise<T>} statement @param {Request} request @param {Plan} plan */
  async write(statement, request, plan) {
    const attempt = async (/** @type {Connection} */ connection) => {
      for (let replacements = 0; ; replacements++) {
        if (!request.id && now() >= this.#idStemExpires) await this.#fetchIdStem(connection);
        request.id ||= this.#idStem + randomDigits();
        try {
          return await statement(connection, request.id);
        } catch (error) {
          request.isInDoubt ||= connection.isInDoubt(error);
          if (!hasState(error, ID_EXPIRED)) throw error;
          this.#idStemExpires = 0;
          if (request.isInDoubt || replacements === ID_REPLACEMENTS_MAX) throw error;
          request.id = undefined; // With shards, even a new ID can have expired.
        }
      }
    };
    try {
      return await this.call(attempt, plan);
    } catch (error) {
      // An error describes only the last attempt.
      throw request.isInDoubt && request.id ? new UnknownOutcome(request.id, error) : error;
    }
  }

  /** Like call(), but on the reserved connection. @param {(connection: Connection) => Promise<void>} attempt @param {Plan} plan */
  async renew(attempt, plan) {
    const [connection] = await this.retry(attempt, { ...plan, isRenewal: true }).finally(() => (this.needsReserve = true));
    this.giveBack(connection);
  }

  /**
   * Tries one node after another.  The client follows only once this has succeeded, so it never moves to a dead node.
   * The caller must have a slot, and give the connection back.
   * @template T @param {(connection: Connection) => Promise<T>} attempt @param {Plan} plan @returns {Promise<[Connection, T]>}
   */
  async retry(attempt, { deadline = Infinity, wait = 0, limit = this.nodeTimeout, signal, passing = PASSING, isRenewal, avoid }) {
    let start = (this.#node + Number(this.#node === avoid)) % this.#urls.length;
    let cause;
    for (let node = start, pause = 50, begun; (begun = now()) < deadline && !this.closed.aborted && !signal?.aborted; ) {
      // A renewal does not wait long for a login, but takes its connection whenever it arrives.
      const reused = (isRenewal ? this.#takeReserve() : undefined) ?? this.#borrow(node);
      const connection = reused ?? new Connection(node);
      node = connection.node;
      if (!cause) start = node;
      this.#busy.add(connection);
      try {
        if (!reused && !(await this.#awaitLogin(connection, isRenewal ? Math.min(deadline, begun + limit) : deadline, signal))) {
          this.#noteSilence(node, begun);
          cause ??= new Error('the login has not finished in time');
          node = (node + 1) % this.#urls.length;
          continue;
        }
        if (!reused) begun = now();
        signal?.addEventListener('abort', connection.interrupt);
        connection.setDeadline(Math.min(deadline, begun + limit + wait));
        const result = await attempt(connection);
        if (this.#node === start || this.#node === node) this.#moveTo(node);
        return [connection, result];
      } catch (error) {
        connection.isBroken = connection.isOfNode(error);
        this.giveBack(connection);
        if (!connection.isBroken && !hasState(error, ...passing)) throw error;
        cause = error;
      } finally {
        signal?.removeEventListener('abort', connection.interrupt);
      }
      if (signal?.aborted || now() >= deadline) {
        if (connection.isSilent) this.#noteSilence(node, connection.schema ? begun + wait : begun);
      } else if (reused && !connection.isSilent && (!isAnswer(cause) || hasState(cause, '57P01', '57P05'))) {
        this.#closeIdle((idle) => idle.node === node); // The server may only have closed its idle connections.
      } else if (!this.closed.aborted) {
        this.warn(`paxoskv: node ${node + 1} of the list: ${cause}`);
        node = (node + Number(connection.isBroken)) % this.#urls.length;
        await until(undefined, Math.min(now() + pause, deadline), this.closed, signal);
        pause = Math.min(2 * pause, 400);
      }
    }
    if (signal?.aborted) throw new Unavailable('the call was aborted', { cause: signal.reason });
    throw new Unavailable(this.closed.aborted ? 'the client is closed' : `no node is available: ${cause}`, { cause });
  }

  /** Returns a promise only if the caller has to wait. @param {Plan} plan */
  takeSlot({ deadline = Infinity, signal }) {
    if (this.#freeSlots > 0) return void this.#freeSlots--;
    let admit = () => {};
    return until(new Promise((resolve) => this.#queue.add((admit = () => resolve(undefined)))), deadline, signal).then(() => {
      if (this.#queue.delete(admit)) throw new Unavailable('no node is available: all connections are in use', { cause: signal?.reason });
    });
  }

  freeSlot() {
    const [next] = this.#queue;
    if (this.#freeSlots >= 0 && this.#queue.delete(next)) next();
    else this.#freeSlots++;
  }

  /** @param {Connection} connection */
  giveBack(connection) {
    this.#busy.delete(connection);
    connection.setDeadline(Infinity);
    const isInTransaction = (connection.driver?.getTransactionStatus?.() ?? 'I') !== 'I';
    if (connection.isBroken || isInTransaction || this.closed.aborted) connection.close();
    else if (this.needsReserve && (this.#reserve?.isBroken ?? true)) this.#reserve = connection;
    else this.#idle.push(connection);
  }

  /** Returns for how long the caller may wait on the server.  It must pass that to endWait(). */
  beginWait() {
    return this.#waits < WAITS_MAX && ++this.#waits ? this.nodeTimeout : 0;
  }

  /** @param {number} wait */
  endWait(wait) {
    if (wait) this.#waits--;
  }

  /** @param {AbortSignal} [signal] */
  async awaitPoll(signal) {
    await until(undefined, now() + Math.max(10, ++this.#pollers) * POLL_MS, this.closed, signal);
    this.#pollers--;
  }

  close() {
    this.#closer.abort();
    for (const connection of this.#busy) connection.interrupt();
    this.#reserve?.close();
    this.#closeIdle(() => true);
  }

  /** Unlike a UUID, an ID with this stem is refused if the cluster may have forgotten it. @param {Connection} connection */
  async #fetchIdStem(connection) {
    const expires = now() + ID_STEM_MS;
    this.#idStem = (await connection.query('SELECT @paxos_request_id(true)'))[0][0].slice(0, -ID_RANDOM_DIGITS);
    this.#idStemExpires = expires;
  }

  /**
   * A login outlasts its caller, or those with short deadlines would never get a connection.  So it has a slot of its own.
   * Returns false if the caller has stopped waiting, and the connection is no longer the caller's.
   * @param {Connection} connection @param {number} deadline @param {AbortSignal} [signal]
   */
  async #awaitLogin(connection, deadline, signal) {
    const begun = now();
    this.#freeSlots--;
    const login = this.#logIn(connection);
    const ended = login.catch(() => {});
    if ((await until(ended, deadline, signal)) && !signal?.aborted) {
      this.freeSlot();
      return login.then(() => true);
    }
    ended.then(() => {
      if (connection.isBroken) this.#noteSilence(connection.node, begun);
      this.giveBack(connection);
      this.freeSlot();
    });
    return false;
  }

  /** @param {Connection} connection */
  async #logIn(connection) {
    connection.setDeadline(now() + this.nodeTimeout);
    await connection.open(() => this.#connect(this.#urls[connection.node]));
    connection.driver.connection.stream.unref(); // An idle connection must not keep the program running.
    if (connection.node === this.#node) this.#silence = 0;
  }

  /** @param {number} node */
  #moveTo(node) {
    this.#node = node;
    this.#silence = 0;
  }

  /** Callers whose deadlines are shorter than nodeTimeout must get away from a silent node too. @param {number} node @param {number} since */
  #noteSilence(node, since) {
    if (node !== this.#node) return;
    this.#silence += Math.max(now() - Math.max(since, this.#silenceCounted), 0);
    this.#silenceCounted = now();
    if (this.#silence >= this.nodeTimeout) this.#moveTo((node + 1) % this.#urls.length);
  }

  /** If there is none, the next connection that becomes free takes its place. */
  #takeReserve() {
    const reserve = this.#reserve?.isBroken ? undefined : this.#reserve;
    this.#reserve = undefined;
    this.needsReserve = !reserve;
    return reserve;
  }

  /** @param {number} node */
  #borrow(node) {
    const index = this.#idle.findLastIndex((connection) => connection.node === node && !connection.isBroken);
    if (index >= 0) return this.#idle.splice(index, 1)[0];
    return void this.#idle.shift()?.close(); // to stay within the limit
  }

  /** @param {(connection: Connection) => boolean} matches */
  #closeIdle(matches) {
    for (const connection of this.#idle.filter(matches)) connection.close();
    this.#idle = this.#idle.filter((connection) => !matches(connection));
  }
}

module.exports = { Connection, MAX_DELAY, Nodes, PASSING, Unavailable, UnknownOutcome, hasState, isAnswer, now, until };
