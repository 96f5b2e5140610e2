// The web console on a store of two shards, "a" and "b", with one node each. The tests share the store and run in order.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import {
	basePort,
	clusterAt,
	eventually,
	launchBrowser,
	openPage,
	startConsole,
	stopPrograms,
	violations,
} from "./fixtures.js";

const PARTITION = "it's <b>far</b>";
const partition = `$q$${PARTITION}$q$`;
const shards = {
	a: { ...clusterAt(process.env.PAXOSKV_CLUSTER), port: basePort + 1 },
	b: { ...clusterAt(`${process.env.PAXOSKV_CLUSTER}.b`), port: basePort + 2 },
};
const sql = (...statements) => shards.a.sql(1, ...statements);
let browser;

before(async () => {
	for (const [name, shard] of Object.entries(shards)) {
		const settings = ["-c", `paxoskv.cluster_name=${name}`, "-c", "paxoskv.shard_conninfo=user=postgres"];
		await shard.tool("up", 1, "--port", shard.port - 1, ...settings);
		await shard.sql(1, "CREATE ROLE reader LOGIN IN ROLE paxoskv_reader");
		shard.sockets = `${await shard.tool("directory")}/s`;
		await sql(`SELECT paxos_add_shard('${name}', '${shard.sockets}:${shard.port}')`);
	}
	await sql(
		`SELECT paxos_batch(array_agg(key), array_agg('value of ' || key), ${partition})
		FROM unnest('{left/, right/}'::text[]) AS folder, generate_series(10, 49) AS i, concat(folder, i) AS key`,
		`SELECT paxos_split('m', ${partition}), paxos_move_range('b', ${partition}, 'm')`,
	);
	browser = await launchBrowser();
});

after(async () => {
	await browser?.close();
	await stopPrograms();
});

/** Runs a test on a page of a console that is connected to one shard. */
function pageTest(name, { shard, view, user = "postgres", words = [] }, body) {
	test(`shards: ${name}`, async () => {
		const env = { PGHOST: shards[shard].sockets, PGPORT: shards[shard].port, PGUSER: user };
		const page = await openPage(browser, (await startConsole(words, { env })).url, view);
		try {
			await body(page);
			assert.deepEqual(page.problems, []);
		} finally {
			await page.close();
		}
	});
}

const row = (page, text) => page.getByRole("row").filter({ hasText: text });
const owners = () =>
	sql(`SELECT string_agg(concat(shard, moving_to), ' ' ORDER BY start_key NULLS FIRST) FROM paxoskv.ranges
		WHERE partition = ${partition}`);
const suspendAt = (step) =>
	shards.b.sql(1, `ALTER SYSTEM SET paxoskv.suspend_at = '${step}'`, "SELECT pg_reload_conf()");

async function confirm(page, title, outcome) {
	await page.press(title);
	await page.sees(outcome);
	await page.press("Close");
}

pageTest("keys of a split partition are listed, followed and edited", { shard: "a", view: "keys" }, async (page) => {
	await page.press(PARTITION);
	await page.sees("value of left/10");
	await page.sees("value of right/19");
	await page.press("Next");
	await page.sees("value of right/49");
	await page.press("right/");
	await page.sees("value of right/10");
	await shards.b.sql(1, `SELECT paxos_put('right/10', 'written in b', ${partition})`);
	await page.sees("written in b");
	await page.press("right/10");
	await page.getByRole("textbox", { name: "Value" }).fill("mine");
	await sql(`SELECT paxos_put('right/10', 'theirs', ${partition})`);
	await page.press("Save");
	await page.locator("dialog pre").getByText("theirs").waitFor();
	await page.press("Keep my value");
	await page.press("Save");
	await page.sees("Saved right/10");
	assert.equal(await sql(`SELECT paxos_get('right/10', ${partition})`), "mine");
});

