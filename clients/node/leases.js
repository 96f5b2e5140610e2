// Leases, their renewal, and waiting for locks.  Each lock belongs to a lease of its own.
'use strict';

const { MAX_DELAY, Unavailable, UnknownOutcome, hasState, now, until } = require('./nodes');
const { asText, checked, interval } = require('./statements');

/** @import * as api from './index' */
/** @import { Connection, Nodes, Request } from './nodes' */

// A holder relies on this share of a TTL.  The rest allows for clock drift, and gives it time to stop.
const SAFE_SHARE = 0.9;
const RENEWED_MAX = 10_000;
const NEW_LEASE = 'FROM @paxos_lease($1, $2) AS lease';
const LEASE = `SELECT lease, lease ${NEW_LEASE}`;
const TRY_LOCK = `SELECT lease, @paxos_lease_try_lock(lease, $3) ${NEW_LEASE}`;
const JOIN_QUEUE = `SELECT lease, @paxos_lease_lock(lease, $3, '0') ${NEW_LEASE}`;
const LEASE_PUT = 'SELECT @paxos_lease_put($1, $2, $3::text, $4, $5)';

class Lease {
  #keeper;
  /** It is created on demand, because most holders never ask. @type {AbortController | undefined} */
  #loser;

  /** @param {Keeper} keeper @param {string} number @param {string} token @param {number} ttl @param {number} renewed */
  constructor(keeper, number, token, ttl, renewed) {
    this.#keeper = keeper;
    this.number = number;
    this.token = token;
    this.ttl = ttl;
    this.renewed = renewed;
  }

  get deadline() {
    return this.renewed + SAFE_SHARE * this.ttl;
  }

  get due() {
    return this.renewed + this.ttl / 3;
  }

  get held() {
    if (now() >= this.deadline) this.lose();
    return this.#keeper.leases.has(this);
  }

  get lost() {
    this.#loser ??= new AbortController();
    if (!this.held) this.#loser.abort();
    return this.#loser.signal;
  }

  /** @type {api.Lease['put']} */
  async put(key, value, partition = 'default') {
    const values = [this.number, checked(key), asText(typeof value === 'number' || typeof value === 'bigint' ? String(value) : value), checked(partition)];
    return (await this.#keeper.nodes.write((connection, id) => connection.query(LEASE_PUT, [...values, id]), { isInDoubt: false }, {}))[0][0];
  }

  release() {
    this.lose();
    return this.#keeper.end(Math.min(this.ttl, this.#keeper.nodes.timeout), '$1', this.number);
  }

  lose() {
    this.#keeper.drop(this);
    this.#loser?.abort();
  }
}

/** Acquires the leases of a client, and renews them together. */
class Keeper {
  /** @type {Set<Lease>} */
  leases = new Set();
  /**
   * The last waiter for each lock.  Those of one client take their places in order, so only the first has to ask the server.
   * @type {Map<string, { joined: Promise<unknown>, done: Promise<unknown> }>}
   */
  #queues = new Map();
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  #wakesAt = Infinity;
  #isRenewing = false;
  #isRefused = false;

  /** @param {Nodes} nodes */
  constructor(nodes) {
    this.nodes = nodes;
  }

  /**
   * Runs a statement that creates a lease.  Its token is null if it has not got the lock.
   * @param {string} sql @param {number} ttl @param {AbortSignal | undefined} signal @param {string[]} values
   */
  async acquire(sql, ttl, signal, ...values) {
    /** @type {Request} */
    const request = { isInDoubt: false };
    const duration = interval(ttl);
    let sent = 0;
    const statement = async (/** @type {Connection} */ connection, /** @type {string} */ id) => {
      sent ||= now(); // A retry returns the lease of an earlier attempt.
      const [[number, token]] = await connection.query(sql, [duration, id, ...values]);
      request.isInDoubt = true;
      for (let time; (time = now()) - sent > ttl / 3; sent = time) await connection.query('SELECT @paxos_keep_alive($1)', [number]);
      return new Lease(this, number, token, ttl, sent);
    };
    this.nodes.needsReserve = !this.#isRenewing;
    try {
      const lease = await this.nodes.write(statement, request, { signal });
      if (!this.nodes.closed.aborted) this.leases.add(lease);
      this.#wakeAt(lease.due);
      return lease;
    } catch (error) {
      if (request.id) await this.#abandon(ttl, '@paxos_lease($1, $2)', duration, request.id);
      throw error instanceof UnknownOutcome ? new Unavailable(`no node is available: ${error.cause}`, { cause: error.cause }) : error;
    }
  }

  /** @param {string} name @param {number} ttl @param {AbortSignal} [signal] */
  async lock(name, ttl, signal) {
    for (;;) {
      try {
        const lease = await this.#queueFor(name, ttl, signal);
        if (lease) return lease;
      } catch (error) {
        if (!(error instanceof Unavailable || hasState(error, '42704'))) throw error;
      }
      signal?.throwIfAborted();
      if (this.nodes.closed.aborted) throw new Unavailable('the client is closed');
    }
  }

  /** @param {number} limit @param {string} lease @param {unknown[]} values */
  async end(limit, lease, ...values) {
    try {
      await this.nodes.query(`SELECT @paxos_end_lease(${lease})`, values, { deadline: now() + limit });
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error;
    }
  }

