// cache.js NODE...: keeps a copy of the keys under flags/, and prints it after each change.
const { Client } = require('paxoskv');

async function main(nodes) {
  const cache = await new Client(nodes).cache(['flags/']);
  for await (const flags of cache.snapshots()) {
    console.log(JSON.stringify(Object.fromEntries(flags)));
  }
}

main(process.argv.slice(2));
