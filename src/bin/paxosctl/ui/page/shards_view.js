// The Shards view: the shards of the store, and the ranges with their owners and moves.

import { cancel, newStatementId, rowsOf, run } from "./api.js";
import { latest } from "./cluster.js";
import { badge, button, card, empty, h, patch, report, table } from "./dom.js";
import { bounds, bytes, clock, count, moment, plural, visible } from "./format.js";
import { LiveQuery } from "./live_query.js";
import { cancelMove, move, rebalance, split } from "./shard_actions.js";

/**
 * @import { Report, Row } from "./api.js"
 * @import { Tone } from "./cluster.js"
 * @import { Query } from "./live_query.js"
 * @import { View } from "./main.js"
 */

const MAX_ROWS = 500;

const SHARDS = `SELECT name, addresses, is_first, is_local, state, intents, extract(epoch FROM oldest_intent_at) AS oldest, detail
	FROM paxoskv.shards ORDER BY is_first DESC, name`;

// Columns "keys" and "bytes" would scan all data. The limit drops ranges that are not moving first.
const RANGES = `SELECT * FROM (
		SELECT partition, start_key, end_key, shard, moving_to, move_state, copied_keys, count(*) OVER () AS total
		FROM paxoskv.ranges ORDER BY moving_to IS NULL, partition COLLATE "C", start_key COLLATE "C" NULLS FIRST LIMIT ${MAX_ROWS}) AS r
	ORDER BY partition COLLATE "C", start_key COLLATE "C" NULLS FIRST`;
const SIZES = "SELECT partition, start_key, end_key, keys, bytes FROM paxoskv.ranges";

/** @type {Record<string, Tone>} */
const STATE_TONES = { active: "good", leaving: "warn" };

/** @param {Row} range */
function identity({ partition, start_key, end_key }) {
	return JSON.stringify([partition, start_key, end_key]);
}

/** The sizes of the ranges, as they were when the user last asked for them. */
class Sizes {
	/** @type {Map<string, Row>} */
	#ranges = new Map();
	measuredAt = 0;
	/** The ID of the running statement, or 0. */
	running = 0;
	/** @type {Report | undefined} */
	error;

	/** @param {() => void} onChange */
	async measure(onChange) {
		const server = latest.cluster.best;
		if (!server) return;
		this.running = newStatementId();
		this.error = undefined;
		onChange();
		// A scan can take longer than the deadline of a view's query.
		const answer = await run({ server: server.index, kind: "user", sql: SIZES, id: this.running });
		this.running = 0;
		this.error = answer.error;
		if (!answer.error) {
			this.#ranges = new Map(rowsOf(answer).map((row) => [identity(row), row]));
			this.measuredAt = Date.now();
		}
		onChange();
	}

	/**
	 * @param {Row} range
	 * @returns {Row | undefined} nothing if the range is new, or if its shard did not answer
	 */
	of(range) {
		const size = this.#ranges.get(identity(range));
		return size?.keys ? size : undefined;
	}
}

class ShardBrowser {
	live = new LiveQuery({
		what: "the shards",
		role: "paxoskv_monitor",
		periodMs: 1000,
		load: (query) => this.#load(query),
	});
	#origin = { view: "Shards", progress: () => this.#progress(), onChange: () => this.live.reload() };
	#sizes = new Sizes();
	/** @type {Row[]} */
	#shards = [];
	/** @type {Row[]} */
	#ranges = [];

