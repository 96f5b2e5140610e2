// The SQL view: runs the user's statements on one node or on all, and keeps their history for this tab.

import { cancel, newStatementId, run } from "./api.js";
import { latest } from "./cluster.js";
import { badge, button, card, empty, field, h, patch, report } from "./dom.js";
import { count, visible } from "./format.js";
import { showAnswer } from "./results.js";

/**
 * @import { Answer } from "./api.js"
 * @import { Cluster, Server } from "./cluster.js"
 * @import { View } from "./main.js"
 */

/** A browser has six connections to a server. The cluster's state and a cancel need some of them. */
const MAX_PARALLEL = 3;
const HISTORY_LENGTH = 50;
const HISTORY_KEY = "paxoskv.history";
const EXAMPLES = [
	"SELECT * FROM paxos_status();",
	"SELECT key, value FROM paxoskv.data LIMIT 20;",
	"TABLE paxoskv.nodes;",
];

/** @returns {string[]} the newest first */
function history() {
	return /** @type {string[]} */ (JSON.parse(sessionStorage.getItem(HISTORY_KEY) ?? "[]"));
}

/**
 * Browsers write their storage to disk, so a statement that may contain a password is left out.
 * @param {string} sql
 */
function remember(sql) {
	if (/password/i.test(sql) || sql.length > 20000) return;
	const entries = [sql, ...history().filter((entry) => entry !== sql)];
	sessionStorage.setItem(HISTORY_KEY, JSON.stringify(entries.slice(0, HISTORY_LENGTH)));
}

/** @param {Answer[]} answers */
function comparison(answers) {
	const distinct = new Set(answers.map(({ results, error }) => JSON.stringify([results, error?.message]))).size;
	if (distinct > 1) return badge("The answers differ", "warn");
	const isPartial = answers[0].results.some((result) => result.rows.length < result.count);
	return badge(isPartial ? "The kept rows are the same" : "The answers are the same", "good");
}

class SqlRunner {
	editor = h("textarea", {
		class: "mono",
		rows: 7,
		spellcheck: "false",
		"aria-label": "SQL",
		placeholder: EXAMPLES[0],
	});
	node = h("select");
	consistency = h(
		"select",
		{},
		["linearizable", "leader", "local"].map((level) => h("option", {}, level)),
	);
	history = h("div", { class: "history" });
	verdict = h("div", { class: "chips", role: "status" });
	answers = h(
		"div",
		{ class: "answers" },
		h(
			"div",
			{ class: "card" },
			empty("No results yet", "Ctrl+Enter runs the statement, or the selected part. Each run has its own session."),
		),
	);
	#runOne = button("Run", () => this.start(false), { class: "primary" });
	#runAll = button("Run on every node", () => this.start(true));
	#cancel = button("Cancel", () => cancel(this.#running), { disabled: true });
	buttons = [this.#runOne, this.#runAll, this.#cancel];
	#running = 0;
	/** Until the user chooses a node, the view follows the primary. */
	followsPrimary = true;
	/** The editor's text when it was last run or recalled. */
	#keptText = "";

	get hasDraft() {
		return this.editor.value.trim() !== "" && this.editor.value !== this.#keptText;
	}

	/** @param {Cluster} cluster */
	listNodes(cluster) {
		// A node that stops answering stays selected. Moving to another one silently could run a statement in the wrong place.
		const primary = this.followsPrimary && cluster.writer()?.node_id === cluster.status?.primary_id;
		const chosen = (!primary && this.node.value) || String(cluster.writer()?.node_id ?? "");
		const live = cluster.liveServers().map((server) => server.node_id);
		const ids = [...new Set([...live, ...cluster.members.map((member) => member.id), Number(chosen)])].filter(Boolean);
		/** @param {number} id */
		const note = (id) =>
			!live.includes(id)
				? " (no answer)"
				: id === cluster.status?.primary_id
					? " (primary)"
					: id === cluster.leaderId
						? " (leader)"
						: "";
		patch(
			this.node,
			ids.sort((a, b) => a - b).map((id) => h("option", { value: id }, `Node ${id}${note(id)}`)),
		);
		if (this.node.value !== chosen) this.node.value = chosen;
	}

	drawHistory() {
		/** @param {string} sql */
		const recall = (sql) => {
			if (this.hasDraft) remember(this.editor.value);
			this.editor.value = this.#keptText = sql;
			this.drawHistory();
			this.editor.focus();
		};
		const entries = history().length > 0 ? history() : EXAMPLES;
		patch(
			this.history,
			history().length === 0 && h("p", { class: "muted" }, "Nothing yet. Try one of these:"),
			entries.map((sql) => button(visible(sql.replace(/\s+/g, " "), 100), () => recall(sql), { class: "quiet mono" })),
		);
	}

	/** @param {number} id of the running statements, or 0 */
	#setRunning(id) {
		this.#running = id;
		this.#runOne.disabled = this.#runAll.disabled = id !== 0;
		this.#cancel.disabled = id === 0;
	}

