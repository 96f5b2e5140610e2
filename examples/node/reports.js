// reports.js NAME NODE...: the leader among all running copies counts a report each second, while the key flags/reports is "on".
const { setTimeout: sleep } = require('node:timers/promises');
const { Client } = require('paxoskv');

async function main(name, ...nodes) {
  const client = new Client(nodes);
  const flags = await client.cache(['flags/']);
  for (;;) {
    const lease = await client.elect('reports', name);
    while (lease.held) {
      if (flags.get('flags/reports') === 'on') console.log('report', await client.increment('reports/sent'));
      await sleep(1000);
    }
    await lease.release();
  }
}

main(...process.argv.slice(2));
