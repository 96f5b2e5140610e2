// The view of locks and leases. The cluster knows the queues; only a holder's own node knows its session.

import { latest } from "./cluster.js";
import { badge, card, empty, h, patch, table } from "./dom.js";
import { count, duration, moment, visible } from "./format.js";
import { LiveQuery } from "./live_query.js";

/**
 * @import { Row } from "./api.js"
 * @import { Query } from "./live_query.js"
 * @import { View } from "./main.js"
 */

const MAX_ROWS = 200;

// Locks sort first, each with its queue in order. The limit applies to both kinds separately.
// In extension 0.7.0, paxoskv.locks has no column "lease", because each lock is one.
// Every lock has a lease. FULL JOIN only rules out a nested loop, which the planner chooses because it expects one row from each view.
const LEASES = `SELECT * FROM (
		SELECT l.lease, name AS lock, token, l.node_id, extract(epoch FROM l.ttl) AS ttl, keys,
			extract(epoch FROM least(renewed_at - now() + l.ttl, l.ttl)) AS remaining,
			name IS NOT NULL AS is_lock, count(*) OVER (PARTITION BY name IS NULL) AS total,
			row_number() OVER (PARTITION BY name IS NULL ORDER BY name, token, l.lease) AS number
		FROM paxoskv.leases AS l FULL JOIN paxoskv.locks AS k ON l.lease = coalesce((to_jsonb(k) ->> 'lease')::bigint, token)) AS l
	WHERE number <= ${MAX_ROWS} ORDER BY number`;
const SESSIONS = `SELECT lease, pid, usename, application_name, host(client_addr) AS address, extract(epoch FROM since) AS since
	FROM paxoskv.lease_sessions WHERE lease = ANY ($1::bigint[])`;

/**
 * @param {Query} query
 * @param {Row[]} leases
 * @returns {Promise<Map<string, Row>>} the sessions by lease, as far as the nodes answer and the role may see them
 */
async function findSessions(query, leases) {
	const { cluster } = latest;
	if (leases.length === 0 || !cluster.session?.functions?.includes("read_lease_sessions")) return new Map();
	const numbers = `{${leases.map((row) => row.lease).join(",")}}`;
	const sessions = new Map();
	for (const server of cluster.liveServers()) {
		for (const row of await query(SESSIONS, [numbers], server).catch(() => []))
			sessions.set(row.lease, { ...row, node_id: String(server.node_id) });
	}
	return sessions;
}

/**
 * @param {Row} lease
 * @param {Row} [session]
 */
function owner(lease, session) {
	const node = session?.node_id ?? lease.node_id;
	if (!session?.pid)
		return h("span", { class: "muted" }, lease.node_id ? `a session on node ${node}` : "not tied to a session");
	const where = [`node ${node}`, `PID ${session.pid}`, session.address].filter(Boolean).join(", ");
	const application = session.application_name && ` (${session.application_name})`;
	return [visible(session.usename + application), h("span", { class: "muted" }, ` ${where}`)];
}

/** @param {number} end in milliseconds since 1970; a failover can extend a lease beyond that */
function timeLeft(end) {
	return end - Date.now() >= 1000 ? `in ${duration((end - Date.now()) / 1000)}` : "any moment now";
}

/** @param {Row} lease */
function lifetime({ node_id, ttl, end }) {
	if (node_id) return "with its session";
	return [
		h("span", { "data-end": end }, timeLeft(Number(end))),
		h("span", { class: "muted" }, ` (TTL ${duration(Number(ttl))})`),
	];
}

/** @param {Row[]} rows */
function overflow(rows) {
	const { total } = rows[0];
	const text = `The first ${MAX_ROWS} of ${count(total)}. View paxoskv.leases has all.`;
	return Number(total) > rows.length && h("footer", {}, h("span", { class: "muted" }, text));
}

/**
 * @param {Row[]} locks
 * @param {Map<string, Row>} sessions
 */
function locksTable(locks, sessions) {
	if (locks.length === 0)
		return empty(
			"No lock is held that you may see",
			"Holders appear here with their queues. Try it in a shell:",
			"paxosctl lock report -- sleep 60",
		);
	let place = 0;
	const rows = locks.map((lock, i) => {
		place = locks[i - 1]?.lock === lock.lock ? place + 1 : 0;
		const session = sessions.get(lock.lease);
		const state = place === 0 ? badge("Holds", "good") : badge(`Waits, ${place} ahead`, "warn");
		const name = h("span", { class: place === 0 ? "" : "muted" }, visible(lock.lock));
		return {
			cells: [name, state, owner(lock, session), session ? moment(session.since) : "–", lifetime(lock), lock.token],
		};
	});
	return [
		table([["Lock", "mono key"], ["State"], ["Who"], ["Since"], ["Ends"], ["Token", "number"]], rows),
		overflow(locks),
	];
}

/**
 * @param {Row[]} leases
 * @param {Map<string, Row>} sessions
 */
function leasesTable(leases, sessions) {
	if (leases.length === 0)
		return empty(
			"No leases",
			"The keys of a lease are deleted unless it is renewed:",
			"SELECT paxos_lease('1 minute');",
		);
	const rows = leases.map((lease) => {
		const session = sessions.get(lease.lease);
		return {
			cells: [
				lease.lease,
				owner(lease, session),
				session ? moment(session.since) : "–",
				lifetime(lease),
				count(lease.keys),
			],
		};
	});
	return [table([["Lease", "mono"], ["Who"], ["Since"], ["Ends"], ["Keys", "number"]], rows), overflow(leases)];
}

/**
 * @param {Query} query
 * @returns {Promise<boolean>} whether this node has the leases. Unlike paxoskv.stat_shard, any role may ask that.
 */
async function hasLeases(query) {
	if (!latest.cluster.session?.functions?.includes("owns")) return true;
	return (await query("SELECT paxoskv.owns('paxoskv:leases'::text, ''::text)"))[0].owns === "t";
}

/** @param {Query} query */
async function load(query) {
	if (!(await hasLeases(query)))
		return () =>
			empty(
				"Locks and leases are in the first shard",
				"This console is connected to a shard that does not serve them. To see them, start one on the first shard's nodes.",
			);
	const rows = await query(LEASES);
	// The browser's clock may be wrong, so it only measures the time since the query.
	for (const row of rows) row.end = String(Date.now() + 1000 * Number(row.remaining));
	const sessions = await findSessions(query, rows);
	return () => [
		h("h3", { class: "section" }, "Locks"),
		locksTable(
			rows.filter((row) => row.is_lock === "t"),
			sessions,
		),
		h("h3", { class: "section" }, "Leases"),
		leasesTable(
			rows.filter((row) => row.is_lock === "f"),
			sessions,
		),
	];
}

/** @returns {View} */
export function locksView() {
	const live = new LiveQuery({ what: "locks and leases", role: "paxoskv_monitor", periodMs: 1000, load });
	const update = () => {
		live.update();
		for (const span of live.body.querySelectorAll("[data-end]"))
			patch(span, timeLeft(Number(span.getAttribute("data-end"))));
	};
	return { element: card("Locks and leases", live.freshness, live.body), update };
}
