// The web console on a cluster in physical mode. The tests share the cluster and one page, and run in order.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import {
	basePort,
	eventually,
	launchBrowser,
	openPage,
	sql,
	start,
	startConsole,
	stopPrograms,
	tool,
	violations,
} from "./fixtures.js";

let browser, page;

before(async () => {
	await tool("up", 3, "--physical", "--port", basePort, "-c", "paxoskv.primary_timeout=5s");
	await sql(1, "CREATE TABLE orders AS SELECT generate_series(1, 1000) AS n", "SELECT paxos_put('apple', 'green')");
	browser = await launchBrowser();
	page = await openPage(browser, (await startConsole()).url, "cluster");
});

after(async () => {
	await browser?.close();
	await stopPrograms();
});

const verdict = (text) => page.locator("#health").getByText(text).waitFor();
const fact = (name, text) =>
	page
		.locator(".key-facts div")
		.filter({ has: page.getByText(name, { exact: true }) })
		.locator("dd")
		.getByText(text)
		.waitFor();
const role = (id, name) => page.locator(`[data-node="${id}"][data-role="${name}"]`).waitFor();
const buttons = (name) => page.getByRole("button", { name }).count();
const primary = () => eventually(async () => Number(await sql(2, "SELECT primary_id FROM paxos_status()")));

async function saveApple(value) {
	await page.show("Keys");
	await page.press("apple");
	await page.getByRole("textbox", { name: "Value" }).fill(value);
	await page.press("Save");
	await page.sees("Saved apple");
	assert.equal(await sql(await primary(), "SELECT paxos_get('apple')"), value);
}

test("physical: a healthy cluster shows its primary, and offers nothing that the mode refuses", async () => {
	await verdict("Healthy");
	await fact("Primary", "Node 1");
	await fact("Possible successors", "Node 2, Node 3");
	await fact("Retained WAL", "of at most");
	await fact("WAL archiving", "Off");
	await fact("Relayed roles", "All but superusers");
	assert.equal(await page.locator(".findings").innerText(), "");
	assert.equal(await buttons(/Verify|the leader/), 0);
	assert.deepEqual(await violations(page), []);
});

test("physical: one table lists the nodes, with their hosts and as primary or standby", async () => {
	await fact("Primary", `127.0.0.1:${basePort + 1}`);
	await role(1, "Primary");
	await role(2, "Standby");
	assert.equal(await page.locator("main table").count(), 1);
	assert.match(
		await page.locator("main table").innerText(),
		RegExp(`Node 2\\s+Standby.*:${basePort + 2}.*Can take over`),
	);
	assert.doesNotMatch(await page.locator("main").innerText(), /lead|follower|slot/i);
});

test("physical: the charts count the application's commits in any database, and not the console's queries", async () => {
	const rate = (title) => page.locator(".chart").filter({ hasText: title }).locator("strong").innerText();
	await sql(1, "CREATE DATABASE shop");
	const writer = await start("psql", ["-q", "-d", "shop"], { nodes: [1] });
	writer.stdout.resume();
	writer.stdin.write("CREATE TABLE t (n int);\nINSERT INTO t VALUES (1) \\watch 0.01\n");
	await eventually(async () => parseFloat(await rate("Write transactions per second")) > 15);
	assert.match(await rate("WAL per second"), /^[1-9]/);
	writer.kill();
	// The cluster itself commits a few times a second.
	await eventually(async () => parseFloat(await rate("Write transactions per second")) < 4);
});

test("physical: the sessions that cannot move are counted", async () => {
	await sql(1, "CREATE ROLE web LOGIN PASSWORD 'secret'");
	await fact("A switchover would end", "0 sessions");
	const client = await start("psql", [], { nodes: [3], env: { PGUSER: "web", PGPASSWORD: "secret" } });
	client.stdin.write("LISTEN news;\n");
	await fact("A switchover would end", /^1 session$/);
	client.stdin.end();
	await fact("A switchover would end", "0 sessions");
	assert.doesNotMatch(await tool("logs", 3), /only the primary knows/);
});

test("physical: a pending restart is shown", async () => {
	const finding = page.getByText("Node 2 needs a restart to apply shared_buffers.");
	await sql(2, "ALTER SYSTEM SET shared_buffers = '21MB'", "SELECT pg_reload_conf()");
	await finding.waitFor();
	await sql(2, "ALTER SYSTEM RESET shared_buffers", "SELECT pg_reload_conf()");
	await finding.waitFor({ state: "detached" });
});

test("physical: keys and SQL work", async () => {
	await saveApple("red");
	await page.show("SQL");
	await page.runSql("SELECT count(*) FROM orders", "Run on every node");
	await page.sees("The answers are the same");
	await page.show("Locks and leases");
	await page.sees("Live · node 1");
	await page.show("Log");
	await page.sees("apple");
});

test("physical: a clone shows its progress", async () => {
	await page.show("Cluster");
	// A clone begins with a checkpoint.
	const checkpointer = Number(await sql(1, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"));
	process.kill(checkpointer, "SIGSTOP");
	try {
		writeFileSync(`${await tool("directory")}/n3/paxoskv_replace.signal`, "");
		await role(3, "Cloning");
		await page.getByRole("progressbar", { name: "Clone" }).waitFor();
		await page.sees("Node 3 is cloning the primary");
		assert.ok(await page.getByRole("button", { name: "Make node 3 the primary" }).isDisabled());
	} finally {
		process.kill(checkpointer, "SIGCONT");
	}
	await verdict("Healthy");
});

test("physical: the console follows a failover", async () => {
	await tool("kill", 1);
	await verdict("Unavailable");
	await fact("Primary", /Node [23]/);
	await role(1, "Down");
	await verdict("Degraded");
	await saveApple("yellow");
	await tool("start", 1);
	await page.show("Cluster");
	await verdict("Healthy");
	await page.press("Make node 1 the primary");
	await page.sees("The present primary restarts");
	await page.press("Transfer the primary");
	await page.sees("Node 1 is the primary.");
	assert.deepEqual(page.problems, []);
});
