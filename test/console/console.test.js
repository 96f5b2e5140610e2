// The web console in a real browser, against a cluster of three nodes. The tests share the cluster and run in order.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { request } from "node:http";
import { connect } from "node:net";
import { after, before, test } from "node:test";
import {
	basePort,
	eventually,
	extraNode,
	password,
	launchBrowser,
	leader,
	loadKeys,
	openPage,
	sql,
	start,
	startConsole,
	stopPrograms,
	tool,
	violations,
} from "./fixtures.js";

const MARKUP = `<img src=x onerror="document.title='run'"><script>alert(1)</script>`;
const quoted = (text) => `$q$${text}$q$`;
let browser, admin;

before(async () => {
	await tool("up", 3);
	browser = await launchBrowser();
	admin = await startConsole();
});

after(async () => {
	await browser?.close();
	await stopPrograms();
});

/** Runs a test on a page, which must have no script error, policy violation or foreign request. */
function pageTest(name, view, body, consoleFor = () => admin) {
	test(name, async () => {
		const server = await consoleFor();
		const page = await openPage(browser, server.url, view);
		try {
			await body(page, server);
			assert.deepEqual(page.problems, []);
		} finally {
			await page.close();
		}
	});
}

const hasRole = (page, node, role) => page.locator(`[data-node="${node}"][data-role="${role}"]`).waitFor();
const valueOf = (key) => sql(1, `SELECT paxos_get(${quoted(key)})`);
const valueField = (page) => page.getByRole("textbox", { name: "Value" });
const closed = (page) => page.locator("dialog").waitFor({ state: "detached" });
const runningSleeps = async (node) =>
	Number(await sql(node, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"));

async function downloaded(page, label) {
	const [download] = await Promise.all([page.waitForEvent("download"), page.press(label)]);
	return readFileSync(await download.path(), "utf8");
}

function http(url, { body, ...options } = {}) {
	return new Promise((resolve, reject) => {
		const sent = request(
			url,
			{ method: body === undefined ? "GET" : "POST", agent: false, ...options },
			async (response) => {
				resolve({ status: response.statusCode, headers: response.headers, text: (await response.toArray()).join("") });
			},
		);
		sent.on("error", reject).end(body);
	});
}

pageTest("empty views say how to fill them", "keys", async (page) => {
	await page.sees("This partition has no keys");
	await page.show("Locks and leases");
	await page.sees("No lock is held");
	assert.doesNotMatch(await page.locator("nav").innerText(), /Shards/);
});

test("a request needs the token, a harmless Host and the page's Origin, and is bounded", async () => {
	const { url } = admin;
	const { origin, hostname, port } = new URL(url);
	const slow = connect(Number(port), hostname).on("error", () => {});
	const drip = setInterval(() => slow.write("G"), 500);
	const cutOff = new Promise((resolve) => slow.resume().on("close", resolve)).then(() => clearInterval(drip));
	const status = async (...words) => (await http(...words)).status;
	assert.equal(hostname, "127.0.0.1");
	assert.equal((await http(url.slice(0, -1))).headers.location, new URL(url).pathname);
	assert.match((await http(url)).headers["content-security-policy"], /^default-src 'none'; script-src 'self';/);
	for (const path of ["/", "/main.js", "/api/state", `/${"0".repeat(32)}/`])
		assert.equal(await status(origin + path), 403);
	assert.equal(await status(url, { headers: { host: `rebound.example:${port}` } }), 403);
	assert.equal(await status(url, { headers: { host: "localhost:1" } }), 200, "a tunnel changes the port");
	assert.equal(await status(`${url}api/state`, { body: "{}", headers: { origin } }), 200);
	for (const other of ["http://other.example", "http://127.0.0.1:1", "null"])
		assert.equal(await status(`${url}api/state`, { body: "{}", headers: { origin: other } }), 403);
	assert.equal(await status(`${url}api/run`, { body: "", headers: { "content-length": 33 << 20 } }), 413);
	for (const body of [
		"",
		"[]",
		'{"server": 99, "kind": "view", "sql": ""}',
		'{"server": 0, "kind": "user", "sql": "", "consistency": "x; --"}',
	])
		assert.equal(await status(`${url}api/run`, { body }), 400);

	assert.ok(!(await http(`${url}api/state`, { body: "{}" })).text.includes(await password()));
	const second = await startConsole();
	assert.notEqual(new URL(second.url).pathname, new URL(url).pathname);
	second.kill();
	assert.equal(await second.ended, 0);
	await assert.rejects(startConsole(["--listen", port]), /could not listen on 127.0.0.1.*\nHINT/);
	await assert.rejects(startConsole(["--listen", "db1"]), /invalid address "db1"/);
	await cutOff;
});

pageTest("keys are created, edited and deleted by keyboard, and changes arrive", "keys", async (page) => {
	const key = "it's a \\ ключ 😀";
	await page.getByRole("button", { name: "New key" }).press("Enter");
	await page.keyboard.type(key);
	await page.keyboard.press("Tab");
	await page.keyboard.type("first");
	await page.getByRole("button", { name: "Create" }).press("Enter");
	await closed(page);
	assert.equal(await valueOf(key), "first");
	await page.getByRole("button", { name: key }).focus();
	await sql(2, `SELECT paxos_put(${quoted(key)}, E'one\\r\\ntwo')`);
	await page.sees("one␍↵two");
	await page.keyboard.press("Enter"); // the refresh has kept the focus
	await valueField(page).fill("one\ntwo\nthree");
	await page.press("Save");
	await closed(page);
	assert.equal(await valueOf(key), "one\r\ntwo\r\nthree");
	await page.press(key);
	await page.press("Delete");
	await page.press("Delete key");
	await page.sees("This partition has no keys");
});

pageTest("an edit or delete loses to a faster writer, and says so", "keys", async (page) => {
	await sql(1, "SELECT paxos_put('contested', 'old')");
	await page.press("contested");
	await valueField(page).fill("mine");
	await sql(2, "SELECT paxos_put('contested', 'theirs')");
	await page.press("Save");
	await page.sees("Somebody else changed this key first");
	await page.press("Delete");
	await page.press("Delete key");
	await page.sees("Somebody else changed this key first");
	assert.equal(await valueOf("contested"), "theirs");
	await page.press("Keep my value");
	await page.press("Save");
	await closed(page);
	assert.equal(await valueOf("contested"), "mine");
	await page.press("New key");
	await page.getByRole("textbox", { name: "Key" }).fill("contested");
	await page.press("Create");
	await page.sees("Somebody else created this key first");
});

pageTest("a write whose answer is lost is repeated, and takes effect once", "keys", async (page) => {
	const ids = [];
	await page.route("**/api/run", async (route) => {
		const { kind, params } = route.request().postDataJSON();
		if (kind !== "write" || ids.push(params.at(-1)) > 1) return route.continue();
		await route.fetch();
		await route.abort();
	});
	await page.press("contested");
	await valueField(page).fill("once");
	await page.press("Save");
	await page.sees("Saved contested");
	assert.deepEqual(ids, [ids[0], ids[0]]);
	assert.match(ids[0], /^\w+\.\w+!\w+$/, "the ID is from paxos_request_id()");
	assert.equal(await valueOf("contested"), "once");
});

test("a statement that the browser resends does not run again", async () => {
	const body = JSON.stringify({
		server: 0,
		kind: "user",
		id: 4711,
		sql: "SELECT paxos_put(random()::text, '', 'resent')",
	});
	const send = async () => JSON.parse((await http(`${admin.url}api/run`, { body })).text);
	assert.equal((await send()).lost, false);
	assert.equal((await send()).lost, true);
	assert.equal(await sql(1, "SELECT count(*) FROM paxos_range(partition => 'resent')"), "1");
});

pageTest("an edited key stays attached to its lease", "keys", async (page) => {
	const lease = await sql(1, "SELECT paxos_lease('1 hour')");
	await sql(1, `SELECT paxos_lease_put(${lease}, 'service', 'up')`);
	await page.press("service");
	await page.sees(`ends with lease ${lease}`);
	await valueField(page).fill("draining");
	await page.keyboard.press("Escape");
	await page.sees("The value is not saved");
	await page.press("Save");
	await closed(page);
	assert.equal(await valueOf("service"), "draining");
	await sql(1, `SELECT paxos_end_lease(${lease})`);
	assert.equal(await valueOf("service"), "");
});

pageTest("an edited key keeps its TTL, and shows its history", "keys", async (page) => {
	await sql(1, "SELECT paxos_keep_history('session', '1 day')", "SELECT paxos_put('session', 'opened', ttl => '5 h')");
	await page.press("session");
	await page.sees("expires in 5 h");
	await valueField(page).fill("renamed");
	await page.press("Save");
	await closed(page);
	assert.equal(await sql(1, "SELECT paxos_get('session'), paxos_ttl('session') > '4 h'"), "renamed|t");
	await page.press("session");
	await page.press("History");
	await page.sees("opened");
	await sql(1, "SELECT paxos_keep_history('session', NULL), paxos_delete('session')");
	await page.press("History");
	await page.sees("paxos_keep_history");
});

pageTest("names with line ends and spaces are not mistaken for others", "keys", async (page) => {
	await sql(1, "SELECT paxos_put('plain', '', 'ab'), paxos_put(E'x\\ny/key ', '', E'a\\nb')");
	await page.reload();
	await page.press("a↵b");
	await page.press("x↵y/");
	await page.getByRole("button", { name: "↑" }).waitFor();
	await page.sees("x↵y/key␣");
});

pageTest("markup stays text in every view", "keys", async (page) => {
	const text = quoted(MARKUP);
	await sql(
		1,
		`SELECT paxos_put(${text}, ${text}), paxos_put('k', 'v', ${text}), paxos_lock(${text}, '1 hour')`,
		"SELECT paxos_alter_node(1, '<b>zone</b>')",
	);
	const staysText = async (shown) => {
		await page.sees(shown);
		assert.equal(await page.locator("main img, main script, dialog img, dialog script, b:text-is('zone')").count(), 0);
	};
	await page.press(MARKUP);
	assert.equal(await valueField(page).inputValue(), MARKUP);
	await staysText(MARKUP);
	await page.keyboard.press("Escape");
	for (const view of ["Locks and leases", "Log"]) {
		await page.show(view);
		await staysText(MARKUP);
	}
	await page.show("Cluster");
	await staysText("<b>zone</b>");
	await page.show("SQL");
	for (const statement of [`SELECT ${text} AS "<img src=x>"`, `SELECT ${text}::int`]) {
		assert.ok((await page.runSql(statement)).includes(MARKUP));
		await staysText(MARKUP);
	}
});

pageTest("the SQL view has the defaults of its database, as psql would", "sql", async (page) => {
	for (const node of [1, 2, 3]) await sql(node, "ALTER DATABASE postgres SET lock_timeout = '77min'");
	const shown = await page.runSql("SHOW lock_timeout");
	for (const node of [1, 2, 3]) await sql(node, "ALTER DATABASE postgres RESET lock_timeout");
	assert.match(shown, /77min/);
});

pageTest("a value of 4 MB is shown, downloaded and replaced whole", "keys", async (page) => {
	const value = 'é"\n.'.repeat(830000);
	await sql(1, `SELECT paxos_put('large', repeat(E'é"\\n.', 830000))`);
	await page.press("large");
	await page.sees("Only the start of this value is shown");
	assert.ok((await downloaded(page, "Download")) === value);
	const load = (buffer) =>
		page.locator("input[type=file]").setInputFiles({ name: "value", mimeType: "text/plain", buffer });
	await load(Buffer.from("\ufeffcafé", "utf16le"));
	await page.sees("The file is not UTF-8 text");
	await load(Buffer.from(`new${value}`));
	await eventually(async () => (await valueField(page).inputValue()).startsWith("new"));
	await page.press("Save");
	await closed(page);
	assert.ok((await valueOf("large")) === `new${value}`);
});

pageTest("SQL shows results and errors, compares nodes, and keeps a history", "sql", async (page) => {
	await page.getByLabel("Node", { exact: true }).selectOption("3");
	await page.getByLabel("Consistency").selectOption("leader");
	assert.match(
		await page.runSql("SELECT current_setting('paxoskv.node_id') || current_setting('paxoskv.read_consistency'), NULL"),
		/3leader\s+NULL/,
	);
	assert.match(
		await page.runSql("DO $$ BEGIN RAISE NOTICE 'n'; RAISE 'm' USING DETAIL = 'd', HINT = 'h'; END $$"),
		/NOTICE: n\s+ERROR: mP0001\s+DETAIL: d\s+HINT: h/,
	);
	assert.match(await page.runSql("SELECT 1,\n nothing"), /LINE 2: {2}nothing\n {9}\^/);
	assert.match(
		await page.runSql("BEGIN; SELECT 9007199254740993"),
		/open transaction was rolled back[^]*9007199254740993/,
	);
	assert.match(await page.runSql("SELECT generate_series(1, 30000)"), /30,000 rows; only the first 10,000 are kept/);
	assert.match(
		await page.runSql("CREATE TEMP TABLE t (a int); COPY (SELECT 42) TO STDOUT; COPY t FROM STDIN"),
		/42[^]*use psql/,
	);
	assert.match(await page.runSql("SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(60)"), /outcome is unknown/);
	assert.match(await page.runSql("SELECT 'n' || node_id FROM paxos_status()", "Run on every node"), /n1[^]*n2[^]*n3/);
	await page.sees("The answers differ");
	await page.runSql("SELECT 'password'");
	await page.reload();
	await page.press("SELECT generate_series(1, 30000)");
	assert.equal(await page.getByRole("textbox", { name: "SQL" }).inputValue(), "SELECT generate_series(1, 30000)");
	assert.doesNotMatch(await page.locator(".history").innerText(), /password/);
});

pageTest("CSV cells never become formulas", "sql", async (page) => {
	await page.runSql(`SELECT '=1+1' AS "@a", ' +x' AS b, -5 AS c, 'x;=1' AS d, 'a "é", b' AS e, NULL AS f, '-2+3' AS g`);
	assert.equal(
		await downloaded(page, "Download CSV"),
		`\ufeff"'@a","b","c","d","e","f","g"\r\n"'=1+1","' +x",-5,"x;'=1","a ""é"", b",,"'-2+3"\r\n`,
	);
});

pageTest("a statement is canceled by the button, and by leaving the page", "sql", async (page) => {
	await page.getByLabel("Node", { exact: true }).selectOption("1");
	const answer = page.runSql("SELECT pg_sleep(600)");
	await eventually(() => runningSleeps(1));
	await page.press("Cancel");
	assert.match(await answer, /57014/);
	await page.press("Run");
	await eventually(() => runningSleeps(1));
	await page.reload();
	await eventually(async () => (await runningSleeps(1)) === 0);
});

pageTest("locks show their holder and their queue", "locks", async (page) => {
	const take = (node, name) =>
		start("paxosctl", ["lock", "report", "--", "sleep", "600"], { nodes: [node], env: { PGAPPNAME: name } });
	const holder = await take(2, "first");
	await page.sees(/postgres \(first\) node 2, PID \d+/);
	await take(3, "second");
	const row = page.getByRole("row").filter({ hasText: "(second) node 3" });
	await row.getByText("Waits, 1 ahead").waitFor();
	const since = () => sql(3, "SELECT since FROM paxoskv.lease_sessions WHERE application_name = 'second'");
	const waitingSince = await since();
	holder.kill();
	await row.getByText("Holds").waitFor();
	await eventually(async () => (await since()) > waitingSince);
	await sql(1, "SELECT paxos_lease_put(paxos_lease('3 hours'), 'leased', 'x')");
	await page.sees("TTL 3 h");
	await sql(1, "SELECT paxos_lease_lock(paxos_lease('4 hours'), 'of a lease')");
	await page
		.getByRole("row")
		.filter({ hasText: "of a lease" })
		.filter({ hasText: "TTL 4 h" })
		.getByText("Holds")
		.waitFor();
});

pageTest("a partition shows its quota and grants", "keys", async (page) => {
	await sql(1, "SELECT paxos_set_quota('limited', max_keys => 2)", "SELECT paxos_put('a', 'v', 'limited')");
	await page.getByLabel("Partition").fill("limited");
	await page.sees("Quota: 1 key of 2 keys");
	await sql(
		1,
		"SELECT paxos_put('b', 'v', 'limited')",
		"SELECT paxos_grant('public', 'read', partition => 'limited', prefix => '<b>')",
	);
	await page.sees("Quota reached");
	await page.sees("public may read <b>");
	await sql(
		1,
		"SELECT paxos_unrestrict('limited')",
		"SELECT paxos_drop_quota('limited')",
		"SELECT paxos_clear('limited')",
	);
});

pageTest("the log follows the chosen commands, also past a large batch", "log", async (page) => {
	await sql(
		1,
		"SELECT paxos_batch(array_agg('b' || i), array_agg('v'::text), 'batch') FROM generate_series(1, 500) AS i",
		"SELECT paxos_put('after the batch', 'v')",
	);
	await page.sees("after the batch");
	await page.sees("more operations in this slot");
});

pageTest("actions show their SQL and run only when confirmed", "cluster", async (page) => {
	const first = await leader();
	const next = (first % 3) + 1;
	await page.press(`Make node ${next} the leader`);
	await page.sees(`SELECT public.paxos_transfer_leader(${next})`);
	await page.press("Cancel");
	assert.equal(await leader(), first);
	await page.press(`Make node ${next} the leader`);
	await page.press("Transfer leadership");
	await page.sees(`Node ${next} is the leader.`);
	await page.press("Close");
	await hasRole(page, next, "Leader");
	await page.press("Verify");
	await page.press("Verify");
	await eventually(async () => (await page.getByText("Agrees").count()) === 3);
	await page.press("Close");
	await page.press("Add node");
	await page.getByLabel("Peer address").fill("it's no address");
	await page.sees("paxos_add_node(4, 'it''s no address'::text");
	await page.press("Add node");
	await page.sees("22023");
});

const consoleAs = (name, memberships) => async () => {
	await Promise.all([1, 2, 3].map((node) => sql(node, `CREATE ROLE ${name} LOGIN PASSWORD 'secret' ${memberships}`)));
	return startConsole([], { env: { PGUSER: name, PGPASSWORD: "secret" } });
};

pageTest(
	"a key stays attached to its lease when a restriction hides the rows of leases",
	"keys",
	async (page) => {
		const lease = await sql(1, "SELECT paxos_lease('1 hour')");
		await sql(1, "SELECT paxos_restrict('unrelated')", `SELECT paxos_lease_put(${lease}, 'agent', 'up')`);
		try {
			await page.press("agent");
			await page.sees(`ends with lease ${lease}`);
			await valueField(page).fill("draining");
			await page.press("Save");
			await closed(page);
			assert.equal(await valueOf("agent"), "draining");
		} finally {
			await sql(1, "SELECT paxos_unrestrict('unrelated')", `SELECT paxos_end_lease(${lease})`);
		}
		assert.equal(await valueOf("agent"), "");
	},
	consoleAs("registrar", "IN ROLE paxoskv_writer, paxoskv_monitor"),
);

pageTest(
	"a role without privileges is told what it lacks",
	"cluster",
	async (page) => {
		for (const [view, role] of Object.entries({
			Cluster: "monitor",
			Keys: "reader",
			"Locks and leases": "monitor",
			Log: "admin",
		})) {
			await page.show(view);
			await page.sees(`GRANT paxoskv_${role} TO "nobody";`);
			assert.equal(await page.getByRole("button", { name: /New key|Verify|Add node|Remove/ }).count(), 0);
		}
		await page.show("SQL");
		assert.match(await page.runSql("SELECT paxos_put('a', 'b')"), /permission denied for function paxos_put/);
	},
	consoleAs("nobody", ""),
);

pageTest(
	"a reader sees only the keys that it was granted, and cannot edit",
	"keys",
	async (page) => {
		await sql(
			1,
			`SELECT paxos_batch_json('{"open/a": 1, "hidden/b": 2}', 'team'), paxos_grant('reader', 'read', 'team', 'open/')`,
		);
		await page.getByLabel("Partition").fill("team");
		await page.press("open/a");
		await valueField(page).waitFor();
		assert.doesNotMatch(await page.locator("body").innerText(), /hidden\/|Save|Delete/);
	},
	consoleAs("reader", "IN ROLE paxoskv_reader"),
);

pageTest(
	"--read-only is enforced by the server, not only by the page",
	"cluster",
	async (page, { url }) => {
		await page.sees("Healthy");
		assert.equal(await page.locator("main button").count(), 0);
		const put = "paxos_put('forbidden', 'x')";
		const attempts = [
			`SELECT public.${put}`,
			`SELECT set_config('transaction_read_only', NULL, true), public.${put}`,
			"SELECT public.paxos_trim()",
			`COMMIT; SELECT public.${put}`,
			`DO $$ BEGIN SET TRANSACTION READ WRITE; PERFORM public.${put}; END $$`,
			"SELECT public.paxos_transfer_leader()",
			"CREATE TABLE public.forbidden ()",
		];
		for (const kind of ["view", "write", "user"]) {
			for (const statement of attempts) {
				const { error } = JSON.parse(
					(await http(`${url}api/run`, { body: JSON.stringify({ server: 0, kind, sql: statement }) })).text,
				);
				assert.match(error.sqlstate, /25006|25001|42601|0A000/, statement);
			}
		}
		await page.show("SQL");
		assert.match(await page.runSql("SELECT count(*) || ' found' FROM paxos_prefix('forbidden');"), /0 found/);
	},
	() => startConsole(["--read-only"]),
);

pageTest("every view passes the accessibility rules and fits a laptop, in both themes", "cluster", async (page) => {
	await page.setViewportSize({ width: 1024, height: 700 });
	for (const theme of ["dark", "light"]) {
		await page.press(`Switch to the ${theme} theme`);
		for (const view of ["Cluster", "Keys", "SQL", "Locks and leases", "Log"]) {
			await page.show(view);
			await page.locator("main table, main .empty").first().waitFor();
			assert.deepEqual([view, theme, ...(await violations(page))], [view, theme]);
			assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), view);
		}
	}
});

