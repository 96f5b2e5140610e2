// watch.js NODE...: keeps a copy of the keys under flags/, and prints it after each call.
const { setTimeout: sleep } = require('node:timers/promises');
const { Client } = require('pg');

async function main(urls) {
  const flags = new Map();
  let after = null;
  for (let i = 0; ; i++) {
    const node = new Client({ connectionString: urls[i % urls.length], connectionTimeoutMillis: 3000, query_timeout: 40000 });
    node.on('error', () => {}); // The pending query fails too, and is handled below.
    try {
      await node.connect();
      for (;;) {
        const { rows } = await node.query("SELECT kind, key, value, seen FROM paxos_watch($1, 'flags/')", [after]);
        for (const { kind, key, value, seen } of rows) {
          if (kind === 'clear') flags.clear();
          else if (kind === 'put') flags.set(key, value);
          else if (kind === 'delete') flags.delete(key);
          after = seen;
        }
        console.log(JSON.stringify([...flags]));
      }
    } catch (error) {
      console.error(error.message);
      node.end();
      await sleep(100);
    }
  }
}

main(process.argv.slice(2));
