// The Cluster view: the picture, the charts, problems in words, and a row for each node.

import { addNode, removeNode, transferLeader, transferPrimary, verify, withdrawNode } from "./actions.js";
import { charts } from "./charts.js";
import { badge, button, card, empty, h, patch, report, table } from "./dom.js";
import { bytes, count, plural, visible } from "./format.js";
import { deniedState } from "./live_query.js";
import { percentDone, picture } from "./picture.js";
import { FAILOVER_COLUMNS, failoverCells, primaryCard } from "./primary_card.js";

/**
 * @import { Cluster, Member } from "./cluster.js"
 * @import { View } from "./main.js"
 */

/** @param {Cluster} cluster */
function summary({ leaderId, members, status, physical }) {
	const up = `${members.filter((member) => !member.down).length} of ${plural(members.length, "node")} up`;
	if (physical) return status?.primary_id ? `${up} · timeline ${status.term ?? 0}` : up;
	return `${leaderId ? `Node ${leaderId} leads` : "No leader"} · ${up} · slot ${count(status?.chosen_slot ?? 0)}`;
}

/** @param {Member} member */
function progress({ lag, transfer, wal }) {
	if (transfer) {
		const bar = h("progress", {
			max: 100,
			value: percentDone(transfer),
			"aria-label": wal ? "Clone" : "Snapshot transfer",
		});
		return [bar, ` from node ${transfer.from}: ${transfer.phase}`];
	}
	if (wal) return wal.lag_bytes === null ? "unknown" : wal.lag_bytes ? `${bytes(wal.lag_bytes)} of WAL` : "none";
	return lag === null ? "unknown" : lag ? plural(lag, "slot") : "none";
}

/**
 * Leadership follows the primary, so where there is one, that is what has to move.
 * @param {Cluster} cluster
 * @param {Member} member
 */
function promotion(cluster, { id, row, down, wal }) {
	const primary = cluster.status?.primary_id;
	const role = primary ? "primary" : "leader";
	const disabled = !row.voter || down || id === (primary ?? cluster.leaderId) || wal?.is_successor === false;
	const transfer = primary ? transferPrimary : transferLeader;
	return (
		cluster.may(`paxos_transfer_${role}`) &&
		button(`Make ${role}`, () => transfer(id), { disabled, "aria-label": `Make node ${id} the ${role}` })
	);
}

/**
 * @param {Cluster} cluster
 * @param {Member} member
 */
function nodeRow(cluster, member) {
	const { id, row, status, host } = member;
	const applied = status?.applied_slot ?? row.applied_slot;
	const details = cluster.physical
		? [visible(host || "–"), progress(member), ...failoverCells(member)]
		: [
				visible(row.address || "–"),
				applied === null ? "–" : count(applied),
				progress(member),
				status?.role ? bytes(status.log_bytes) : "–",
			];
	const actions = [
		promotion(cluster, member),
		cluster.may("paxos_remove_node") && button("Remove", () => removeNode(id), { "aria-label": `Remove node ${id}` }),
	];
	return {
		cells: [h("b", {}, `Node ${id}`), badge(member.role, member.tone), visible(row.zone ?? "–"), ...details, actions],
	};
}

/** @param {Cluster} cluster */
function nodesCard(cluster) {
	const tools = [
		cluster.may("paxos_verify") && button("Verify", verify),
		cluster.may("paxos_add_node") && button("Add node", addNode),
	];
	const rows = cluster.members.map((member) => nodeRow(cluster, member));
	/** @type {[string, string?][]} */
	const details = cluster.physical
		? [["Host", "mono"], ["Lag", "number"], ...FAILOVER_COLUMNS]
		: [
				["Peer address", "mono"],
				["Applied", "number"],
				["Lag", "number"],
				["Log", "number"],
			];
	for (const id of cluster.newcomers) {
		const withdraw =
			cluster.may("paxos_remove_node") &&
			button("Withdraw", () => withdrawNode(id), { "aria-label": `Withdraw node ${id}` });
		rows.push({
			cells: [h("b", {}, `Node ${id}`), badge("Not joined yet", "warn"), "–", ...details.map(() => "–"), [withdraw]],
		});
	}
	return card("Nodes", tools, table([["Node"], ["Role"], ["Zone"], ...details, ["Actions", "actions"]], rows));
}

/** @param {Cluster} cluster */
function contents(cluster) {
	const findings = h(
		"div",
		{ class: "findings" },
		cluster.findings.map(({ text, tone, remedy }) =>
			report({ message: text, hint: remedy }, tone === "accent" ? "" : tone),
		),
	);
	const error = cluster.status?.error;
	if (error) return [card("Cluster", null, deniedState(error, "the cluster's state", "paxoskv_monitor")), findings];
	if (cluster.members.length === 0 || (cluster.members.length === 1 && cluster.status?.role === "unformed")) {
		const { role, detail } = cluster.status ?? {};
		const state = role
			? empty(
					`This node is ${role}`,
					role === "unformed" ? "A single node forms its cluster with the first write." : (detail ?? ""),
				)
			: empty(cluster.connecting || cluster.servers.length === 0 ? "Connecting…" : "No node answers", "");
		return [card("Cluster", null, state), findings];
	}
	const title = cluster.shard ? `Cluster of shard ${cluster.shard.name}` : "Cluster";
	const overview = h(
		"div",
		{ class: "overview" },
		card(title, h("span", { class: "muted" }, summary(cluster)), picture(cluster)),
		card(
			"Activity",
			h("span", { class: "muted" }, cluster.physical ? "in all databases" : "key calls and commits, on all nodes"),
			charts(cluster.physical),
		),
	);
	if (cluster.status?.term) return [primaryCard(cluster), findings, overview, nodesCard(cluster)];
	return [overview, findings, nodesCard(cluster)];
}

/** @returns {View} */
export function clusterView() {
	const element = h("div", { class: "stack" });
	return { element, update: (cluster) => patch(element, contents(cluster)) };
}
