// Saves a picture of each view with sample data, for the manual and for judging the design.

import { writeFileSync } from "node:fs";
import { launchBrowser, leader, openPage, sleep, sql, start, startConsole, stopPrograms, tool } from "./fixtures.js";

const directory = process.argv[2];
await tool("up", 5, "-c", "paxoskv.cluster_name=shop");
await sql(
	1,
	"SELECT paxos_alter_node(id, (ARRAY['east', 'east', 'north', 'west', 'west'])[id]) FROM generate_series(1, 5) AS id",
	`SELECT paxos_batch_json('{"flags/checkout": "on", "flags/dark-mode": "beta", "limits/cpu": 4, "limits/disk": "100GB",
		"services/api/10.0.0.7": {"port": 8080, "weight": 10}, "services/api/10.0.0.8": {"port": 8080, "weight": 5}, "motd": ""}')`,
	"SELECT paxos_lease_put(paxos_lease('1 hour'), 'flags/sale', 'on')",
);
const nodes = [1, 2, 3, 4, 5];
for (const node of [1, 2, 3])
	await start("paxosctl", ["lock", node < 3 ? "nightly-report" : "migrations", "--", "sleep", "600"], {
		nodes: [node],
	});
writeFileSync(
	"put.sql",
	"\\set n random(1, 999)\nSELECT paxos_put('session/' || :n, md5(random()::text), 'sessions');",
);
writeFileSync("get.sql", "SELECT paxos_get('flags/checkout');");
const first = await leader();
await start("pgbench", ["-n", "-c", "4", "-R", "600", "-T", "600", "-f", "put.sql@1", "-f", "get.sql@3"], {
	nodes: [(first % 5) + 1],
});

const browser = await launchBrowser();
const page = await openPage(browser, (await startConsole([], { nodes })).url, "cluster");
const save = async (name) => {
	await sleep(1500);
	await page.screenshot({ path: `${directory}/${name}.png` });
};
await sleep(Number(process.env.WARM_UP_SECONDS ?? 50) * 1000);
await save("cluster");
for (const name of ["Locks and leases", "Log", "Keys"]) {
	await page.show(name);
	await save(name.split(" ")[0].toLowerCase());
}
await page.press("limits/cpu");
await page.getByLabel("Value").fill("8");
await sql(1, "SELECT paxos_put('limits/cpu', '6')");
await page.press("Save");
await save("conflict");
await page.press("Close");
await page.press("Discard");
await page.press("Switch to the dark theme");
await page.show("SQL");
await page.runSql("SELECT paxos_put('', 'x')");
await save("error");
await page.runSql("SELECT node_id, role, applied_slot FROM paxos_status()", "Run on every node");
await save("sql");
await page.show("Cluster");
await tool("kill", first);
await save("failover");
await page.press(`Remove node ${first}`);
await save("action");
console.log(`The screenshots are in ${directory}.`, ...page.problems);
await browser.close();
await stopPrograms();
