// The card that leads the Cluster view in physical mode: who serves, who could take over, which sessions are relayed, and
// the state of the WAL. It also has the columns that this mode adds to the Nodes card.

import { badge, card, h } from "./dom.js";
import { bytes, count, plural, visible } from "./format.js";

/** @import { Cluster, Member } from "./cluster.js" */

/**
 * @param {string} name
 * @param {string} value
 */
function fact(name, value) {
	return h("div", {}, h("dt", { class: "muted" }, name), h("dd", {}, value));
}

/** @param {Member[]} members */
function physicalFacts(members) {
	const primary = members.find((member) => member.primary);
	const { archive_mode, relay_roles } = (primary?.server?.live && primary.server.samples.sessions) || {};
	const pinned = primary?.server?.live ? primary.server.samples.pins?.count : undefined;
	const limit = primary?.wal?.retention_limit_bytes;
	const retained = Math.max(...members.map(({ wal }) => wal?.retained_bytes ?? 0));
	const archiving = archive_mode === "off" ? "Off" : primary?.wal?.archiving_fails ? "Failing" : "On";
	return [
		fact("Retained WAL", limit ? `${bytes(Math.min(retained, limit))} of at most ${bytes(limit)}` : "Unknown"),
		fact("WAL archiving", archive_mode ? archiving : "Unknown"),
		fact("Relayed roles", relay_roles === "" ? "All but superusers" : visible(relay_roles ?? "Unknown", 60)),
		fact("A switchover would end", typeof pinned === "number" ? plural(pinned, "session") : "Unknown"),
	];
}

/** @param {Member} member */
function readiness({ primary, down, succession, wal }) {
	if (primary) return badge("Primary", down ? "bad" : "accent");
	if (wal?.is_witness) return "Votes, but has no data";
	if (!succession) return "Unknown";
	if (succession.obstacle)
		return [badge("Cannot take over", "warn"), h("span", { class: "wrap" }, succession.obstacle)];
	return succession.replay_lag_ms ? badge("Must catch up first", "warn") : badge("Can take over", "good");
}

/** @type {[string, string?][]} */
export const FAILOVER_COLUMNS = [
	["Failover"],
	["Replay lag", "number"],
	["Sessions", "number"],
	["Of these, relayed", "number"],
];

/** @param {Member} member */
export function failoverCells(member) {
	const { primary, server, succession, wal } = member;
	const lag = primary ? undefined : succession?.replay_lag_ms;
	const sessions = server?.live ? server.samples.sessions : undefined;
	return [
		primary && wal ? "–" : readiness(member),
		typeof lag === "number" ? `${count(lag / 1000)} s` : "–",
		...[sessions?.count, sessions?.relayed].map((n) => (n === undefined ? "–" : count(n))),
	];
}

/** @param {Cluster} cluster */
export function primaryCard(cluster) {
	const { members, status } = cluster;
	const successors = members.filter(
		({ primary, down, succession }) => !primary && !down && succession?.obstacle === null,
	);
	const otherwise = members.some(({ succession }) => succession) ? "None" : "Unknown";
	const host = members.find(({ primary }) => primary)?.host;
	return card(
		"Primary and successors",
		null,
		h(
			"dl",
			{ class: "key-facts" },
			fact(
				"Primary",
				status?.primary_id ? `Node ${status.primary_id}${host ? ` at ${visible(host, 60)}` : ""}` : "None",
			),
			fact("Possible successors", successors.map(({ id }) => `Node ${id}`).join(", ") || otherwise),
			physicalFacts(members),
		),
	);
}
