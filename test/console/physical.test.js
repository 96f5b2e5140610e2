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
	await page.press("Close");
	assert.deepEqual(page.problems, []);
});

test("physical: a verdict from before a switchover is not shown beside the new primary", async () => {
	await verdict("Healthy");
	await page.show("SQL");
	await page.runSql("INSERT INTO orders VALUES (0)");
	await page.show("Cluster");
	const bystander = await openPage(browser, (await startConsole([], { nodes: [3] })).url, "cluster");
	// The answer from during the switchover is the last one, as if the following ones were slow.
	let hasSwitched = false;
	await bystander.route("**/api/run", async (route) => {
		if (!route.request().postDataJSON().sql.includes("paxos_health")) return route.continue();
		if (hasSwitched) await eventually(() => !hasSwitched);
		const columns = [{ name: "verdict" }, { name: "problem" }];
		const results = [{ columns, rows: [["unavailable", "The cluster has no primary."]] }];
		await route.fulfill({ json: { results, notices: [] } });
	});
	try {
		await bystander.sees("The cluster has no primary.");
		hasSwitched = true;
		await sql(3, "SELECT paxos_transfer_primary(2)");
		await bystander.locator('[data-node="2"][data-role="Primary"]').waitFor();
		assert.doesNotMatch(await bystander.locator("body").innerText(), /has no primary|Unavailable/);
	} finally {
		hasSwitched = false;
		await bystander.unrouteAll({ behavior: "wait" });
		await bystander.close();
	}
});

test("physical: the SQL view follows the primary until a node is chosen, and then names it", async () => {
	await verdict("Healthy");
	await page.show("SQL");
	assert.match(await page.runSql("INSERT INTO orders VALUES (0)"), /Node 2[^]*INSERT 0 1/);
	await page.getByLabel("Node", { exact: true }).selectOption("3");
	assert.match(await page.runSql("INSERT INTO orders VALUES (0)"), /HINT: Run this on the primary, node 2/);
});

test("physical: with a standby down, the hint for a restart says to start it first", async () => {
	await page.show("Cluster");
	for (const node of [2, 3]) await sql(node, "ALTER SYSTEM SET shared_buffers = '21MB'", "SELECT pg_reload_conf()");
	await tool("kill", 1);
	await page.sees("Node 3 needs a restart");
	await page.sees('Start node 1 first. Then run "sudo paxosctl restart" on one node');
	await verdict("Degraded");
	await page.screenshotIfAsked("restart");
	assert.equal(await page.getByText("paxosctl restart").count(), 1);
});

test("physical: with a standby down, a switchover warns of the pause, and reports its success", async () => {
	await page.press("Make node 3 the primary");
	await page.sees("the cluster has no quorum while the present primary restarts");
	await page.press("Transfer the primary");
	await page.sees("Node 3 is the primary.");
	await page.screenshotIfAsked("switchover");
	assert.doesNotMatch(await page.locator("dialog").innerText(), /FATAL|unknown/);
	assert.equal(await buttons("Transfer the primary"), 0);
	assert.deepEqual(page.problems, []);
});