pageTest(
	"another shard keeps a key's lease, and says where the locks are",
	{ shard: "b", view: "cluster" },
	async (page) => {
		const lease = await sql("SELECT paxos_lease('1 hour')");
		await sql(`SELECT paxos_lease_put(${lease}, 'service', 'up')`);
		await page.sees("Cluster of shard b");
		await page.show("Locks and leases");
		await page.sees("Locks and leases are in the first shard");
		await page.show("Keys");
		await page.press("service");
		await page.sees(`ends with lease ${lease}`);
		await page.press("Save");
		await page.sees("Saved service");
		await sql(`SELECT paxos_end_lease(${lease})`);
		assert.equal(await sql("SELECT paxos_get('service')"), "");
	},
);

pageTest(
	"a reader sees other shards' keys, within its grants",
	{ shard: "a", view: "keys", user: "reader" },
	async (page) => {
		await page.getByLabel("Partition").fill(PARTITION);
		await page.sees("value of right/19");
		await sql(`SELECT paxos_grant('reader', 'read', ${partition}, 'right/2')`);
		await page.getByLabel("Prefix").fill("right/");
		await page.sees("enter a prefix on which it was granted read");
		await page.getByLabel("Prefix").fill("right/2");
		await page.press("right/25");
		assert.equal(await page.getByRole("textbox", { name: "Value" }).inputValue(), "value of right/25");
	},
);

pageTest(
	"sizes are measured on request, also with --read-only",
	{ shard: "b", view: "shards", words: ["--read-only"] },
	async (page) => {
		const range = row(page, 'before "m"');
		assert.match(await range.innerText(), /^it's <b>far<\/b>\s+before "m"\s+a\s+–\s+–\s*$/);
		await page.press("Measure sizes");
		await page.sees("Sizes as of");
		assert.match(await range.innerText(), /\sa\s+40\s+920 B\s*$/);
		assert.deepEqual(await page.locator("main button").allInnerTexts(), ["Measure sizes"]);
	},
);

pageTest(
	"ranges are split, moved and rebalanced, and a move is canceled",
	{ shard: "a", view: "shards" },
	async (page) => {
		const first = `${PARTITION}, before "left/30"`;
		await page.press(`Split ${PARTITION}, before "m"`);
		await page.getByRole("textbox", { name: "Key" }).fill("left/30");
		await page.sees("paxos_split('left/30'::text, 'it''s <b>far</b>'::text)");
		await confirm(page, "Split", 'A range begins at "left/30".');
		assert.equal(await owners(), "a a b");

		await suspendAt("exported");
		await page.press(`Move ${first}`);
		await page.press("Move");
		await page.sees(/The move of partition .* is copying/);
		await confirm(page, "Stop waiting", "The Shards view shows its progress");
		await row(page, 'before "left/30"').getByText("copying").waitFor();
		await page.setViewportSize({ width: 1024, height: 700 });
		assert.deepEqual(await violations(page), []);
		await page.press(`Cancel move of ${first}`);
		await page.press("Cancel the move");
		await eventually(() => sql("SELECT 1 FROM paxoskv.ranges WHERE move_state = 'canceling'"));
		await suspendAt("");
		await page.sees("The range is in shard a.");
		await page.press("Close");
		assert.equal(await owners(), "a a b");

		await page.press(`Move ${first}`);
		await confirm(page, "Move", "The range is in shard b.");
		assert.equal(await owners(), "b a b");
		await page.press("Rebalance");
		await confirm(page, "Rebalance", "These ranges were moved.");
		assert.equal(await owners(), "a a b");
	},
);

pageTest("a shard that is down is shown, and hides only its own keys", { shard: "a", view: "shards" }, async (page) => {
	await row(page, shards.b.sockets).getByText("Active").waitFor();
	await shards.b.tool("kill", 1);
	await row(page, shards.b.sockets).getByText("Unreachable").waitFor();
	await page.sees(/^Shard b: \S/);
	await page.locator("#health").getByText("Unavailable").waitFor();
	await page.show("Keys");
	await page.getByLabel("Partition").fill(PARTITION);
	await page.sees("53000");
	await page.getByLabel("Prefix").fill("left/");
	await page.sees("value of left/10");
});
