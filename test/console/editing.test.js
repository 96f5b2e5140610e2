// The web console when keys change during an edit, and when nodes hang or answers get lost. The tests share a cluster of keys.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import {
	basePort,
	eventually,
	launchBrowser,
	leader,
	openPage,
	sleep,
	sql,
	startConsole,
	stopPrograms,
	tool,
	violations,
} from "./fixtures.js";

let browser, admin;

before(async () => {
	// A query that asks all members waits this long for a hung one.
	await tool("up", 3, "-c", "paxoskv.election_timeout=3s");
	browser = await launchBrowser();
	admin = await startConsole();
});

after(async () => {
	await browser?.close();
	await stopPrograms();
});

function pageTest(name, view, body) {
	test(name, async () => {
		const page = await openPage(browser, admin.url, view);
		try {
			await body(page);
			assert.deepEqual(page.problems, []);
		} finally {
			await page.close();
		}
	});
}

const textbox = (page, name) => page.getByRole("textbox", { name, exact: true });
const closed = (page) => page.locator("dialog").waitFor({ state: "detached" });

/** Whether a click on the middle of the element would reach it, without scrolling. */
const isInView = (locator) =>
	locator.evaluate((element) => {
		const { x, y, width, height } = element.getBoundingClientRect();
		return element.contains(document.elementFromPoint(x + width / 2, y + height / 2));
	});

/** Whether the page asks before it is left. */
const guardsReload = (page) => page.evaluate(() => !dispatchEvent(new Event("beforeunload", { cancelable: true })));

/** Lets the page's writes run, but drops their answers. */
const loseAnswers = (page) =>
	page.route("**/api/run", async (route) => {
		if (route.request().postDataJSON().kind === "view") return route.continue();
		await route.fetch();
		await route.abort();
	});

pageTest("a new key that is renamed after a conflict does not overwrite another", "keys", async (page) => {
	await sql(1, "SELECT paxos_batch('{a/1,a/2}', '{one,two}')");
	await page.press("New key");
	await textbox(page, "Value").fill("mine");
	for (const name of ["a/1", "a/2"]) {
		await textbox(page, "Key").fill(name);
		await page.press("Create");
		await page.sees("Somebody else created this key first");
		await page.press("Keep my value");
	}
	await textbox(page, "Key").fill("a/3");
	await page.press("Create");
	await page.sees("Saved a/3");
	assert.equal(await sql(1, "SELECT string_agg(value, ' ') FROM paxos_prefix('a/')"), "one two mine");
});

pageTest("a conflict shows the other change, wherever it is in the value, and its buttons", "keys", async (page) => {
	for (const lines of [500, 30000]) {
		await sql(1, `SELECT paxos_put('long${lines}', repeat(E'a line\\n', ${lines}) || '😀')`);
		await page.press(`long${lines}`);
		await textbox(page, "Value").waitFor();
		await sql(1, `SELECT paxos_put('long${lines}', repeat(E'a line\\n', ${lines}) || '😁 theirs')`);
		await page.press("Save");
		assert.equal(await page.locator("mark").innerText(), "😁 theirs");
		await page.screenshotIfAsked(`conflict-${lines}`);
		for (const name of ["Keep my value", "Save"]) assert.ok(await isInView(page.getByRole("button", { name })), name);
		assert.ok(await isInView(page.locator("mark")));
		assert.equal(await page.getByText("Only a part of this value is shown").count(), lines > 500 ? 1 : 0);
		assert.deepEqual(await violations(page), []);
		await page.press("Close");
	}
});

pageTest("a key that expires during an edit says so, and is saved with its TTL", "keys", async (page) => {
	await sql(1, "SELECT paxos_put('code', '1234', ttl => '8 s')");
	await page.press("code");
	await textbox(page, "Value").fill("5678");
	await eventually(async () => (await sql(1, "SELECT paxos_get('code')")) === "");
	await page.press("Save");
	await page.sees("This key has expired");
	await page.press("Keep my value");
	assert.equal(await textbox(page, "TTL").inputValue(), "8 s");
	await page.screenshotIfAsked("expired");
	await textbox(page, "TTL").fill("1 h 30 min");
	await page.press("Save");
	await closed(page);
	assert.equal(await sql(1, "SELECT paxos_get('code'), paxos_ttl('code') > '1 h'"), "5678|t");
});

pageTest("a key whose lease ends during an edit says so", "keys", async (page) => {
	const lease = await sql(1, "SELECT paxos_lease('1 hour')");
	await sql(1, `SELECT paxos_lease_put(${lease}, 'service', 'up')`);
	await page.press("service");
	await textbox(page, "Value").fill("draining");
	await sql(1, `SELECT paxos_end_lease(${lease})`);
	await page.press("Save");
	await page.sees(`Lease ${lease} has ended`);
	await page.press("Keep my value");
	await page.sees("creates the key again, without a lease");
});

pageTest("leases and locks count down the time that is left", "locks", async (page) => {
	await sql(1, "SELECT paxos_lease('10 min 30 s'), paxos_lock('job', '2.5 h')");
	await page.sees(/in 2 h (30|29) min \(TTL 2 h 30 min\)/);
	const left = page.getByRole("cell", { name: /^in \d+ min.* \(TTL 10 min 30 s\)/ });
	const first = await left.innerText();
	await page.screenshotIfAsked("leases");
	// Without further queries, only the page itself can count.
	await page.route("**/api/run", (route) => route.abort());
	await eventually(async () => (await left.innerText()) !== first);
});

