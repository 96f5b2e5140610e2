// The web console on two data nodes and a witness.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { basePort, launchBrowser, openPage, startConsole, stopPrograms, tool, violations } from "./fixtures.js";

let browser;

after(async () => {
	await browser?.close();
	await stopPrograms();
});

test("witness: it is shown as one, although the console cannot log in to it", async () => {
	await tool("up", 3, "--witness", "--port", basePort, "-c", "paxoskv.primary_timeout=5s");
	browser = await launchBrowser();
	const page = await openPage(browser, (await startConsole([], { nodes: [1, 2] })).url, "cluster");
	await page.locator("#health").getByText("Healthy").waitFor();
	await page.locator('[data-node="3"][data-role="Witness"]').waitFor();
	assert.match(await page.locator("main table").innerText(), /Node 3\s+Witness.*Votes, but has no data/);
	assert.equal(await page.locator(".findings").innerText(), "");
	assert.ok(await page.getByRole("button", { name: "Make node 3 the primary" }).isDisabled());
	assert.deepEqual(await violations(page), []);

	await tool("kill", 3);
	await page.locator('[data-node="3"][data-role="Down"]').waitFor();
});