pageTest("the picture follows a failover, and keys can still be written", "cluster", async (page) => {
	const first = await leader();
	await hasRole(page, first, "Leader");
	await tool("kill", first);
	await hasRole(page, first, "Down");
	await page.locator('[data-role="Leader"]').waitFor();
	await page.sees(`Node ${first} does not answer`);
	await page.sees("Degraded");
	await eventually(async () => (await page.locator("line.down").count()) === 2);
	await page.show("Keys");
	await page.press("contested");
	await page.press("Save");
	await page.sees("Saved contested");
	await tool("start", first);
	await page.sees("Healthy");
});

pageTest(
	"hung nodes, a lost quorum and a lost console are not shown as live",
	"keys",
	async (page, server) => {
		// A reader may not see the nodes' status.
		const readerConsole = await startConsole([], { nodes: [2, 1], env: { PGUSER: "reader", PGPASSWORD: "secret" } });
		const readerPage = await openPage(browser, readerConsole.url, "keys");
		await page.sees("Live · node");
		await readerPage.sees("Live · node 2");
		await tool("pause", 2);
		await tool("pause", 3);
		try {
			await page.sees("May be outdated · node 1 has no quorum");
			await page.locator("#health").getByText("Unavailable").waitFor();
			await readerPage.sees("May be outdated · node 1 has no quorum");
		} finally {
			await readerPage.close();
			await tool("resume", "all");
		}
		await page.sees("Healthy");
		server.kill("SIGINT");
		await page.sees(/The connection to paxosctl is lost. What you see is from \d\d:/);
		assert.equal(await page.getByText("Live · node").isVisible(), false);
	},
	startConsole,
);

