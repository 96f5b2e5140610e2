// The calls of a client, on node-postgres.  index.d.ts documents them.
'use strict';

const { Keeper, LEASE, LEASE_PUT, TRY_LOCK } = require('./leases');
const { Nodes, Unavailable, UnknownOutcome, hasState, isAnswer, now } = require('./nodes');
const { asBytes, asText, checkOptions, checkWrite, checked, interval, prepared } = require('./statements');
const { Cache, Watch } = require('./watches');

/** @import * as api from './index' */
/** @import { Connection } from './nodes' */

const DEFAULT_TTL = 10_000;
// The caller's statement may have asked for other errors, as with NOWAIT.
const PASSING_IN_SQL = ['40001', '57014'];

/** @param {api.ReadOptions} options @param {string[]} allowed */
function partitionOf(options, ...allowed) {
  checkOptions(options, 'partition', 'signal', ...allowed);
  return checked(options.partition ?? 'default');
}

/** @param {Record<string, unknown>[]} elements @param {string} partition */
function encode(elements, partition) {
  const convert = (/** @type {[string, unknown]} */ [name, value]) => {
    // JSON would drop it or make it null, which changes what the element means.
    if (['undefined', 'function', 'symbol'].includes(typeof value) || (typeof value === 'number' && !Number.isFinite(value)))
      throw new TypeError(`"${name}" is ${String(value)} in a transaction`);
    if (name === 'ttl' && typeof value === 'number') return [name, interval(value)];
    return [name, value instanceof Uint8Array ? asText(value) : typeof value === 'bigint' ? String(value) : value];
  };
  const isOnKeys = (/** @type {object} */ element) => !('lock' in element) && ('op' in element || 'key' in element);
  return JSON.stringify(elements.map((element) => ({ ...(isOnKeys(element) && { partition }), ...Object.fromEntries(Object.entries(element).map(convert)) })));
}

/** @param {string} text */
function safeInteger(text) {
  if (!Number.isSafeInteger(Number(text))) throw new RangeError(`the result ${text} is not a safe integer`);
  return Number(text);
}

const isTrue = (/** @type {string} */ text) => text === 't';

class Client {
  #nodes;
  #keeper;

  /** @param {string[]} nodes @param {api.Options} [options] */
  constructor(nodes, options = {}) {
    if (!Array.isArray(nodes) || nodes.length === 0) throw new TypeError('nodes must be an array of connection URLs');
    checkOptions(options, 'timeout', 'nodeTimeout', 'warn', 'connect');
    this.#nodes = new Nodes(nodes, options);
    this.#keeper = new Keeper(this.#nodes);
  }

