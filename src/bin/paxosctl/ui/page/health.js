// Fetches the verdict of paxos_health(). That can wait for other nodes or for a lock, so it is not among paxosctl's samples,
// where it would make a working node look silent.

import { rowsOf, run } from "./api.js";

/**
 * @import { Row } from "./api.js"
 * @import { Server } from "./cluster.js"
 */

const PERIOD_MS = 1900;
/** An older verdict is not shown. Bad news takes longer to fetch, and does less harm if it is outdated. */
const [HEALTHY_MS, UNHEALTHY_MS] = [5000, 15000];

/** The last answer of each server, by its index. @type {Map<number, {rows: Row[], at: number}>} */
const answers = new Map();
/** @type {Set<number>} */
const pending = new Set();

/** @param {Server} server */
export function canJudge({ live, samples: { session } }) {
	return live && Boolean(session?.functions?.includes("paxos_health"));
}

/**
 * Asks the server again if that is due.
 * @param {Server} server
 */
export async function refreshHealth({ index, samples: { session } }) {
	if (pending.has(index) || Date.now() - (answers.get(index)?.at ?? 0) < PERIOD_MS) return;
	pending.add(index);
	const answer = await run({
		server: index,
		kind: "view",
		sql: `SELECT * FROM ${session?.schema ?? ""}.paxos_health()`,
	});
	const failure = answer.error && [{ verdict: "unknown", problem: `paxos_health() failed: ${answer.error.message}` }];
	answers.set(index, { rows: failure ?? rowsOf(answer), at: Date.now() });
	pending.delete(index);
}

/**
 * @param {Server} server
 * @returns {Row[]} its recent answer, or no rows
 */
export function healthRows({ index }) {
	const { rows, at } = answers.get(index) ?? { rows: [], at: 0 };
	return Date.now() - at < (rows[0]?.verdict === "healthy" ? HEALTHY_MS : UNHEALTHY_MS) ? rows : [];
}