pageTest("without the privilege for paxos_health(), the badge still shows faults", "cluster", async (page) => {
	const badge = (text) => page.locator("#health").getByText(text).waitFor();
	await page.route("**/api/state", async (route) => {
		const response = await route.fetch();
		await route.fulfill({ response, body: (await response.text()).replaceAll('"paxos_health"', '"other"') });
	});
	try {
		await badge("Connected");
		await tool("pause", 3);
		await badge("Degraded");
		await tool("pause", 2);
		await badge("No quorum");
	} finally {
		await tool("resume", "all");
		await page.unrouteAll({ behavior: "wait" });
	}
	await badge("Healthy");
});

pageTest(
	"a node is added, and the console finds it",
	"cluster",
	async (page) => {
		try {
			await extraNode("start");
			await page.press("Add node");
			await page.getByLabel("Peer address").fill(` 127.0.0.4:${basePort + 104} `);
			await page.press("Add node");
			await page.sees("Node 4 is a member.");
			await page.press("Close");
			await hasRole(page, 4, "Follower");
			await page.sees("The console is not connected to node 2");
			await page.show("SQL");
			await eventually(async () =>
				/n1[^]*n4/.test(await page.runSql("SELECT 'n' || node_id FROM paxos_status()", "Run on every node")),
			);
			await sql(1, "SELECT paxos_remove_node(4)");
		} finally {
			await extraNode("stop");
		}
	},
	async () => startConsole([], { nodes: [1], env: { PGPASSWORD: await password() } }),
);