	/** @param {boolean} everywhere */
	async start(everywhere) {
		const { value, selectionStart, selectionEnd } = this.editor;
		const sql = (value.slice(selectionStart, selectionEnd).trim() || value).trim();
		if (!sql || this.#running) return;
		const ids = everywhere
			? Array.from(this.node.options, (option) => Number(option.value))
			: [Number(this.node.value)];
		const queue = ids.map((id) => ({ id, panel: h("div", {}, card(`Node ${id}`, "Running…")) }));
		/** @type {Answer[]} */
		const answers = [];
		remember(sql);
		if (sql === value.trim()) this.#keptText = value;
		this.drawHistory();
		this.#setRunning(newStatementId());
		this.editor.focus();
		this.answers.replaceChildren(...queue.map(({ panel }) => panel));
		patch(this.verdict);
		const work = async () => {
			for (let next = queue.shift(); next; next = queue.shift()) {
				const server = latest.cluster.liveServers().find(({ node_id }) => node_id === next?.id);
				const answer = server && (await this.#runOn(server, sql));
				const body = answer
					? showAnswer(answer, sql)
					: report({ message: "The node does not answer, so the statement was not sent." });
				if (answer) answers.push(answer);
				next.panel.replaceChildren(
					card(
						`Node ${next.id}`,
						answer && h("span", { class: "muted" }, `${count(answer.ms)} ms`),
						h("div", { class: "answer" }, body),
					),
				);
			}
		};
		await Promise.all(Array.from({ length: MAX_PARALLEL }, work));
		patch(this.verdict, answers.length > 1 && comparison(answers));
		this.#setRunning(0);
	}

	/**
	 * @param {Server} server
	 * @param {string} sql
	 */
	async #runOn(server, sql) {
		// A role that may not call paxos_sync() can only read the node's copy as it is.
		const consistency = this.consistency.disabled ? "local" : this.consistency.value;
		const answer = await run({ server: server.index, kind: "user", sql, consistency, id: this.#running });
		return { ...answer, error: answer.error && latest.cluster.explain(answer.error, server.node_id) };
	}
}

/** @returns {View} */
export function sqlView() {
	const runner = new SqlRunner();
	const { editor, node, consistency, buttons } = runner;
	const toolbar = h(
		"div",
		{ class: "toolbar" },
		field("Node", node),
		field("Consistency", consistency),
		h("span", { class: "grow" }),
		buttons,
	);
	const mode = h("span", { class: "muted" });
	const top = h(
		"div",
		{ class: "sql" },
		card("SQL", mode, h("div", { class: "stack padded" }, editor, toolbar)),
		card("History", null, runner.history),
	);
	editor.addEventListener("keydown", (event) => {
		if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) void runner.start(false);
	});
	node.addEventListener("change", () => (runner.followsPrimary = false));
	addEventListener("beforeunload", (event) => runner.hasDraft && event.preventDefault());
	runner.drawHistory();
	return {
		element: h("div", { class: "stack" }, top, runner.verdict, runner.answers),
		update(cluster) {
			runner.listNodes(cluster);
			consistency.disabled = cluster.session?.functions?.includes("paxos_sync") === false;
			if (consistency.disabled) consistency.value = "local";
			patch(mode, cluster.session && cluster.readOnly ? "One statement at a time, in a read-only transaction" : "");
		},
	};
}
