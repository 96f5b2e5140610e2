// Runs one command of PaxosKV::Libraries with the library of clients/node.
const { once } = require('node:events');
const { writeSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { Client, Unavailable, UnknownOutcome } = require('paxoskv');

const [name, timeout, nodeTimeout, seconds, command, subject, requestId, ...nodes] = process.argv.slice(2);
const client = new Client(nodes, { timeout: 1000 * timeout, nodeTimeout: 1000 * nodeTimeout });
const ttl = 1000 * seconds;

const say = (...words) => writeSync(1, `${[name, ...words].join(' ')}\n`);

async function isStopped() {
  await sleep(100);
  return (await client.read('SELECT paxos_get($1) AS value', ['stop']))[0].value !== null;
}

const commands = {
  async write() {
    say('value', await client.write(subject, [], { requestId }));
  },
  async burst() {
    await Promise.all(Array.from({ length: 50 }, commands.write));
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
};

commands[command]()
  .catch((error) => {
    if (error instanceof UnknownOutcome) say('unknown', error.requestId);
    else if (error instanceof Unavailable) say('unavailable');
    else say('error', error.code ?? error);
  })
  // A client that has only written needs no close() to let the program end.
  .finally(() => command === 'write' || client.close());
