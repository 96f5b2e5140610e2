// The Log view: the newest chosen commands. On a busy cluster it shows a sample, and says how much it skipped.

import { latest } from "./cluster.js";
import { badge, button, card, empty, h, patch, table } from "./dom.js";
import { plural, visible } from "./format.js";
import { LiveQuery, QueryError } from "./live_query.js";

/**
 * @import { Row } from "./api.js"
 * @import { Server, Tone } from "./cluster.js"
 * @import { Query } from "./live_query.js"
 * @import { View } from "./main.js"
 * @typedef {{slot: number, rows: Row[], hasMore: boolean}} Entry
 * @typedef {Entry & {skipped: number}} ShownEntry
 */

const SLOTS_PER_REFRESH = 20;
const ROWS_PER_QUERY = 60;
const ROWS_PER_ENTRY = 5;
const SHOWN_ENTRIES = 200;
const KEPT_ENTRIES = 3000;

/**
 * @param {Row} row
 * @returns {boolean} whether it is bookkeeping, such as the heartbeats of the primary and the renewals of leases
 */
function isInternal({ kind, partition }) {
	return (
		/^(noop|open_session)$/.test(kind) || (partition.startsWith("paxoskv:") && /^(put|delete|check|get)/.test(kind))
	);
}

/**
 * One entry can have thousands of operations. If a query ends within one, the next query begins behind it.
 * @param {Query} query
 * @param {number} first
 * @param {number} last
 * @returns {Promise<Entry[]>} the newest first
 */
async function readEntries(query, first, last) {
	const sql = `SELECT slot, kind, node_id, request_id, partition, key, substr(value, 1, 160) AS value
		FROM ${latest.cluster.session?.schema}.paxos_log($1::bigint, $2::bigint)`;
	/** @type {Entry[]} */
	const entries = [];
	for (let slot = first; slot <= last; slot = entries[0].slot + 1) {
		// Under load, the entries behind the last one are already there, and would fill the whole query.
		const limit = Math.min(ROWS_PER_QUERY, last - slot + 1 + 2 * ROWS_PER_ENTRY);
		const rows = await query(sql, [String(slot), String(limit)]);
		for (const row of rows) {
			if (entries[0]?.slot !== Number(row.slot)) entries.unshift({ slot: Number(row.slot), rows: [], hasMore: false });
			const alike = entries[0].rows.filter((other) => isInternal(other) === isInternal(row));
			if (alike.length < ROWS_PER_ENTRY) entries[0].rows.push(row);
			else entries[0].hasMore = true;
		}
		if (rows.length < limit) break;
		// The limit may have cut off the last entry, so it is read again, unless enough of it is known.
		if (!entries[0].hasMore) entries.shift();
	}
	return entries;
}

/**
 * @param {string} kind
 * @returns {Tone}
 */
function toneOf(kind) {
	if (/delete|clear/.test(kind)) return "bad";
	return kind.startsWith("put") ? "accent" : "";
}

/**
 * @param {Entry[]} all
 * @param {boolean} withInternal
 * @returns {ShownEntry[]} the entries to show, each with the number of unread slots before it
 */
function select(all, withInternal) {
	/** @type {ShownEntry[]} */
	const entries = [];
	all.forEach((entry, i) => {
		const rows = entry.rows.filter((row) => withInternal || !isInternal(row));
		if (rows.length > 0) entries.push({ ...entry, rows, skipped: 0 });
		const newer = entries.at(-1);
		if (newer && i + 1 < all.length) newer.skipped += entry.slot - 1 - all[i + 1].slot;
	});
	return entries.slice(0, SHOWN_ENTRIES);
}

/** @param {ShownEntry[]} entries */
function logTable(entries) {
	if (entries.length === 0)
		return empty(
			"No recent commands",
			"Commands appear here as they are chosen:",
			"SELECT paxos_put('apple', 'green');",
		);
	/** @param {string} text */
	const remark = (text) => ({ cells: ["", "", "", "", h("i", { class: "muted" }, text), "", ""] });
	const rows = entries.flatMap(({ slot, rows: operations, hasMore, skipped }) => {
		return [
			...operations.map(({ kind, node_id, request_id, partition, key, value }, n) => ({
				cells: [
					n === 0 && String(slot),
					n === 0 && node_id,
					badge(kind, toneOf(kind)),
					visible(partition, 30),
					visible(key, 60),
					visible(value, 159),
					n === 0 && visible(request_id, 24),
				],
			})),
			...(hasMore ? [remark("more operations in this slot")] : []),
			...(skipped > 0 ? [remark(`${plural(skipped, "slot")} not shown`)] : []),
		];
	});
	return table(
		[
			["Slot", "number"],
			["Node", "number"],
			["Command"],
			["Partition", "mono"],
			["Key", "mono key"],
			["Value", "mono fill"],
			["Request ID", "mono"],
		],
		rows,
	);
}

/** @returns {View} */
export function logView() {
	/** @type {Entry[]} */
	let entries = [];
	const internal = h("input", { type: "checkbox" });
	/**
	 * @param {Query} query
	 * @param {Server} server
	 */
	const load = async (query, { samples: { status, session } }) => {
		if (!session?.functions?.includes("paxos_log"))
			throw new QueryError({ sqlstate: "42501", message: "permission denied for function paxos_log" });
		if (!status?.role) throw new QueryError(status?.error ?? { message: "the node has not reported its state yet" });
		const { first_slot, chosen_slot } = status;
		const first = Math.max(first_slot, chosen_slot - SLOTS_PER_REFRESH + 1, (entries[0]?.slot ?? 0) + 1);
		const newer = await readEntries(query, first, chosen_slot);
		return () => {
			entries = [...newer, ...entries].slice(0, KEPT_ENTRIES);
			return logTable(select(entries, internal.checked));
		};
	};
	const live = new LiveQuery({ what: "the log", role: "paxoskv_admin", periodMs: 1000, load });
	const pause = button("Pause", () => {
		live.paused = !live.paused;
		patch(pause, live.paused ? "Resume" : "Pause");
		live.reload();
	});
	internal.addEventListener("change", () => patch(live.body, logTable(select(entries, internal.checked))));
	const tools = [live.freshness, h("label", { class: "check" }, internal, "Internal entries"), pause];
	const caveat = h(
		"p",
		{ class: "muted padded" },
		"These are commands, not their effects: a conditional write is listed even if its condition failed, and a transaction with both of its branches.",
	);
	return { element: card("Log", tools, caveat, live.body), update: () => live.update() };
}