	/** @param {Query} query */
	async #load(query) {
		const shards = await query(SHARDS);
		const ranges = await query(RANGES);
		return () => {
			this.#shards = shards;
			this.#ranges = ranges;
			return this.#contents();
		};
	}

	#contents() {
		const problems = this.#shards.flatMap(({ name, state, detail }) =>
			detail ? report({ message: `Shard ${name}: ${detail}` }, state === "unreachable" ? "bad" : "warn") : [],
		);
		return [
			this.#shardsTable(),
			h("div", { class: "findings padded" }, problems),
			h("div", { class: "section-head" }, h("h3", {}, "Ranges"), h("div", { class: "tools" }, this.#tools())),
			h("div", { class: "findings padded" }, this.#sizes.error && report(this.#sizes.error)),
			this.#rangesTable(),
		];
	}

	#tools() {
		const sizes = this.#sizes;
		const note = sizes.measuredAt ? `Sizes as of ${clock(sizes.measuredAt)}` : "Measuring scans all keys";
		return [
			h("span", { class: "muted" }, note),
			sizes.running
				? button("Stop measuring", () => cancel(sizes.running))
				: button("Measure sizes", () => sizes.measure(() => patch(this.live.body, this.#contents()))),
			latest.cluster.may("paxos_rebalance") && button("Rebalance", () => rebalance(this.#origin)),
		];
	}

	#shardsTable() {
		const rows = this.#shards.map(({ name, addresses, is_first, is_local, state, intents, oldest }) => ({
			cells: [
				h("b", {}, name),
				[
					badge(state.charAt(0).toUpperCase() + state.slice(1), STATE_TONES[state] ?? "bad"),
					is_first === "t" && badge("First"),
					is_local === "t" && badge("Local", "accent"),
				],
				visible(addresses, 1000),
				intents ? count(intents) + (oldest && `, since ${moment(oldest)}`) : "–",
				this.#sizeOfShard(name),
			],
		}));
		return table([["Shard"], ["State"], ["Addresses", "mono fill"], ["Intents", "number"], ["Size", "number"]], rows);
	}

	/** @param {string} name */
	#sizeOfShard(name) {
		const sizes = this.#ranges.filter((range) => range.shard === name).map((range) => this.#sizes.of(range));
		if (!this.#sizes.measuredAt || this.#isCutOff() || sizes.includes(undefined)) return "–";
		return bytes(sizes.reduce((sum, size) => sum + Number(size?.bytes), 0));
	}

	#isCutOff() {
		return Number(this.#ranges[0]?.total) > this.#ranges.length;
	}

	#rangesTable() {
		if (this.#ranges.length === 0)
			return empty(
				"No ranges",
				"A partition is in the first shard until it is moved, which also works while it is empty:",
				"SELECT paxos_move_range('SHARD', 'PARTITION');",
			);
		const rows = this.#ranges.map((range) => {
			const size = this.#sizes.of(range);
			return {
				cells: [
					visible(range.partition, 40),
					bounds(range.start_key, range.end_key),
					h("b", {}, range.shard),
					range.moving_to && this.#move(range),
					size ? count(size.keys) : "–",
					size ? bytes(size.bytes) : "–",
					this.#actions(range),
				],
			};
		});
		/** @type {[string, string?][]} */
		const columns = [
			["Partition", "mono"],
			["Range", "mono key"],
			["Shard"],
			["Move"],
			["Keys", "number"],
			["Size", "number"],
			["Actions", "actions"],
		];
		const note = `${MAX_ROWS} of ${count(this.#ranges[0].total)}. View paxoskv.ranges has all.`;
		return [table(columns, rows), this.#isCutOff() && h("footer", {}, h("span", { class: "muted" }, note))];
	}

	/** @param {Row} range */
	#move(range) {
		const { moving_to, move_state, copied_keys } = range;
		const state = [move_state !== "purging" && `to ${moving_to} `, badge(move_state, "warn")];
		if (move_state !== "copying" || !copied_keys) return state;
		const total = this.#sizes.of(range)?.keys;
		const bar = total && h("progress", { max: total, value: copied_keys, "aria-label": "Copied keys" });
		return [state, ` ${plural(Number(copied_keys), "key")} `, bar];
	}

	/** @returns {string} a sentence on the running move */
	#progress() {
		const range = this.#ranges.find(({ move_state }) => move_state && move_state !== "waiting");
		if (!range) return "";
		const copied = range.copied_keys && `, with ${plural(Number(range.copied_keys), "key")} copied`;
		return `The move of partition "${visible(range.partition, 40)}" is ${range.move_state}${copied}.`;
	}

	/** @param {Row} range */
	#actions(range) {
		const { cluster } = latest;
		const name = `${visible(range.partition, 40)}, ${bounds(range.start_key, range.end_key)}`;
		if (range.moving_to) {
			const disabled = range.move_state !== "waiting" && range.move_state !== "copying";
			return (
				cluster.may("paxos_move_range") &&
				button("Cancel move", () => cancelMove(range, this.#origin), {
					disabled,
					"aria-label": `Cancel move of ${name}`,
				})
			);
		}
		const others = this.#shards.filter((shard) => shard.name !== range.shard && shard.state === "active");
		const destinations = others.map((shard) => shard.name);
		return [
			cluster.may("paxos_split") &&
				button("Split", () => split(range.partition, this.#origin), { "aria-label": `Split ${name}` }),
			cluster.may("paxos_move_range") &&
				button("Move", () => move(range, destinations, this.#origin), {
					disabled: destinations.length === 0,
					"aria-label": `Move ${name}`,
				}),
		];
	}
}

/** @returns {View} */
export function shardsView() {
	const { live } = new ShardBrowser();
	live.spansShards = true;
	return { element: card("Shards", live.freshness, live.body), update: () => live.update() };
}