  /** @param {Lease} lease */
  drop(lease) {
    if (this.leases.delete(lease) && this.leases.size === 0) this.#timer?.unref();
  }

  /** Returns null if the wait was aborted, or the waiter's lease was lost. @param {string} name @param {number} ttl @param {AbortSignal} [signal] */
  async #queueFor(name, ttl, signal) {
    const ahead = this.#queues.get(name);
    let [hasJoined, isDone] = [() => {}, () => {}];
    const self = {
      joined: new Promise((resolve) => (hasJoined = () => resolve(ahead?.joined))),
      done: new Promise((resolve) => (isDone = () => resolve(ahead?.done))),
    };
    this.#queues.set(name, self);
    let lease;
    try {
      if (ahead && !(await until(ahead.joined, Infinity, signal))) return null;
      lease = await this.acquire(JOIN_QUEUE, ttl, signal, name);
      hasJoined();
      if (!lease.token && (!ahead || (await until(ahead.done, Infinity, signal)))) await this.#awaitTurn(lease, name, signal);
      return lease.token && lease.held ? lease : null;
    } finally {
      hasJoined();
      isDone();
      self.done.then(() => this.#queues.get(name) === self && this.#queues.delete(name));
      if (lease && !(lease.token && lease.held)) {
        lease.lose();
        await this.#abandon(ttl, '$1', lease.number);
      }
    }
  }

  /**
   * The wait has rounds, because an endless one could not be told from a silent node.
   * @param {Lease} lease @param {string} name @param {AbortSignal} [signal]
   */
  async #awaitTurn(lease, name, signal) {
    while (!lease.token && lease.held) {
      const wait = this.nodes.beginWait();
      try {
        if (!wait) await this.nodes.awaitPoll(signal);
        const values = [lease.number, name, interval(wait)];
        [[lease.token]] = await this.nodes.query('SELECT @paxos_lease_lock($1, $2, $3)', values, { wait, signal, deadline: Infinity });
      } finally {
        this.nodes.endWait(wait);
      }
    }
  }

  /**
   * Ends a lease that nobody wants.  The caller waits briefly for that, because its process may be about to exit.
   * @param {number} ttl @param {string} lease @param {unknown[]} values
   */
  #abandon(ttl, lease, ...values) {
    return until(this.end(Math.min(ttl, this.nodes.timeout), lease, ...values).catch(() => {}), now() + 1000);
  }

  /** @param {number} time */
  #wakeAt(time) {
    if (time < this.#wakesAt) {
      clearTimeout(this.#timer);
      this.#wakesAt = time;
      this.#timer = setTimeout(() => this.#supervise(), Math.min(Math.ceil(time - now()), MAX_DELAY));
    }
    if (this.leases.size > 0) this.#timer?.ref();
    else this.#timer?.unref();
  }

  /** This never waits for the network, so it reports a loss in time even if every connection hangs. */
  #supervise() {
    clearTimeout(this.#timer);
    this.#wakesAt = Infinity;
    const leases = [...this.leases].filter((lease) => lease.held);
    const least = (/** @type {'due' | 'deadline' | 'ttl'} */ field) => leases.reduce((low, lease) => Math.min(low, lease[field]), Infinity);
    const last = leases.reduce((high, lease) => Math.max(high, lease.deadline), 0);
    // A silent node must leave time to try the others.
    if (!this.#isRenewing && least('due') <= now()) this.#renew(last, Math.min(least('ttl') / 5, this.nodes.nodeTimeout));
    this.#wakeAt(least(this.#isRenewing ? 'deadline' : 'due'));
  }

  /** @param {number} deadline @param {number} limit */
  async #renew(deadline, limit) {
    this.#isRenewing = true;
    try {
      await this.nodes.renew((connection) => this.#renewDue(connection), { deadline, limit });
    } catch (error) {
      if (!(error instanceof Unavailable)) this.nodes.warn(`paxoskv: could not renew leases: ${error}`);
      await until(undefined, now() + 100, this.nodes.closed);
    }
    this.#isRenewing = false;
    this.#supervise();
  }

  /** @param {Connection} connection */
  async #renewDue(connection) {
    // Leases that are due soon come along, so that those with the same TTL fall into step.
    const sent = now();
    const due = [...this.leases].filter((lease) => sent >= lease.renewed + lease.ttl / 6);
    // One lease can fail the call, as after a revoke, and must not cost the others theirs.
    const half = this.#isRefused ? due.filter(() => Math.random() < 0.5) : [];
    const leases = (half.length > 0 ? half : due).slice(0, RENEWED_MAX);
    this.#isRefused = true;
    // Unlike the lease's number, a token is refused once somebody has released its lock.
    const numbers = leases.map((lease) => String(lease.token || lease.number));
    const rows = await connection.query('SELECT lease FROM @paxos_keep_alive_many($1) WHERE remaining IS NULL', [numbers]);
    this.#isRefused = leases.length < due.length;
    const ended = new Set(rows.flat());
    for (const [index, lease] of leases.entries()) {
      if (ended.has(numbers[index])) lease.lose();
      else if (lease.held) lease.renewed = sent;
    }
  }
}

module.exports = { Keeper, LEASE, LEASE_PUT, TRY_LOCK };
