// Connects with the URL in the first argument, and runs the statement in the second.
const { Client } = require('pg');

async function main() {
  const client = new Client({ connectionString: process.argv[2] });
  await client.connect();
  await client.query(process.argv[3]);
  await client.end();
}

main();
