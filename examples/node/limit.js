// limit.js USER NODE...: makes 300 calls under a shared limit of 500 per hour, and prints how many were admitted.
const { Client } = require('paxoskv');

async function main(user, ...nodes) {
  const client = new Client(nodes);
  const count = "SELECT paxos_increment($1, ttl => '1 hour', request_id => $2)";
  let admitted = 0;
  for (let i = 0; i < 300; i++) {
    if (Number(await client.write(count, [`rate/${user}`])) <= 500) admitted++;
  }
  console.log(admitted);
  client.close();
}

main(...process.argv.slice(2));
