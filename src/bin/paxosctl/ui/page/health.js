// Fetches the verdict of paxos_health(), and the pending restarts. Both can wait for other nodes, so they are not among
// paxosctl's samples, where they would make a working node look silent.

import { rowsOf, run } from "./api.js";

/**
 * @import { Row } from "./api.js"
 * @import { Cluster, Server } from "./cluster.js"
 */

const PERIOD_MS = 1900;
/** An older verdict is not shown. Bad news takes longer to fetch, and does less harm if it is outdated. */
const [HEALTHY_MS, UNHEALTHY_MS] = [5000, 15000];

/** The last answer of each server, by its index. @type {Map<number, {rows: Row[], at: number, situation: string}>} */
const answers = new Map();
/** @type {Set<number>} */
const pending = new Set();

/** The nodes that need a restart, and for which settings. */
export const restarts = { rows: /** @type {Row[]} */ ([]), pending: false };

/** @param {Server} server */
export function canJudge({ live, samples: { session } }) {
	return live && Boolean(session?.functions?.includes("paxos_health"));
}

/** @param {Server} server */
async function refreshRestarts({ index, samples: { session } }) {
	if (restarts.pending || !session?.functions?.includes("read_stat_configuration")) return;
	restarts.pending = true;
	const sql = "SELECT node_id, pending_restart FROM paxoskv.stat_configuration WHERE pending_restart <> ''";
	restarts.rows = rowsOf(await run({ server: index, kind: "view", sql }));
	restarts.pending = false;
}

/**
 * Asks the cluster's judge again if that is due.
 * @param {Cluster} cluster
 * @returns {Promise<boolean>} whether there is a new answer
 */
export async function refreshHealth({ judge, situation }) {
	if (!judge || pending.has(judge.index)) return false;
	const last = answers.get(judge.index);
	// An outage usually ends within moments, and the nodes' status can show that first.
	if (last?.situation === situation && last.rows[0]?.verdict !== "unavailable" && Date.now() - last.at < PERIOD_MS)
		return false;
	pending.add(judge.index);
	const sql = `SELECT * FROM ${judge.samples.session?.schema ?? ""}.paxos_health()`;
	const answer = await run({ server: judge.index, kind: "view", sql });
	const failure = answer.error && [{ verdict: "unknown", problem: `paxos_health() failed: ${answer.error.message}` }];
	answers.set(judge.index, { rows: failure ?? rowsOf(answer), at: Date.now(), situation });
	pending.delete(judge.index);
	void refreshRestarts(judge);
	return true;
}

/**
 * @param {Server} server
 * @param {string} situation
 * @returns {Row[]} its answer, if that is recent and was asked for in the same situation, or else no rows
 */
export function healthRows({ index }, situation) {
	const last = answers.get(index);
	if (last?.situation !== situation) return [];
	return Date.now() - last.at < (last.rows[0]?.verdict === "healthy" ? HEALTHY_MS : UNHEALTHY_MS) ? last.rows : [];
}