pageTest(
	"an edit or a draft is not discarded without a question, and a reload keeps the place",
	"keys",
	async (page) => {
		await sql(1, "SELECT paxos_put('team/lead', 'alice', 'staff')");
		await page.getByLabel("Partition").fill("staff");
		await page.press("team/");
		await page.press("team/lead");
		await textbox(page, "Value").waitFor();
		assert.equal(await guardsReload(page), false);
		await textbox(page, "Value").fill("bob");
		assert.equal(await guardsReload(page), true);
		await page.press("Close");
		await page.press("Keep editing");
		await page.press("Close");
		await page.press("Discard");
		assert.equal(await guardsReload(page), false);
		await page.reload();
		await page.sees("alice");
		assert.equal(await page.getByLabel("Prefix").inputValue(), "team/");

		await page.show("SQL");
		await page.runSql("SELECT 1");
		assert.equal(await guardsReload(page), false);
		await textbox(page, "SQL").fill("SELECT 'draft'");
		assert.equal(await guardsReload(page), true);
		await page.press("SELECT 1");
		await page.press("SELECT 'draft'");
		assert.equal(await textbox(page, "SQL").inputValue(), "SELECT 'draft'");
	},
);

pageTest("an earlier version opens in full, and a long history says that it has more", "keys", async (page) => {
	await sql(
		1,
		"SELECT paxos_keep_history('notes', '1 day')",
		"SELECT paxos_put('notes', i || repeat('.', 3000) || 'end of ' || i) FROM generate_series(1, 22) AS i",
	);
	await page.press("notes");
	await page.press("History");
	await page.sees("paxos_history() has the older versions");
	await page.screenshotIfAsked("history");
	await page.getByRole("button", { name: /^21\.+…$/ }).click();
	await page.sees(/^21\.{3000}end of 21$/);
});

pageTest("folders and partitions are as current as the list, and say if there are more", "keys", async (page) => {
	await page.sees("Live · node");
	await sql(1, "SELECT paxos_put('k', '', 'fresh'), paxos_put('0fresh/key', '')");
	await page.sees("0fresh/key");
	for (const name of ["0fresh/", "fresh"])
		assert.ok(await page.getByRole("button", { name, exact: true }).isVisible(), name);
	await sql(1, "SELECT paxos_put('f' || i || '/key', '') FROM generate_series(1, 20) AS i");
	await page.getByTitle("Type a prefix to find other folders").waitFor();
});

pageTest("all views can be reached on a phone", "cluster", async (page) => {
	await page.setViewportSize({ width: 375, height: 700 });
	await page.sees("Healthy");
	await page.screenshotIfAsked("phone");
	for (const link of await page.locator("nav a").all()) assert.ok(await isInView(link), await link.innerText());
});

pageTest("a lost answer is settled from the cluster's state, or else is no failure", "cluster", async (page) => {
	const isUnknown = async () => {
		await page.sees("The outcome is unknown");
		assert.equal(await page.locator(".report.bad").count(), 0);
	};
	const next = ((await leader()) % 3) + 1;
	await loseAnswers(page);
	await page.press(`Make node ${next} the leader`);
	await page.press("Transfer leadership");
	await page.sees(`Node ${next} is the leader.`);
	await page.press("Close");
	await page.press("Verify");
	await page.press("Verify");
	await isUnknown();
	await page.press("Close");
	await page.show("SQL");
	await page.runSql("SELECT paxos_put('lost', 'answer')");
	await isUnknown();
	await page.show("Keys");
	await page.press("lost");
	await page.press("Save");
	await isUnknown();
	await page.unrouteAll({ behavior: "ignoreErrors" });
});

pageTest("a node that never joins can be withdrawn", "cluster", async (page) => {
	await page.press("Add node");
	await page.getByLabel("Peer address").fill(`127.0.0.1:${basePort + 104}`);
	await page.press("Add node");
	await page.sees("The addition or change of node 4 is waiting");
	await page.press("Stop waiting");
	await page.sees("The outcome is unknown");
	await page.screenshotIfAsked("stopped-waiting");
	await page.press("Close");
	await page.screenshotIfAsked("newcomer");
	await page.press("Withdraw node 4");
	await page.locator("dialog").getByRole("button", { name: "Withdraw node 4" }).click();
	await page.sees("Node 4 was withdrawn.");
	await page.getByText("Not joined yet").waitFor({ state: "detached" });
	assert.equal(await sql(1, "SELECT count(*) FROM paxoskv.changes"), "0");
});

pageTest("one hung node does not make the others look down", "cluster", async (page) => {
	await page.sees("Healthy");
	const hung = ((await leader()) % 3) + 1;
	let fewest = Infinity;
	await tool("pause", hung);
	try {
		for (let i = 0; i < 100; i++, await sleep(100))
			fewest = Math.min(fewest, /(\d) of 3 nodes up/.exec(await page.locator("main").innerText())?.[1] ?? 0);
		await page.locator("#health").getByText("Degraded").waitFor();
		await page.screenshotIfAsked("hung");
	} finally {
		await tool("resume", hung);
	}
	assert.equal(fewest, 2);
});

pageTest("without a quorum, a read that was not run is not called rolled back", "sql", async (page) => {
	await page.getByLabel("Node", { exact: true }).selectOption("1");
	for (const node of [2, 3]) await tool("kill", node);
	const answer = await page.runSql("SELECT paxos_get('lost')");
	assert.match(answer, /The statement was not run/);
	assert.doesNotMatch(answer, /rolled back/);
});
