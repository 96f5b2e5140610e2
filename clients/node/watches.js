// Watches, and the caches that they keep up to date.
'use strict';

const { EventEmitter, once } = require('node:events');
const pg = require('pg');
const { PASSING, Unavailable, hasState, now, until } = require('./nodes');
const { checked, interval } = require('./statements');

/** @import * as api from './index' */
/** @import { Connection, Nodes } from './nodes' */

// The consistency is explicit, because the role's default may allow a stale node.
const WATCH = "SELECT kind, key, value, revision, seen, consistent FROM @paxos_watch_stream($1, $2, $3, $4, 'linearizable')";

/** The consistent points of one statement.  Its socket is read only while somebody waits for one. */
class Stream {
  /** @type {api.Changes[]} */
  #ready = [];
  #hasEnded = false;
  /** @type {unknown} */
  #error;
  #wake = () => {};
  #connection;

  /** @param {Connection} connection @param {unknown[]} values @param {number} patience */
  constructor(connection, values, patience) {
    /** @type {api.Changes} */
    let changes = { revision: 0, reset: false, events: [] };
    // With a listener and no callback, the driver does not accumulate the rows.
    const query = new pg.Query(/** @type {any} */ (connection.statement(WATCH, values)));
    query.on('row', ([kind, key, value, revision, seen, consistent]) => {
      if (connection.isBroken) return;
      connection.setDeadline(now() + patience);
      if (kind === 'clear') changes = { revision: 0, reset: true, events: [] };
      else if (kind !== 'idle') changes.events.push({ kind, key, value, revision: Number(revision) });
      if (consistent !== 't') return;
      this.#ready.push({ ...changes, revision: Number(seen) });
      changes = { revision: 0, reset: false, events: [] };
      if (this.#ready.length > 1) connection.driver.connection.stream.pause();
      this.#wake();
    });
    const end = (/** @type {unknown} */ error) => {
      [this.#hasEnded, this.#error] = [true, error];
      this.#wake();
    };
    query.on('error', end);
    query.on('end', () => end(connection.isBroken ? new Error('the node has not answered in time') : undefined));
    connection.driver.query(query);
    this.#connection = connection;
  }

  /** Returns the next points, or none at the end. */
  async next() {
    this.#connection.driver.connection.stream.resume();
    if (this.#ready.length === 0 && !this.#hasEnded) await new Promise((resolve) => (this.#wake = () => resolve(undefined)));
    if (this.#ready.length === 0 && this.#error) throw this.#error;
    return this.#ready.splice(0);
  }
}

class Watch {
  /** When the last poll was sent, unless the watch has been interrupted since. */
  confirmed = -Infinity;
  #wait = 0;
  #hasSlot = false;
  #sent = -Infinity;
  #nodes;
  #prefixes;
  #partition;
  #after;
  #signal;
  /** @type {number | undefined} */
  #failedNode;
  #mayResume = false;

  /** @param {Nodes} nodes @param {string[]} prefixes @param {api.ReadOptions & { after?: number }} options */
  constructor(nodes, prefixes, { partition = 'default', after, signal }) {
    if (!Array.isArray(prefixes)) throw new TypeError('prefixes must be an array');
    this.#nodes = nodes;
    this.#prefixes = prefixes.map(checked);
    this.#partition = checked(partition);
    this.#after = after;
    this.#signal = signal;
  }

  get isOver() {
    return this.#nodes.closed.aborted || Boolean(this.#signal?.aborted);
  }

  /** Whether the last poll is recent enough to outlast a stream. */
  get #isConfirmed() {
    return now() < this.confirmed + this.#nodes.nodeTimeout / 2;
  }

  /** Yields each consistent point, even without events.  Only the first one has a deadline. */
  async *follow(isOnce = false) {
    try {
      yield* this.#alternate(isOnce);
    } finally {
      if (this.#hasSlot) this.#nodes.freeSlot();
      this.#nodes.endWait(this.#wait);
    }
  }

  /** Returns for how long the watch may wait on the server.  If it may, it keeps its slot, so that other calls cannot delay its next statement. */
  async #takePlace() {
    if ((this.#wait ||= this.#nodes.beginWait()) && !this.#hasSlot) {
      await this.#nodes.takeSlot({ signal: this.#signal });
      this.#hasSlot = true;
    }
    return this.#wait;
  }

  /** @param {boolean} isOnce */
  async *#alternate(isOnce) {
    for (let deadline = now() + this.#nodes.timeout; !this.isOver; ) {
      // Polls and streams alternate.  A stream's rows may have waited in a buffer, so only a poll shows that the watch has caught up.
      const wasConfirmed = this.#isConfirmed;
      try {
        const wait = wasConfirmed ? await this.#takePlace() : 0;
        for await (const changes of wait ? this.#stream(wait, deadline) : this.#poll(deadline)) {
          [this.#after, deadline] = [changes.revision, Infinity];
          yield changes;
        }
        if (isOnce) return;
        if (!wasConfirmed || !this.#isConfirmed) continue;
      } catch (error) {
        this.confirmed = -Infinity;
        if (hasState(error, '22023') && this.#after !== undefined) this.#after = undefined; // This cluster has not reached our revision.
        else if (!this.#mayResume && !this.isOver) throw error;
      }
      await this.#nodes.awaitPoll(this.#signal);
    }
  }

  /** Gives its connection back before a slow reader can hold it up. @param {number} deadline */
  async *#poll(deadline) {
    const answer = [];
    for await (const changes of this.#stream(0, deadline)) answer.push(changes);
    for (const changes of answer) {
      if (changes === answer.at(-1)) this.confirmed = this.#sent;
      yield changes;
    }
  }

  /** @param {number} wait @param {number} deadline */
  async *#stream(wait, deadline) {
    const [nodes, signal] = [this.#nodes, this.#signal];
    const begin = async (/** @type {Connection} */ connection) => {
      this.#sent = now();
      // The timeout ends the stream, without an error.
      const limit = wait ? `; SET LOCAL statement_timeout = '${interval(wait)}'` : '';
      if (wait || !connection.isReadCommitted) await connection.query(`BEGIN ISOLATION LEVEL READ COMMITTED${limit}`);
      try {
        const stream = new Stream(connection, [this.#after, this.#prefixes, interval(wait), this.#partition], 2 * nodes.nodeTimeout);
        return { stream, first: await stream.next() };
      } catch (error) {
        if ((wait || !connection.isReadCommitted) && !connection.isBroken) await connection.query('ROLLBACK');
        throw error;
      }
    };
    this.#mayResume = false;
    if (!this.#hasSlot) await nodes.takeSlot({ deadline, signal });
    try {
      const [connection, { stream, first }] = await nodes.retry(begin, { deadline, signal, wait: nodes.nodeTimeout, avoid: this.#failedNode });
      signal?.addEventListener('abort', connection.interrupt);
      this.#failedNode = connection.node;
      try {
        for (let points = first; points.length > 0 && !this.isOver; points = await stream.next()) yield* points;
        if (!this.isOver && (wait || !connection.isReadCommitted)) await connection.query('COMMIT');
        if (!this.isOver) this.#failedNode = undefined;
      } catch (error) {
        this.#mayResume = connection.isOfNode(error) || hasState(error, ...PASSING);
        throw error;
      } finally {
        signal?.removeEventListener('abort', connection.interrupt);
        connection.isBroken ||= this.#failedNode !== undefined;
        nodes.giveBack(connection);
      }
    } finally {
      if (!this.#hasSlot) nodes.freeSlot();
    }
  }
}

class Cache {
  revision = 0;
  #nodes;
  #prefixes;
  #partition;
  #watch;
  #closer = new AbortController();
  #events = new EventEmitter().setMaxListeners(0);
  /** @type {Map<string, string>} */
  #keys = new Map();
  /** What each reader of changes() has not been told yet. @type {Set<{ news: Map<string, string | undefined> }>} */
  #readers = new Set();
  #confirmed = -Infinity;
  /** @type {unknown} */
  #failure;

  /** @param {Nodes} nodes @param {string[]} prefixes @param {string | undefined} partition */
  constructor(nodes, prefixes, partition) {
    this.#watch = new Watch(nodes, prefixes, { partition, signal: this.#closer.signal });
    this.#nodes = nodes;
    this.#prefixes = [...prefixes];
    this.#partition = partition;
    this.#run();
  }

  get current() {
    return !this.#watch.isOver && now() < Math.min(this.#confirmed, this.#watch.confirmed) + 2 * this.#nodes.nodeTimeout;
  }

  /** @param {string} key */
  get(key) {
    return this.#keys.get(key);
  }

  snapshot() {
    return new Map(this.#keys);
  }

  /** @param {number | string} [revision] @param {number} [deadline] */
  async waitFor(revision, deadline = now() + this.#nodes.timeout) {
    let wanted = Number(revision ?? this.revision);
    if (!Number.isInteger(wanted)) throw new TypeError('a revision must be an integer');
    if (revision === undefined) {
      for await (const changes of new Watch(this.#nodes, this.#prefixes, { partition: this.#partition, after: wanted }).follow(true))
        wanted = changes.reset ? changes.revision : (changes.events.at(-1)?.revision ?? wanted);
    }
    while (this.revision < wanted || this.#watch.isOver) {
      if (this.#watch.isOver) throw this.#failure ?? new Unavailable('the cache is closed');
      if (!(await until(once(this.#events, 'change'), deadline))) throw new Unavailable(`the cache has not reached revision ${wanted}`);
    }
  }

  async *changes() {
    const reader = { news: /** @type {Map<string, string | undefined>} */ (this.snapshot()) };
    this.#readers.add(reader);
    try {
      for (let isFirst = true; !this.#watch.isOver; isFirst = false) {
        const { news } = reader;
        reader.news = new Map();
        if (isFirst || news.size > 0) yield news;
        else await once(this.#events, 'change');
      }
    } finally {
      this.#readers.delete(reader);
    }
    if (this.#failure) throw this.#failure;
  }

  async *snapshots() {
    for await (const changes of this.changes()) yield changes && this.snapshot();
  }

  close() {
    this.#closer.abort();
  }

  async #run() {
    try {
      for await (const changes of this.#watch.follow()) this.#apply(changes);
    } catch (error) {
      this.#failure = error;
      if (this.revision > 0) this.#nodes.warn(`paxoskv: a cache has ended: ${error}`);
    }
    this.close();
    this.#events.emit('change');
  }

  /** @param {api.Changes} changes */
  #apply({ revision, reset, events }) {
    if (reset) for (const key of this.#keys.keys()) this.#set(key, undefined);
    for (const { kind, key, value } of events) this.#set(key, kind === 'put' ? value : undefined);
    this.revision = revision;
    this.#confirmed = this.#watch.confirmed;
    this.#events.emit('change');
  }

  /** @param {string} key @param {string | undefined} value */
  #set(key, value) {
    if (value === undefined) this.#keys.delete(key);
    else this.#keys.set(key, value);
    for (const { news } of this.#readers) news.set(key, value);
  }
}

module.exports = { Cache, Watch };
