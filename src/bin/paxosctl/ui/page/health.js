// Fetches the verdict of paxos_health(), and the state of the archives. These can wait for other nodes or for a lock, so they
// are not among paxosctl's samples, where they would make a working node look silent.

import { rowsOf, run } from "./api.js";

/**
 * @import { Row } from "./api.js"
 * @import { Server } from "./cluster.js"
 */

const ARCHIVES = `SELECT name, extract(epoch FROM now() - last_backup_at) AS backup_age,
	extract(epoch FROM now() - reported_at) AS report_age FROM paxoskv.archives ORDER BY 1`;
const LAST_BACKUP = "SELECT extract(epoch FROM now() - backup_at) AS age FROM paxoskv.last_backup";
const PERIOD_MS = 1900;
/** An older verdict is not shown. Bad news takes longer to fetch, and does less harm if it is outdated. */
const [HEALTHY_MS, UNHEALTHY_MS] = [5000, 15000];

/** The last answer of each server, by its index. @type {Map<number, {rows: Row[], at: number}>} */
const answers = new Map();
/** @type {Set<number>} */
const pending = new Set();
/** No rows while they are unknown. @type {{rows?: Row[], lastBackup?: Row, dueAt: number}} */
export const archives = { dueAt: 0 };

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

/** @param {Server} server */
export async function refreshArchives({ index, samples: { session } }) {
	if (Date.now() < archives.dueAt) return;
	archives.dueAt = Infinity;
	const answer = await run({ server: index, kind: "view", sql: ARCHIVES });
	archives.rows = answer.error ? undefined : rowsOf(answer);
	if (session?.functions?.includes("paxos_backup_report")) {
		const last = await run({ server: index, kind: "view", sql: LAST_BACKUP });
		archives.lastBackup = last.error ? undefined : rowsOf(last)[0];
	} else archives.lastBackup = undefined;
	archives.dueAt = Date.now() + 2 * PERIOD_MS;
}