pageTest("a million keys are browsed by prefix and by page", "keys", async (page) => {
	await loadKeys(1000000);
	const keys = page.locator("td.key");
	const startsAt = (key) => eventually(async () => (await keys.first().innerText()) === key);
	await page.getByLabel("Partition").fill("many");
	await startsAt("user/0000000");
	await page.press("Next");
	await startsAt("user/0000050");
	await page.press("Previous");
	await startsAt("user/0000000");
	await page.getByLabel("Prefix").fill("user/09999");
	await startsAt("user/0999900");
	await page.press("Next");
	await startsAt("user/0999950");
	assert.equal(await keys.count(), 50);
	assert.ok(await page.getByRole("button", { name: "Next" }).isDisabled());
});

pageTest("a node is removed", "cluster", async (page) => {
	await start("paxosctl", ["lock", "orphan", "--", "sleep", "600"], { nodes: [3] });
	await eventually(() => sql(3, "SELECT token FROM paxoskv.locks WHERE name = 'orphan'"));
	await page.press("Remove node 3");
	await page.locator("dialog").getByRole("button", { name: "Remove node 3" }).click();
	await page.sees("Node 3 was removed.");
	await page.sees("2 of 2 nodes up");
	await page.press("Close");
	await page.sees("not a member");
	await page.show("SQL");
	await page.getByLabel("Node", { exact: true }).selectOption("1");
	await eventually(async () => (await page.locator("select option[value]").count()) === 2);
	// Its lease keeper cannot renew the lock, and must pause between attempts. A slow machine only lowers their rate.
	await eventually(async () => (await tool("logs", 3)).includes("could not maintain leases"));
	const sample = "SELECT sum(calls), extract(epoch FROM now()) FROM paxoskv.stat_calls WHERE outcome = 'not_done'";
	const [first, , last] = (await sql(3, sample, "SELECT pg_sleep(1)", sample)).split("\n").map((row) => row.split("|"));
	assert.ok((last[0] - first[0]) / (last[1] - first[1]) < 100, `attempts and times: ${first} to ${last}`);
});
