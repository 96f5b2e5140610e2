// Runs one command of PaxosKV::Libraries with the library of clients/node.
const { spawn } = require('node:child_process');
const { once } = require('node:events');
const { writeSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { Client, Unavailable, UnknownOutcome } = require('paxoskv');
const pg = require('pg');

const [name, timeout, nodeTimeout, seconds, command, subject, requestId, ...nodes] = process.argv.slice(2);
const connect = async (url) => new pg.Client(url.replace('app@', 'app:apple@'));
let [logins, mostLogins] = [0, 0];

async function connectSlowly(url) {
  mostLogins = Math.max(mostLogins, ++logins);
  await sleep(1500);
  logins--;
  return new pg.Client(url);
}

const client = new Client(nodes, {
  timeout: 1000 * timeout,
  nodeTimeout: 1000 * nodeTimeout,
  connect: name.startsWith('slow') ? connectSlowly : command === 'calls' ? connect : undefined,
});
const ttl = 1000 * seconds;

const say = (...words) => writeSync(1, `${[name, ...words].map((word) => word ?? 'none').join(' ')}\n`);

async function isStopped() {
  await sleep(100);
  return (await client.get('stop')) !== undefined;
}

const pairs = (keys) => [...keys].map(([key, value]) => `${key}=${value ?? 'none'}`).sort();
const times = (length, make) => Array.from({ length }, (_, number) => make(number));

const commands = {
  async write() {
    say('value', await client.write(subject, [], { requestId }));
  },
  async read() {
    say('rows', (await client.read(subject)).length);
  },
  async burst() {
    await Promise.all(Array.from({ length: 50 }, commands.write));
  },
  async hurry() {
    const deadline = Date.now() + 5000;
    const isServed = () => client.get(subject).then(() => true, () => Date.now() < deadline && isServed());
    say((await Promise.all(times(30, isServed))).includes(true) ? 'served' : 'starved', mostLogins);
  },
  async repeat() {
    while (!(await isStopped())) await commands.write();
  },
  async turns() {
    while (!(await isStopped())) {
      const lease = await client.lock(subject, { ttl });
      say('granted', lease.token);
      await sleep(50);
      say('releasing', lease.token);
      await lease.release();
    }
  },
  async elect() {
    const lease = await client.elect(subject, name, { ttl });
    say('granted', lease.token);
    await once(lease.lost, 'abort');
    say(lease.held ? 'held' : 'lost', lease.token);
  },
  async register() {
    const lease = await client.lease({ ttl });
    await lease.put(subject, name);
    say('granted', lease.token);
    await once(lease.lost, 'abort');
  },
  async cancel() {
    try {
      say('granted', (await client.lock(subject, { ttl, signal: AbortSignal.timeout(1000) })).token);
    } catch (error) {
      if (error.name !== 'TimeoutError') throw error;
      say('canceled', (await client.tryLock(subject, { ttl })) ? 'free' : 'busy');
    }
    await sleep(3_600_000);
  },
  async cache() {
    for await (const keys of (await client.cache(subject.split(' '))).snapshots()) {
      say('keys', ...[...keys].map(([key, value]) => `${key}=${value.slice(0, 10)}`).sort());
    }
  },
  async status() {
    for (const cache = await client.cache([subject]); ; await sleep(500)) {
      say(cache.current ? 'current' : 'stale', cache.get(subject));
    }
  },
  async attempt() {
    say((await client.tryLock(subject, { ttl })) ? 'granted' : 'busy');
  },
  async watch() {
    for await (const { revision, reset, events } of client.watch([subject])) {
      say('changes', revision, reset, ...events.map(({ key, value }) => `${key}=${value}`));
    }
  },
  async ports() {
    for (let round = 0; round < 3; round++) {
      say('port', (await client.read('SELECT inet_server_port() AS port'))[0].port);
      await client.read(subject).catch(() => {});
      await client.lock('taken', { signal: AbortSignal.timeout(200) }).catch(() => {});
    }
    say('done');
  },
  async crowd() {
    const leases = await Promise.all(times(200, () => client.lease({ ttl })));
    const caches = await Promise.all(times(10, () => client.cache([`${subject}/`])));
    const locks = await Promise.all(times(11, (number) => client.lock(`${subject}/${number}`, { ttl })));
    const waiters = times(150, async (number) => {
      const lock = await client.lock(`${subject}/${Math.max(number - 139, 0)}`, { ttl });
      say('turn', Math.max(number - 139, 0), number);
      await lock.release();
    });
    while (!(await isStopped()));
    const revision = await client.put(`${subject}/key`, '1');
    await Promise.all(caches.map((cache) => cache.waitFor(revision)));
    say('held', [...leases, ...locks].filter((lease) => lease.held).length);
    await Promise.all([...locks.map((lock) => lock.release()), ...waiters]);
    say('done');
  },
  async calls() {
    const at = { partition: subject };
    const bytes = Buffer.alloc(1_200_000, '00ff5c', 'hex');
    say('get', await client.get('k', at), (await client.put('k', 'é "\'\\', at)) > 0, await client.get('k', at));
    await client.put('bytes', bytes, { ...at, ttl: 3_600_000 });
    say('bytes', bytes.equals(await client.getBytes('bytes', at)), (await client.getBytes('k', at)).toString('hex'));
    say('cas', await client.cas('c', '0', '1', at), await client.cas('c', undefined, '1', at), await client.cas('c', '1', '2', at), await client.get('c', at));
    say('increment', await client.increment('n', { ...at, by: 5, ttl: 3_600_000 }), await client.increment('n', { ...at, by: -1 }));
    const first = await client.batch({ 'b/2': Uint8Array.of(1), 'b/"1': 'x' }, at);
    say('batch', ...pairs(await client.getPrefix('b/', at)), ...(await client.getPrefix('b/', { ...at, limit: 1 })).keys(), await client.batch({}, at));
    say('delete', await client.delete('k', at), await client.delete('k', at));
    say('repeat', await client.increment('once', { ...at, requestId: name }), await client.increment('once', { ...at, requestId: name }));
    const lock = await client.lock(subject, { ttl });
    await client.put(name, '1', { lease: lock.token });
    const checks = [{ lock: subject, token: lock.token }, { lease: lock.token }, { key: 'n', value: 3, compare: '>' }];
    const steps = [[{ op: 'put', key: 't', value: Uint8Array.of(2), ttl: 3_600_000 }], [{ op: 'get', key: 't' }]];
    say('txn', (await client.txn(checks, ...steps, at)).succeeded, await client.get(name), await client.tryLock(subject, { ttl }));
    await lock.release();
    const outcome = await client.txn(checks, ...steps, at);
    say('txn', outcome.succeeded, outcome.results[0].value, await client.get(name), lock.held);
    const cache = await client.cache(['b/'], at);
    const news = cache.changes();
    say('cache', cache.current, ...pairs((await news.next()).value));
    await cache.waitFor(await client.put('b/3', 'y', at));
    await client.delete('b/2', at);
    await cache.waitFor();
    say('cache', cache.get('b/3'), cache.revision > first, ...pairs((await news.next()).value));
    const watch = client.watch(['b/"', 'b/2', 'b/3'], { ...at, after: first });
    say('watch', ...[await watch.next(), await watch.next()].flatMap(({ value }) => value.events.map(({ kind, key }) => `${kind}:${key}`)));
  },
  async speed() {
    const driver = new pg.Client(nodes[0]);
    await driver.connect();
    const bare = async (text, ...values) => (await driver.query({ text, values, rowMode: 'array' })).rows[0][0];
    const works = [
      ['put', 'paxoskv', () => client.put('k', 'v')],
      ['put', 'driver', () => bare('SELECT paxos_put($1, $2)', 'k', 'v')],
      ['get', 'paxoskv', () => client.get('k')],
      ['get', 'driver', () => bare('SELECT paxos_get($1)', 'k')],
      ['lock', 'paxoskv', async () => (await client.lock('l')).release()],
      ['lock', 'driver', async () => bare('SELECT paxos_end_lease($1)', await bare('SELECT paxos_lock($1, $2)', 'l', '10 s'))],
    ];
    const measure = async (count, call) => {
      const begun = process.cpuUsage();
      for (let i = 0; i < count; i++) await call();
      const { user, system } = process.cpuUsage(begun);
      return ((user + system) / count).toFixed(1);
    };
    for (const [, , call] of works) await measure(3000, call); // until the compiler has done its work
    for (const [work, system, call] of times(Number(subject), () => works).flat()) say(work, system, await measure(1000, call));
    await driver.end();
    const changes = (await client.cache(['cached/'])).changes();
    await changes.next();
    for (let round = 0; round < Number(subject); round++) {
      // Another process writes, so that only the cache's work is counted.
      const puts = times(1000, (n) => ['-c', `SELECT paxos_put('cached/${n}', 'new')`]).flat();
      const written = once(spawn('psql', ['-Xq', nodes[0], ...puts], { stdio: 'ignore' }), 'exit');
      const follow = async () => {
        for (let count = 0; count < 1000; ) count += (await changes.next()).value.size;
      };
      say('change', 'paxoskv', (await measure(1, follow)) / 1000);
      await written;
    }
  },
  async mistakes() {
    const calls = [
      () => client.read('SELECT paxos_get($1)', 'k'),
      () => client.read('SELECT paxos_get($1)', [undefined]),
      () => client.increment('k', 5),
      () => client.put('k', '1', { tll: 5000 }),
      () => client.put('k', 1),
      () => client.txn([], [{ op: 'delete_range', start_key: 'zz', end_key: undefined }]),
      () => client.txn([{ key: 'k', exists: true, revision: undefined }], []),
      () => client.txn([], [{ op: 'increment', key: 'nan', by: NaN }]),
      () => client.write('SELECT paxos_delete($1, request_id => $2)', ['k'], { request_id: 'k' }),
      () => client.write('SELECT paxos_delete($1, request_id => $2)', [{ json: 1n }]),
      async () => new Client(nodes, { node_timeout: 5000 }),
      () => client.batch(Promise.resolve({ k: '1' })),
      () => client.read('SELECT FROM paxos_get_many($1)', [['k']]),
      async () => (await client.elect(name, 8080)).release(),
      () => client.cache(['k'], { signal: new AbortController().signal }),
      () => client.read('BEGIN; SELECT 1/0; COMMIT').catch(() => client.get('k')),
    ];
    for (const call of calls) say(await call().then(() => 'accepted', (error) => (error instanceof TypeError ? 'refused' : error)));
  },
};

commands[command]()
  .catch((error) => {
    if (error instanceof UnknownOutcome) say('unknown', error.requestId);
    else if (error instanceof Unavailable) say('unavailable');
    else say('error', error.code ?? error);
  })
  // A client that has only written needs no close() to let the program end.
  .finally(() => command === 'write' || client.close());
