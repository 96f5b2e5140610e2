// The page's frame: navigation, the color scheme, and the loop that fetches the cluster's state for the current view.

import { call, Refusal, sleep } from "./api.js";
import { Cluster, latest } from "./cluster.js";
import { clusterView } from "./cluster_view.js";
import { recordCalls } from "./charts.js";
import { badge, h, part, patch } from "./dom.js";
import { clock } from "./format.js";
import { refreshHealth } from "./health.js";
import { keysView } from "./keys_view.js";
import { locksView } from "./locks_view.js";
import { logView } from "./log_view.js";
import { shardsView } from "./shards_view.js";
import { sqlView } from "./sql_view.js";

/**
 * @import { State } from "./cluster.js"
 * @typedef {{element: HTMLElement, update: (cluster: Cluster) => void}} View
 */

/** @type {{name: string, title: string, view: View, applies?: (cluster: Cluster) => boolean}[]} */
const pages = [
	{ name: "cluster", title: "Cluster", view: clusterView() },
	{ name: "shards", title: "Shards", view: shardsView(), applies: (cluster) => cluster.shard !== undefined },
	{ name: "keys", title: "Keys", view: keysView() },
	{ name: "sql", title: "SQL", view: sqlView() },
	{ name: "locks", title: "Locks and leases", view: locksView() },
	{ name: "log", title: "Log", view: logView() },
];

/** Why paxosctl does not answer, or the empty string. */
let outage = "";
let currentAt = 0;

function offeredPages() {
	return pages.filter(({ applies }) => applies?.(latest.cluster) ?? true);
}

function currentPage() {
	return offeredPages().find(({ name }) => `#${name}` === location.hash) ?? pages[0];
}

function drawFrame() {
	const { cluster } = latest;
	const { session } = cluster;
	const health = outage ? { text: "Disconnected", tone: "bad" } : cluster.health();
	const problem = outage || (currentAt && !cluster.best && !cluster.connecting ? "No node answers." : "");
	patch(part("#health"), h("span", { class: `pill ${health.tone}` }, health.text));
	patch(
		part("#identity"),
		session && h("span", { title: `paxoskv ${session.version}` }, `${session.user} @ ${session.cluster_name}`),
		session && cluster.readOnly && badge("read-only"),
	);
	patch(
		part("#banner"),
		problem && `${problem} ${currentAt ? `What you see is from ${clock(currentAt)}. ` : ""}Retrying…`,
	);
	document.body.classList.toggle("stale", Boolean(problem));
	document.title = `${currentPage().title} · ${health.text} · paxoskv`;
}

function draw() {
	const page = currentPage();
	const links = offeredPages().map(({ name, title }) =>
		h("a", { href: `#${name}`, "aria-current": name === page.name && "page" }, title),
	);
	patch(part("nav"), links);
	if (!page.view.element.isConnected)
		part("main").replaceChildren(h("h1", { class: "hidden-label" }, page.title), page.view.element);
	page.view.update(latest.cluster);
	drawFrame();
}

/** A hidden tab asks for nothing: it would load the cluster, and use up the browser's six connections. */
async function follow() {
	/** @type {State} */
	let state;
	for (let seen = -1; ;) {
		if (document.hidden) {
			await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
			seen = -1;
		}
		try {
			state = /** @type {State} */ (await call("state", { seen }));
		} catch (error) {
			outage = error instanceof Refusal ? error.message : "The connection to paxosctl is lost.";
			drawFrame();
			await sleep(1000);
			continue;
		}
		outage = "";
		seen = state.generation;
		latest.cluster = new Cluster(state);
		if (latest.cluster.best) currentAt = Date.now();
		void refreshHealth(latest.cluster).then((isNew) => {
			if (!isNew) return;
			latest.cluster = new Cluster(state);
			draw();
		});
		recordCalls(latest.cluster);
		draw();
	}
}

function setUpTheme() {
	const system = matchMedia("(prefers-color-scheme: dark)");
	const isDark = () => (localStorage.getItem("paxoskv.theme") ?? (system.matches ? "dark" : "light")) === "dark";
	const apply = () => {
		document.documentElement.dataset.theme = isDark() ? "dark" : "light";
		patch(part("#theme"), isDark() ? "Light" : "Dark");
		part("#theme").ariaLabel = `Switch to the ${isDark() ? "light" : "dark"} theme`;
	};
	part("#theme").addEventListener("click", () => {
		localStorage.setItem("paxoskv.theme", isDark() ? "light" : "dark");
		apply();
	});
	system.addEventListener("change", apply);
	apply();
}

setUpTheme();
addEventListener("hashchange", draw);
draw();
void follow();
