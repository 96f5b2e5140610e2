// A cluster made by tools/cluster, consoles on it, and pages in a browser.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { promisify } from "node:util";
import { chromium } from "playwright-core";

export const top = process.env.PAXOSKV_TOP;
export const basePort = Number(process.env.PAXOSKV_PORT);
export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Returns functions that run tools/cluster and psql on the cluster that a state file describes. */
export function clusterAt(file) {
	const options = { maxBuffer: 1 << 26, env: { ...process.env, PAXOSKV_CLUSTER: file } };
	const tool = async (...words) =>
		(await promisify(execFile)(`${top}/tools/cluster`, words.map(String), options)).stdout.replace(/\n$/, "");
	const sql = (node, ...statements) =>
		tool("psql", node, "-qAt", "-v", "ON_ERROR_STOP=1", ...statements.flatMap((statement) => ["-c", statement]));
	return { tool, sql };
}

export const { tool, sql } = clusterAt(process.env.PAXOSKV_CLUSTER);

export const extraNode = (command) => promisify(execFile)(`${top}/test/console/extra-node`, [command]);

export const password = async () =>
	readFileSync(`${await tool("directory")}/pgpass`, "utf8")
		.trim()
		.split(":")
		.at(-1);

/** Returns the first truthy result of a check that may also throw. */
export async function eventually(check) {
	for (const until = Date.now() + 60000; ; await sleep(50)) {
		try {
			const result = await check();
			if (result) return result;
			throw new Error(`waited in vain for ${check}`);
		} catch (error) {
			if (Date.now() > until) throw error;
		}
	}
}

export const leader = (node = 1) =>
	eventually(async () => Number(await sql(node, "SELECT leader_id FROM paxos_status() WHERE quorum")));

export async function loadKeys(count) {
	await sql(
		await leader(),
		`SELECT count(paxos_batch(keys, keys, 'many')) FROM (
			SELECT array_agg('user/' || lpad(i::text, 7, '0')) AS keys FROM generate_series(0, ${count - 1}) AS i
			GROUP BY i / 20000 ORDER BY i / 20000) AS b`,
	);
	for (const node of [1, 2, 3]) await eventually(() => sql(node, "SELECT paxos_sync()"));
}

const children = new Set();

/** Starts a program of the cluster's installation, connected to the given nodes. */
export async function start(program, words, { nodes = [1, 2, 3], env = {} } = {}) {
	const directory = await tool("directory");
	const child = spawn(`${directory}/pg/bin/${program}`, words, {
		env: {
			...process.env,
			PGHOST: nodes.map(() => "127.0.0.1").join(),
			PGPORT: nodes.map((node) => basePort + node).join(),
			PGUSER: "postgres",
			PGDATABASE: "postgres",
			PGPASSFILE: `${directory}/pgpass`,
			...env,
		},
	});
	children.add(child);
	child.errors = "";
	child.stderr.on("data", (text) => (child.errors += text));
	child.ended = once(child, "close").then(([status]) => (children.delete(child), status));
	return child;
}

export async function stopPrograms() {
	await Promise.all([...children].map((child) => (child.kill(), child.ended)));
}

export async function startConsole(words = [], options = {}) {
	const child = await start("paxosctl", ["ui", ...words], options);
	const line = await Promise.race([
		once(child.stdout, "data"),
		child.ended.then(() => Promise.reject(new Error(child.errors))),
	]);
	child.url = String(line).trim();
	return child;
}

export function launchBrowser() {
	const args = ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update"];
	return chromium.launch({ executablePath: process.env.CHROMIUM, args });
}

/** Returns the accessibility rules that the page violates. */
export async function violations(page) {
	if (!(await page.evaluate(() => "axe" in window)))
		await page.evaluate(readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8"));
	const result = await page.evaluate(() => window.axe.run({ preload: false, runOnly: ["wcag2a", "wcag2aa"] }));
	return result.violations.map(({ id, nodes }) => `${id} ${nodes[0].html}`);
}

/** Opens a view. The page collects its script errors, policy violations and requests to other addresses in "problems". */
export async function openPage(browser, url, view, options = {}) {
	const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, ...options });
	page.setDefaultTimeout(Number(process.env.PG_TEST_TIMEOUT_DEFAULT ?? 60) * 1000);
	page.problems = [];
	page.on("pageerror", (error) => page.problems.push(error.stack));
	page.on(
		"console",
		(message) => /Content Security|Trusted/.test(message.text()) && page.problems.push(message.text()),
	);
	page.on("request", (request) => request.url().startsWith(url) || page.problems.push(request.url()));
	page.press = (name) => page.getByRole("button", { name, exact: true }).last().click();
	page.sees = (text) => page.getByText(text).first().waitFor();
	page.show = (name) => page.getByRole("link", { name, exact: true }).click();
	page.screenshotIfAsked = async (name) =>
		process.env.SCREENSHOTS && page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png` });
	page.runSql = async (text, label = "Run") => {
		await page.getByRole("textbox", { name: "SQL" }).fill(text);
		await page.press(label);
		await page.locator("button.primary:enabled").waitFor();
		return page.locator(".answers").innerText();
	};
	await page.goto(`${url}#${view}`);
	await page.locator("#identity span").first().waitFor();
	return page;
}