  /** @type {api.Client['get']} */
  async get(key, options = {}) {
    const values = [checked(key), partitionOf(options)];
    return (await this.#nodes.query("SELECT @paxos_get($1, $2, 'linearizable')", values, { signal: options.signal }))[0][0] ?? undefined;
  }

  /** @type {api.Client['getBytes']} */
  async getBytes(key, options) {
    const value = await this.get(key, options);
    return value === undefined ? value : asBytes(value);
  }

  /** @type {api.Client['getPrefix']} */
  async getPrefix(prefix, options = {}) {
    const values = [checked(prefix), options.limit, partitionOf(options, 'limit')];
    const rows = await this.#nodes.query("SELECT key, value FROM @paxos_prefix($1, $2, $3, 'linearizable')", values, { signal: options.signal });
    return new Map(/** @type {[string, string][]} */ (rows));
  }

  /** @type {api.Client['put']} */
  async put(key, value, options = {}) {
    const values = [checked(key), asText(value), partitionOf(options, 'requestId', 'ttl', 'lease')];
    if (!('lease' in options)) return this.#write('SELECT @paxos_put($1, $2::text, $4::interval, $3, $5)', [...values, interval(options.ttl)], options, Number);
    if (options.ttl !== undefined) throw new TypeError('a key can have a TTL or a lease, but not both');
    return this.#write(LEASE_PUT, [checked(options.lease), ...values], options, Number);
  }

  /** @type {api.Client['delete']} */
  async delete(key, options = {}) {
    return this.#write('SELECT @paxos_delete($1, $2, $3)', [checked(key), partitionOf(options, 'requestId')], options, isTrue);
  }

  /** @type {api.Client['cas']} */
  async cas(key, expected, value, options = {}) {
    const values = [checked(key), (expected ?? null) === null ? null : asText(expected), asText(value), partitionOf(options, 'requestId')];
    return this.#write('SELECT @paxos_cas($1::text, $2::text, $3::text, $4, $5)', values, options, isTrue);
  }

  /** @type {api.Client['increment']} */
  async increment(key, options = {}) {
    const values = [checked(key), options.by ?? 1, partitionOf(options, 'requestId', 'by', 'ttl'), interval(options.ttl)];
    return this.#write('SELECT @paxos_increment($1::text, $2, $3, $5, ttl => $4::interval)', values, options, safeInteger);
  }

  /** @type {api.Client['batch']} */
  async batch(pairs, options = {}) {
    if (!(pairs instanceof Map) && Object.prototype.toString.call(pairs) !== '[object Object]') throw new TypeError('pairs must be an object or a Map');
    const entries = pairs instanceof Map ? [...pairs] : Object.entries(pairs);
    const values = [entries.map(([key]) => checked(key)), entries.map(([, value]) => asText(value)), partitionOf(options, 'requestId')];
    return this.#write('SELECT @paxos_batch($1, $2, $3, $4)', values, options, Number);
  }

  /** @type {api.Client['txn']} */
  async txn(checks, then, otherwise = [], options = {}) {
    const values = [checks, then, otherwise].map((elements) => encode(elements, partitionOf(options, 'requestId')));
    return this.#write('SELECT @paxos_txn($1, $2, $3, $4)', values, options, JSON.parse);
  }

  /** @type {api.Client['read']} */
  async read(sql, values = [], options = {}) {
    checkOptions(options, 'signal');
    const query = { text: sql, values: prepared(values), queryMode: 'extended' }; // That mode allows only one statement.
    const statement = async (/** @type {Connection} */ connection) => {
      await connection.query('BEGIN READ ONLY');
      try {
        return (await connection.driver.query(query)).rows;
      } catch (cause) {
        throw hasState(cause, '25006') ? new TypeError("a retry would repeat this statement's write; use write() or a typed call", { cause }) : cause;
      } finally {
        if (!connection.isBroken) await connection.query('COMMIT');
      }
    };
    return this.#nodes.call(statement, { signal: options.signal, passing: PASSING_IN_SQL });
  }

  /** @type {api.Client['write']} */
  async write(sql, values = [], options = {}) {
    checkOptions(options, 'requestId', 'signal');
    const parameters = prepared(values);
    checkWrite(sql, parameters);
    const request = { id: options.requestId, isInDoubt: Boolean(options.requestId) }; // The caller may have used its ID before.
    const plan = { signal: options.signal, passing: PASSING_IN_SQL, deadline: now() + this.#nodes.timeout };
    let hasFailed = false;
    const statement = (/** @type {Connection} */ connection, /** @type {string} */ id) =>
      connection.driver.query({ text: sql, values: [...parameters, id], rowMode: 'array' }).catch((/** @type {unknown} */ error) => {
        if (isAnswer(error)) hasFailed = true;
        else connection.isBroken = true;
        throw error;
      });
    try {
      return (await this.#nodes.write(statement, request, plan)).rows[0]?.[0];
    } catch (error) {
      if (!hasFailed || !request.id || error instanceof UnknownOutcome) throw error;
      // The statement may have failed after its write, which an error does not undo.
      const isUnapplied = await this.#nodes.query('SELECT outcome FROM @paxos_outcome($1, true)', [request.id], plan).then(
        ([[outcome]]) => outcome === 'not applied',
        (refusal) => hasState(refusal, '25006'),
      );
      throw isUnapplied ? error : new UnknownOutcome(request.id, error);
    }
  }

  /** @type {api.Client['lease']} */
  async lease(options = {}) {
    checkOptions(options, 'ttl', 'signal');
    return this.#keeper.acquire(LEASE, options.ttl ?? DEFAULT_TTL, options.signal);
  }

  /** @type {api.Client['tryLock']} */
  async tryLock(name, options = {}) {
    checkOptions(options, 'ttl', 'signal');
    const lease = await this.#keeper.acquire(TRY_LOCK, options.ttl ?? DEFAULT_TTL, options.signal, checked(name));
    return lease.token ? lease : lease.release().then(() => null);
  }

  /** @type {api.Client['lock']} */
  async lock(name, options = {}) {
    checkOptions(options, 'ttl', 'signal');
    return this.#keeper.lock(checked(name), options.ttl ?? DEFAULT_TTL, options.signal);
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

  /** @param {string[]} prefixes @param {api.ReadOptions & { after?: number }} options */
  async *watch(prefixes, options = {}) {
    partitionOf(options, 'after');
    for await (const changes of new Watch(this.#nodes, prefixes, options).follow()) if (changes.reset || changes.events.length > 0) yield changes;
  }

  /** @type {api.Client['cache']} */
  async cache(prefixes, options = {}) {
    const cache = new Cache(this.#nodes, prefixes, partitionOf(options));
    const abort = () => cache.close();
    if (options.signal?.aborted) abort();
    options.signal?.addEventListener('abort', abort);
    // The watch has a deadline of its own.
    await cache.waitFor(1, Infinity).finally(() => options.signal?.removeEventListener('abort', abort));
    return cache;
  }

  close() {
    this.#nodes.close();
    for (const lease of this.#keeper.leases) lease.lose();
  }

  /** @template T @param {string} sql @param {unknown[]} values @param {api.WriteOptions} options @param {(text: string) => T} convert */
  #write(sql, values, { requestId, signal }, convert) {
    const request = { id: requestId, isInDoubt: Boolean(requestId) };
    const statement = async (/** @type {Connection} */ connection, /** @type {string} */ id) => {
      const [[text]] = await connection.query(sql, [...values, id]);
      request.isInDoubt = true; // The write has not failed, even if its value cannot be converted.
      return convert(text);
    };
    return this.#nodes.write(statement, request, { signal });
  }
}

/** @satisfies {typeof import('./index')} */
module.exports = { Client, Unavailable, UnknownOutcome, asBytes };
