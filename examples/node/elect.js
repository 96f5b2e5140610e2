// elect.js NAME NODE...: elects one leader among all running copies.  Only the leader writes the key flags/by.
const { setTimeout: sleep } = require('node:timers/promises');
const { Client } = require('paxoskv');

async function lead(client, name, lease) {
  console.log(name, 'leads with token', lease.token);
  // The token makes the write harmless if this process is paused and loses the lock.
  const check = { lock: 'api', token: lease.token };
  const change = { op: 'put', key: 'flags/by', value: `${lease.token} ${name}` };
  while ((await client.txn([check], [change])).succeeded) {
    await sleep(2000, null, { signal: lease.lost });
  }
}

async function main(name, ...nodes) {
  const client = new Client(nodes);
  for (;;) {
    const lease = await client.elect('api', name);
    await lead(client, name, lease).catch((error) => console.error(error.message));
    await lease.release();
  }
}

main(...process.argv.slice(2));
