// The node-postgres client of test/drivers/sessions, which describes its input and output.

const assert = require('assert');
const readline = require('readline');
const { pipeline } = require('stream/promises');
const { Client } = require('pg');
const copyStreams = require('pg-copy-streams');

const client = new Client({ connectionString: process.argv[2] });
const text = 'INSERT INTO events (key, moods) VALUES ($1, $2) RETURNING moods';

async function insert(name, key) {
  const { rows } = await client.query({ name, text, values: [key, ['sad', 'glad']] });
  assert.equal(rows[0].moods, '{sad,glad}');
}

const steps = {
  statement: (key) => insert('insert', key),
  async transaction(key) {
    await client.query('BEGIN');
    try {
      await insert('insert', key);
      await insert(undefined, key);
      await client.query('COMMIT');
    } catch (error) {
      await client.query('ROLLBACK');
      throw error;
    }
  },
  batch: (key) => client.query(`INSERT INTO events (key, moods) VALUES ('${key}', '{sad,glad}');`.repeat(2)),
  copy: (key) =>
    pipeline([`${key}\t{sad,glad}\n`.repeat(2)], client.query(copyStreams.from('COPY events (key, moods) FROM STDIN'))),
};

async function main() {
  await client.connect();
  await client.query('SET search_path = shop');
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [step, key] = line.split(' ');
    console.log(await steps[step](key).then(() => '00000', (error) => `${error.code} ${error.message}`));
  }
  await client.end();
}

main();
