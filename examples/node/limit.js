// limit.js USER NODE...: makes 300 calls under a shared limit of 500 per hour, and prints how many were admitted.
const { Client } = require('paxoskv');

async function main(user, ...nodes) {
  const client = new Client(nodes);
  let admitted = 0;
  for (let i = 0; i < 300; i++) {
    if ((await client.increment(`rate/${user}`, { ttl: 3_600_000 })) <= 500) admitted++;
  }
  console.log(admitted);
  client.close();
}

main(...process.argv.slice(2));
