// Measures what the console costs, on three nodes with a million keys. Nothing else should be running.

import { readFileSync, writeFileSync } from "node:fs";
import {
	eventually,
	launchBrowser,
	leader,
	loadKeys,
	openPage,
	sleep,
	sql,
	start,
	startConsole,
	stopPrograms,
	tool,
} from "./fixtures.js";

const ROUNDS = 5;

async function report(name, unit, measure) {
	const values = [];
	for (let round = 0; round < ROUNDS; round++) values.push(await measure(round));
	const [least, median, most] = [0, ROUNDS >> 1, -1].map((i) =>
		values
			.sort((a, b) => a - b)
			.at(i)
			.toFixed(unit === "ms" ? 0 : 2),
	);
	console.log(`${name}: ${median} ${unit} (${least} to ${most})`);
}

/** Returns the time at which an element that matches is first seen in the page. */
async function appears(page, selector, text = "") {
	const found = ([css, wanted]) => document.querySelector(css)?.textContent.includes(wanted) && Date.now();
	return (await page.waitForFunction(found, [selector, text])).jsonValue();
}

async function serverPids() {
	return (await Promise.all([1, 2, 3].map((node) => tool("pids", node)))).join(" ").trim().split(/\s+/);
}

async function consolePids() {
	const query = "SELECT pid FROM pg_stat_activity WHERE application_name = 'paxosctl'";
	return (await Promise.all([1, 2, 3].map((node) => sql(node, query)))).join(" ").trim().split(/\s+/);
}

/** Returns the share of a core, in percent, that the processes use. */
async function load(findPids) {
	const pids = await findPids();
	const nanoseconds = (pid) => {
		try {
			return Number(readFileSync(`/proc/${pid}/schedstat`, "utf8").split(" ")[0]);
		} catch {
			return NaN; // an autovacuum worker has ended
		}
	};
	const [begun, before] = [Date.now(), pids.map(nanoseconds)];
	await sleep(4000);
	return pids.reduce((sum, pid, i) => sum + (nanoseconds(pid) - before[i] || 0), 0) / (Date.now() - begun) / 1e4;
}

await tool("up", 3);
await loadKeys(1000000);
for (const node of [1, 2, 3]) await sql(node, "VACUUM ANALYZE paxoskv.kv", "CHECKPOINT");
const browser = await launchBrowser();

await report("from starting paxosctl to the first picture", "ms", async () => {
	const page = await browser.newPage();
	const begun = Date.now();
	await page.goto((await startConsole()).url);
	const ms = (await appears(page, '[data-role="Leader"]')) - begun;
	await page.close();
	await stopPrograms();
	return ms;
});
await report("CPU time of the idle cluster, without a page", "% of a core", () => load(serverPids));

const page = await openPage(browser, (await startConsole()).url, "cluster");
await report("with the Cluster view", "% of a core", () => load(serverPids));
await page.show("Keys");
await page.getByLabel("Partition").fill("many");
await appears(page, "td.key", "user/");
await report("a page of keys at a new prefix, including the pause for typing", "ms", async (round) => {
	const begun = Date.now();
	await page.getByLabel("Prefix").fill(`user/0${round + 5}`);
	return (await appears(page, "td.key", `user/0${round + 5}`)) - begun;
});

// Views query again only when something has changed. The writers' own cost would drown theirs, so only their backends count.
writeFileSync("put.sql", "SELECT paxos_put('busy', random()::text);");
const writer = await start("pgbench", ["-n", "-R", "200", "-T", "600", "-f", "put.sql"], { nodes: [1] });
for (const view of ["Cluster", "Keys", "Locks and leases", "Log"]) {
	await page.show(view);
	await report(`the console's backends during 200 writes a second, ${view}`, "% of a core", () => load(consolePids));
}
writer.kill();

await page.show("Cluster");
await report("from killing the leader to the picture of its successor", "ms", async () => {
	await page.sees("Healthy");
	await sleep(1500 + Math.random() * 500);
	const first = await leader();
	const pids = (await tool("pids", first)).split(/\s+/);
	const begun = Date.now();
	for (const pid of pids) process.kill(Number(pid), "SIGKILL");
	const ms = (await appears(page, `[data-role="Leader"]:not([data-node="${first}"])`)) - begun;
	await eventually(() => tool("start", first));
	return ms;
});
await browser.close();
await stopPrograms();
