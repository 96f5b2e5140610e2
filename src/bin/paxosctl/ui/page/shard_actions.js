// The actions of the Shards view. A move continues in the background if the user stops waiting for it.

import { confirmAndRun, success } from "./actions.js";
import { rowsOf } from "./api.js";
import { h, table } from "./dom.js";
import { bounds, bytes, literal, visible } from "./format.js";

/**
 * @import { Answer, Row } from "./api.js"
 * @typedef {{view: string, progress: () => string, onChange: () => void}} Origin the view's part of an action
 */

/** @param {Row} range */
function nameOf({ partition, start_key, end_key }) {
	return `partition "${visible(partition, 40)}" (${bounds(start_key, end_key)})`;
}

/**
 * Without a key, the whole partition would move. The empty string stands for a range that has no lower bound.
 * @param {string} schema
 * @param {string} shard
 * @param {Row} range
 */
function moveStatement(schema, shard, { partition, start_key, end_key }) {
	const key = start_key || end_key ? literal(start_key) : "NULL";
	return `SELECT ${schema}.paxos_move_range(${literal(shard)}::text, ${literal(partition)}::text, ${key}::text);`;
}

/**
 * @param {string} partition
 * @param {Origin} origin
 */
export function split(partition, origin) {
	const key = h("input", { class: "mono", placeholder: "The median", spellcheck: "false", autofocus: true });
	confirmAndRun({
		...origin,
		title: "Split",
		explanation: `A new range of partition "${visible(partition, 40)}" begins at this key, or at the median of its largest range. No data moves. Once its ranges are in several shards, a range read is no longer one snapshot, and watches and range deletes across them are refused.`,
		inputs: [["Key", key]],
		sql: (schema) =>
			`SELECT ${schema}.paxos_split(${key.value ? literal(key.value) : "NULL"}::text, ${literal(partition)}::text) AS key;`,
		outcome: (answer) => success(`A range begins at "${visible(rowsOf(answer)[0].key)}".`),
	});
}

/**
 * @param {Row} range
 * @param {string[]} destinations
 * @param {Origin} origin
 */
export function move(range, destinations, origin) {
	const shard = h(
		"select",
		{ autofocus: true },
		destinations.map((name) => h("option", {}, name)),
	);
	confirmAndRun({
		...origin,
		title: "Move",
		explanation: `Moves ${nameOf(range)} from shard ${range.shard}. The keys stay available while they are copied.`,
		inputs: [["To shard", shard]],
		sql: (schema) => moveStatement(schema, shard.value, range),
		outcome: () => success(`The range is in shard ${shard.value}.`),
		outlastsCancel: true,
	});
}

/**
 * @param {Row} range
 * @param {Origin} origin
 */
export function cancelMove(range, origin) {
	confirmAndRun({
		...origin,
		title: "Cancel the move",
		explanation: `Shard ${range.shard} keeps ${nameOf(range)}, and shard ${range.moving_to} deletes its copy. If the move has finished by then, the range moves back.`,
		sql: (schema) => moveStatement(schema, range.shard, range),
		outcome: () => success(`The range is in shard ${range.shard}.`),
		outlastsCancel: true,
	});
}

/** @param {Answer} answer */
function completedMoves(answer) {
	const rows = rowsOf(answer).map(({ partition, start_key, end_key, from_shard, to_shard, bytes: size }) => ({
		cells: [visible(partition, 40), bounds(start_key, end_key), from_shard, to_shard, bytes(size)],
	}));
	if (rows.length === 0) return success("No move would improve the balance. Splitting a large range may allow one.");
	return [
		success("These ranges were moved."),
		table([["Partition", "mono"], ["Range", "mono"], ["From"], ["To"], ["Size", "number"]], rows),
	];
}

/** @param {Origin} origin */
export function rebalance(origin) {
	confirmAndRun({
		...origin,
		title: "Rebalance",
		explanation: "Measures all ranges, and moves some until the sizes of the shards are within 20% of each other.",
		sql: (schema) => `SELECT * FROM ${schema}.paxos_rebalance(NULL::interval);`,
		outcome: completedMoves,
		outlastsCancel: true,
	});
}
