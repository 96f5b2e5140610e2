// Repeats the queries of a view while it is shown, and says how current their results are.

import { rowsOf, run } from "./api.js";
import { latest } from "./cluster.js";
import { empty, h, patch, report } from "./dom.js";
import { clock } from "./format.js";

/**
 * @import { Report, Row } from "./api.js"
 * @import { Server } from "./cluster.js"
 * @import { Child } from "./dom.js"
 * @typedef {(sql: string, params?: (string | null)[], server?: Server) => Promise<Row[]>} Query
 */

/** The pause after a refresh is this many times its duration, so that an expensive view is refreshed less often. */
const PAUSE_FACTOR = 200;
const MAX_PAUSE_MS = 10000;

export class QueryError extends Error {
	/** @param {Report} fields */
	constructor(fields) {
		super(fields.message);
		this.fields = fields;
	}
}

/**
 * @param {Report} error
 * @param {string} what the view shows
 * @param {string} role the predefined role that may see it
 */
export function deniedState(error, what, role) {
	if (error.sqlstate === "57014")
		return empty("The query timed out", "It may be waiting for a lock. The console keeps trying.");
	if (error.sqlstate !== "42501") return h("div", { class: "padded" }, report(error));
	const user = latest.cluster.session?.user ?? "";
	const grant = `GRANT ${role} TO "${user.replaceAll('"', '""')}";`;
	return empty(
		`Your role may not see ${what}`,
		`The server says: ${error.message}. An administrator can allow it:`,
		grant,
	);
}

export class LiveQuery {
	/** Shows where the data is from, and whether it is current. */
	freshness = h("span", { class: "freshness" });
	/** Shows the data. */
	body = h("div", {});
	paused = false;
	/** Whether the data may come from other shards, whose changes do not advance this node's log. */
	spansShards = false;

	#unconfirmed = false;
	#busy = false;
	#dueAt = 0;
	#lastMs = 0;
	#version = 0;
	/** The node and slot that the data is from, and when it was loaded and last known to be current. */
	#shown = { source: "", loadedAt: 0, currentAt: 0 };
	#options;

	/**
	 * @param {{what: string, role: string, periodMs: number, load: (query: Query, server: Server) => Promise<() => Child>}} options
	 *   "load" runs the queries, and returns a function that draws their results
	 */
	constructor(options) {
		this.#options = options;
	}

	/** Discards any refresh in progress, whose parameters are outdated, and begins another. */
	reload() {
		this.#version++;
		this.#busy = false;
		this.#dueAt = 0;
		this.#shown.source = "";
		this.update();
	}

	/** Refreshes the data if that is due. */
	update() {
		const server = latest.cluster.best;
		if (!server || this.paused) return this.#say(this.paused ? "Paused" : "Stale", "warn");
		const slot = server.samples.status?.applied_slot;
		const source = `${server.index} ${slot ?? Date.now()} ${server.samples.status?.quorum}`;
		// Whatever is replicated changes only with the applied slot.
		if (!this.spansShards && source === this.#shown.source && Date.now() - this.#shown.loadedAt < MAX_PAUSE_MS)
			return this.#sayCurrent(server);
		if (!this.#busy && Date.now() >= this.#dueAt) void this.#refresh(server, source);
		else if (this.#shown.currentAt && Date.now() - this.#shown.currentAt > 3000) this.#say("Updating", "");
	}

	/**
	 * @param {string} state
	 * @param {string} tone
	 */
	#say(state, tone) {
		const { currentAt } = this.#shown;
		patch(
			this.freshness,
			h("span", { class: `pill ${tone}` }, currentAt ? `${state} · as of ${clock(currentAt)}` : state),
		);
	}

	/**
	 * A role that may not read a node's status learns whether the node is current by waiting for that.
	 * @param {Server} server
	 */
	async #confirm({ index, samples: { status, session } }) {
		if (status?.role || !session?.functions?.includes("paxos_sync")) return;
		const sql = `SELECT set_config('paxoskv.commit_timeout', '1s', true), ${session.schema}.paxos_sync('linearizable'::text)`;
		this.#unconfirmed = Boolean((await run({ server: index, kind: "view", sql })).error);
	}

	/** @param {Server} server */
	#sayCurrent({ node_id, samples: { status } }) {
		const cutOff = status?.role ? status.role !== "unformed" && !status.quorum : this.#unconfirmed;
		this.#shown.currentAt = Date.now();
		const text = cutOff ? `May be outdated · node ${node_id} has no quorum` : `Live · node ${node_id}`;
		patch(this.freshness, h("span", { class: `pill ${cutOff ? "warn" : "good"}` }, text));
	}

	/**
	 * @param {Server} server
	 * @param {string} source
	 */
	async #refresh(server, source) {
		const { what, role, periodMs, load } = this.#options;
		const version = this.#version;
		let ms = 0;
		/** @type {Query} */
		const query = async (sql, params = [], other = server) => {
			const answer = await run({ server: other.index, kind: "view", sql, params });
			ms += answer.ms;
			if (answer.error) throw new QueryError(answer.error);
			return rowsOf(answer);
		};
		this.#busy = true;
		await this.#confirm(server);
		const draw = await load(query, server).catch((/** @type {unknown} */ error) => {
			if (error instanceof QueryError) return error.fields;
			throw error;
		});
		if (version !== this.#version) return;
		this.#busy = false;
		// One slow refresh says little, so the faster of the last two counts.
		this.#dueAt =
			Date.now() + Math.max(periodMs * 0.8, Math.min(MAX_PAUSE_MS, PAUSE_FACTOR * Math.min(ms, this.#lastMs)));
		this.#lastMs = ms;
		if (typeof draw === "function") {
			this.#shown = { source, loadedAt: Date.now(), currentAt: Date.now() };
			patch(this.body, draw());
			return this.#sayCurrent(server);
		}
		// After a lost connection or a timeout, the old data is more useful than the error.
		const keepsData = this.#shown.source && (!draw.sqlstate || /^(08|57)/.test(draw.sqlstate));
		if (draw.sqlstate === "42501") this.#dueAt = Date.now() + MAX_PAUSE_MS;
		if (keepsData) return this.#say("Stale", "warn");
		this.#shown = { source: "", loadedAt: 0, currentAt: 0 };
		patch(this.body, deniedState(draw, what, role));
		patch(this.freshness);
	}
}
