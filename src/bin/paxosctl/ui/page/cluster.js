// Combines what the servers say into one account of the cluster. They can disagree, and some may not answer.

import { canJudge, healthRows, restarts } from "./health.js";

/**
 * @import { Report } from "./api.js"
 * @typedef {{node_id: number, user: string, database: string, version: string, schema: string,
 *   cluster_name: string, physical?: boolean | null, functions?: string[]}} Session
 * @typedef {{error?: Report, role?: string, leader_id: number | null, quorum: boolean, detail: string | null,
 *   ballot: string | null, epoch: number, cluster_id: string | null, first_slot: number, chosen_slot: number,
 *   applied_slot: number, row_count: number | null, log_bytes: number, primary_id?: number | null,
 *   replay_lag?: number | null, replay_error?: string | null, term?: number | null}} Status
 * @typedef {{node_id: number, address: string, connected: boolean, voter: boolean, state: string | null,
 *   zone?: string | null, applied_slot: number | null, lag_slots: number | null, trouble: string | null}} NodeRow
 * @typedef {{role: string, node_id: number, phase: string, rows_done: number | null, rows_total: number | null,
 *   bytes_done: number | null, bytes_total: number | null}} Transfer
 * @typedef {{node_id: number, wanted: boolean, waits_for: string}} Change
 * @typedef {{kind: string, outcome: string, calls: number, seconds: number, bounds: number[], buckets: number[]}} Calls
 * @typedef {{name: string, is_first: boolean, state: string, shards: number, detail: string | null}} Shard
 * @typedef {{node_id: number, replay_lag_ms: number | null, obstacle: string | null}} Succession
 * @typedef {{node_id: number, state: string, is_successor: boolean, lag_bytes: number | null,
 *   retained_bytes: number | null, retention_limit_bytes: number | null, cloned_bytes: number | null,
 *   clone_total_bytes: number | null, archiving_fails: boolean, sql_address: string | null,
 *   is_witness?: boolean}} WalRow
 * @typedef {{clock: number, xid: number, lsn: number}} Writes
 * @typedef {{session?: Session, status?: Status, calls?: {clock: number, rows?: Calls[]},
 *   members?: {nodes?: NodeRow[], changes?: Change[], transfers?: Transfer[]},
 *   zones?: {zone: string | null, survives_loss: boolean}[] | {error: Report},
 *   successors?: Succession[] | {error: Report}, pins?: {count?: number | null},
 *   sessions?: {count?: number, relayed?: number, relay_roles?: string, archive_mode?: string},
 *   writes?: Writes | {error: Report}, physical?: WalRow[] | {error: Report},
 *   shard?: Shard[] | {error: Report}}} Samples
 * @typedef {{label: string, node_id: number, expected_id: number, tried: boolean, trouble?: string, age_ms: number,
 *   samples: Samples}} ServerState
 * @typedef {ServerState & {index: number, live: boolean}} Server
 * @typedef {{generation: number, read_only: boolean, servers: ServerState[]}} State
 * @typedef {"" | "good" | "warn" | "bad" | "accent"} Tone
 * @typedef {{id: number, row: NodeRow, server?: Server, status?: Status, role: string, tone: Tone, down: boolean,
 *   primary: boolean, lag: number | null, transfer?: Transfer & {from: number}, succession?: Succession,
 *   wal?: WalRow, host?: string}} Member
 * @typedef {{text: string, tone: Tone, remedy?: string}} Finding
 */

/** A server is asked twice a second, so this much silence is not normal. */
const SILENT_MS = 1500;

/** @type {Record<string, Tone>} */
const VERDICT_TONES = { healthy: "good", degraded: "warn", unavailable: "bad", unknown: "warn" };

/** What a member in physical mode does instead of following the primary. @type {Record<string, string | undefined>} */
const REJOINS = {
	catching_up: "Catching up",
	delayed: "Delayed",
	waiting: "Not streaming",
	cloning: "Cloning",
	foreign_data: "Foreign data",
	lost_wal: "Lost WAL",
};

/** Physical mode has these functions, but refuses them. */
const NOT_PHYSICAL = ["paxos_verify", "paxos_transfer_leader"];

/**
 * Orders servers by how much their view of the cluster is worth.
 * @param {Server} server
 */
function rank({ live, samples: { status } }) {
	const round = Number(status?.ballot?.split(".")[0] ?? 0);
	return [live, status?.quorum, status?.epoch, round, status?.role === "leader"].map((value) => Number(value ?? 0));
}

/**
 * @param {Server} a
 * @param {Server} b
 */
function bestFirst(a, b) {
	const other = rank(b);
	return rank(a).reduce((order, value, i) => order || other[i] - value, 0);
}

/** The chosen slots of the last seconds, the oldest first. @type {{at: number, slot: number}[]} */
const recentlyChosen = [];

/**
 * Nodes report their progress only with heartbeats, so under load all of them seem to lag a little. A node that has applied
 * what was chosen a second or two ago counts as up to date.
 * @param {number} slot the last chosen one
 * @returns {number} the slot that such a node has reached
 */
function expectedSlot(slot) {
	const now = Date.now();
	recentlyChosen.push({ at: now, slot });
	while (recentlyChosen.length > 1 && recentlyChosen[1].at < now - 1000) recentlyChosen.shift();
	return recentlyChosen[0].at < now - 3000 ? slot : recentlyChosen[0].slot;
}

/**
 * @param {string} trouble
 * @returns {string} libpq's message without the address, which the context has, and without its advice
 */
function brief(trouble) {
	return trouble.replace(/^connection to server .*? failed: /, "").replace(/\n\t.*/gs, "");
}

/**
 * @param {Server} server
 * @returns {Shard | undefined} nothing if the store has no shards, or if the role may not see them
 */
function shardOf({ samples: { shard } }) {
	return Array.isArray(shard) ? shard[0] : undefined;
}

/**
 * @template {{node_id: number}} T
 * @param {T[] | {error: Report} | undefined} sample
 * @param {number} id
 * @returns {T | undefined} the node's row, unless the sample has failed
 */
function rowOf(sample, id) {
	return Array.isArray(sample) ? sample.find(({ node_id }) => node_id === id) : undefined;
}

/** @param {string} word */
function capitalized(word) {
	return word.charAt(0).toUpperCase() + word.slice(1);
}

export class Cluster {
	/** @param {State} state */
	constructor(state) {
		/** @type {Server[]} */
		const all = state.servers.map((server, index) => {
			const live = server.tried && !server.trouble && server.age_ms < SILENT_MS;
			return { ...server, index, live };
		});
		const id = all.map((server) => server.samples.status?.cluster_id).find(Boolean);
		this.readOnly = state.read_only;
		this.strangers = all.filter((server) => (server.samples.status?.cluster_id ?? id) !== id);
		this.servers = all.filter((server) => !this.strangers.includes(server)).sort(bestFirst);
		/** The server whose view is shown, and which answers the views' queries. @type {Server | undefined} */
		this.best = this.servers[0]?.live ? this.servers[0] : undefined;
		/** The server whose verdict is shown. A role may lack the privilege for that. */
		this.judge = this.servers.find(canJudge);
		this.session = this.servers.map((server) => server.samples.session).find((session) => session?.functions);
		this.physical = this.session?.physical === true;
		this.status = this.servers[0]?.samples.status;
		const liveIds = this.liveServers().map((server) => server.node_id);
		/** A verdict from before a change of these would contradict the picture. */
		this.situation = [this.status?.primary_id, this.status?.leader_id, this.status?.quorum, liveIds].join(" ");
		this.verdictRows = this.judge ? healthRows(this.judge, this.situation) : [];
		this.shard = this.servers.map(shardOf).find(Boolean);
		this.connecting = !this.best && all.some((server) => !server.tried);
		this.leaderId = this.best && this.status?.quorum ? this.status.leader_id : null;
		const rows = this.servers.map((server) => server.samples.members?.nodes).find((nodes) => nodes?.length);
		const expected = this.status?.role ? expectedSlot(this.status.chosen_slot) : 0;
		this.members = (rows ?? []).map((row) => this.#member(row, expected)).sort((a, b) => a.id - b.id);
		if (this.members.find((member) => member.id === this.leaderId)?.down) this.leaderId = null;
		/** The IDs of the nodes that are being added, and are no members yet. */
		this.newcomers = (this.best?.samples.members?.changes ?? [])
			.filter(({ node_id, wanted }) => wanted && !this.members.some(({ id }) => id === node_id))
			.map(({ node_id }) => node_id);
		this.findings = this.#findings();
	}

	/** @returns {Server[]} one live server for each node, by node ID */
	liveServers() {
		const live = this.servers.filter((server) => server.live && server.samples.status?.role !== "removed");
		const distinct = live.filter((server) => live.find((other) => other.node_id === server.node_id) === server);
		return distinct.sort((a, b) => a.node_id - b.node_id);
	}

	/** @returns {Server | undefined} the server to write through; sessions on a secondary are read-only */
	writer() {
		return this.liveServers().find((server) => server.node_id === this.status?.primary_id) ?? this.best;
	}

	/**
	 * @param {Report} error of a write
	 * @param {number | undefined} node that ran it
	 * @returns {Report} the same, with the cause if that is a standby's read-only session
	 */
	explain(error, node = this.writer()?.node_id) {
		const primary = this.status?.primary_id;
		if (error.sqlstate !== "25006" || !primary || node === primary || this.readOnly) return error;
		if (this.writer()?.node_id === primary) return { ...error, hint: `Run this on the primary, node ${primary}.` };
		return { ...error, hint: `The console is not connected to the primary, node ${primary}. List it in --host.` };
	}

	/** @param {string} name of a function of the extension that writes or acts */
	may(name) {
		if (this.physical && NOT_PHYSICAL.includes(name)) return false;
		return !this.readOnly && (this.session?.functions?.includes(name) ?? false);
	}

	/**
	 * @param {number} a
	 * @param {number} b
	 * @returns {"up" | "down" | "unknown"} the link between two nodes, according to those of them that answer
	 */
	link(a, b) {
		const reports = this.liveServers()
			.filter((server) => server.node_id === a || server.node_id === b)
			.flatMap(
				(server) => server.samples.members?.nodes?.filter((row) => row.node_id === a + b - server.node_id) ?? [],
			);
		if (reports.length === 0) return "unknown";
		return reports.every((row) => row.connected) ? "up" : "down";
	}

	/** @returns {Finding} */
	health() {
		if (this.connecting) return { text: "Connecting", tone: "" };
		if (!this.best) return { text: "No node answers", tone: "bad" };
		const verdict = this.verdictRows.at(0)?.verdict;
		if (verdict) return { text: capitalized(verdict), tone: VERDICT_TONES[verdict] };
		return this.judge ? { text: "Checking", tone: "" } : this.#healthWithoutVerdict();
	}

	/** @returns {Finding} what the nodes' status shows, which is never enough to call the cluster healthy */
	#healthWithoutVerdict() {
		if (this.status?.role === "unformed") return { text: "Not formed yet", tone: "warn" };
		if (this.status?.role && !this.status.quorum) return { text: "No quorum", tone: "bad" };
		if (this.status?.role && !this.leaderId) return { text: "Electing a leader", tone: "warn" };
		const troubled = this.findings.some((finding) => finding.tone !== "");
		return troubled ? { text: "Degraded", tone: "warn" } : { text: "Connected", tone: "" };
	}

	/**
	 * @param {NodeRow} row
	 * @param {number} expected
	 * @returns {Member}
	 */
	#member(row, expected) {
		const id = row.node_id;
		const server = this.servers.find((candidate) => (candidate.node_id || candidate.expected_id) === id);
		const status = server?.live ? server.samples.status : undefined;
		const primary = this.status?.primary_id === id;
		const lag = status?.role && status.applied_slot >= expected ? 0 : row.lag_slots;
		const succession = rowOf(this.judge?.samples.successors, id);
		const wal = rowOf(this.best?.samples.physical, id);
		const host = this.physical ? (wal?.sql_address ?? row.address.replace(/:\d+$/, "")) : undefined;
		const transfer = wal ? this.#cloneOf(wal) : this.#transferTo(id);
		const member = { id, row, server, status, primary, lag, succession, wal, host, down: false, transfer };
		// The console cannot log in to a server that is installing a clone, or that does not have the cluster's data yet.
		const rejoin = wal && this.status?.quorum && REJOINS[wal.state];
		if (rejoin) return { ...member, role: rejoin, tone: "warn", down: !row.connected };
		// A witness accepts no logins over TCP.
		if (wal?.state === "witness" && this.status?.quorum) return { ...member, role: "Witness", tone: "good" };
		if (!status && (server?.node_id || !row.connected || !this.best)) {
			const isDown = this.best && !row.connected;
			return { ...member, role: isDown ? "Down" : "No answer", tone: "bad", down: true };
		}
		const role = status?.role ?? (id === this.leaderId ? "leader" : "follower");
		// In physical mode, the leader of the log is a detail: it follows the primary.
		const leads = this.physical ? primary && (status?.quorum ?? true) : role === "leader" && id === this.leaderId;
		if (leads) return { ...member, role: this.physical ? "Primary" : "Leader", tone: "accent" };
		if (role !== "follower" && role !== "leader") return { ...member, role: capitalized(role), tone: "warn" };
		if (status && (!status.quorum || (role === "leader" && id !== this.leaderId)))
			return { ...member, role: "No quorum", tone: "warn" };
		if (row.state === "copying" || row.state === "leaving")
			return { ...member, role: capitalized(row.state), tone: "warn" };
		return {
			...member,
			role: row.state === "replica" ? "Replica" : this.physical ? "Standby" : "Follower",
			tone: "good",
		};
	}

	/** @param {WalRow} wal */
	#cloneOf({ node_id, state, cloned_bytes, clone_total_bytes }) {
		const from = this.status?.primary_id;
		if (state !== "cloning" || !from) return undefined;
		const sizes = { rows_done: null, rows_total: null, bytes_done: cloned_bytes, bytes_total: clone_total_bytes };
		return { role: "receiving", node_id, phase: "cloning", from, ...sizes };
	}

	/** @param {number} id */
	#transferTo(id) {
		for (const server of this.liveServers()) {
			for (const transfer of server.samples.members?.transfers ?? []) {
				const sending = transfer.role === "sending";
				if ((sending ? transfer.node_id : server.node_id) === id)
					return { ...transfer, from: sending ? server.node_id : transfer.node_id };
			}
		}
		return undefined;
	}

	/**
	 * @param {Member} member
	 * @returns {Finding[]} what the node's own status and the console's connection add to the verdict
	 */
	#memberFindings({ id, row, server, status, down, wal }) {
		const silence = brief(server?.trouble ?? row.trouble ?? "the server does not respond");
		// In physical mode, the verdict says in its own words why a standby does not stream.
		const replayError = this.physical && this.judge ? null : status?.replay_error;
		const texts = [...new Set([!down && row.trouble, status?.detail, replayError])].filter(
			(text) => text && !this.verdictRows.some(({ problem }) => problem.includes(text)),
		);
		const isReported = this.verdictRows.some(({ node_id, check }) => Number(node_id) === id && check === "node");
		/** @type {Finding[]} */
		const findings = texts.flatMap((text) => (text ? [{ text: `Node ${id}: ${text}`, tone: "warn" }] : []));
		if (down && !isReported)
			findings.unshift({
				text: `Node ${id} does not answer at ${server?.label ?? row.address}: ${silence}`,
				tone: "bad",
			});
		else if (!status && !down && !wal?.is_witness) {
			const text = `The console is not connected to node ${id}, and shows what the others report. List it in --host.`;
			findings.push({ text: server?.trouble ? `${text} (${server.label}: ${brief(server.trouble)})` : text, tone: "" });
		}
		for (const other of this.members) {
			if (other.id > id && !down && !other.down && this.link(id, other.id) === "down")
				findings.push({ text: `Nodes ${id} and ${other.id} cannot reach each other.`, tone: "warn" });
		}
		return findings;
	}

	/** @returns {Finding[]} one for all pending restarts, because one command does them */
	#restartFindings() {
		if (!this.judge || restarts.rows.length === 0) return [];
		const texts = restarts.rows.map((row) => `Node ${row.node_id} needs a restart to apply ${row.pending_restart}.`);
		const down = this.members.filter((member) => member.down).map(({ id }) => `node ${id}`);
		const first = down.length > 0 ? `Start ${down.join(" and ")} first. Then run` : "Run";
		return [{ text: texts.join(" "), remedy: `${first} "sudo paxosctl restart" on one node's machine.`, tone: "" }];
	}

	/** @returns {Finding[]} the problems of this cluster's own shard, if there is no verdict to include them */
	#shardFindings() {
		if (!this.shard || this.judge) return [];
		const { name, state, detail } = this.shard;
		/** @type {Finding[]} */
		const findings = [];
		if (state === "detached")
			findings.push({ text: `Shard ${name} is detached, and serves no keys until it is added again.`, tone: "bad" });
		if (state === "removed") findings.push({ text: `Shard ${name} was removed from the store.`, tone: "warn" });
		if (detail) findings.push({ text: `The worker of shard ${name} keeps failing: ${detail}`, tone: "warn" });
		return findings;
	}

	/** @returns {Finding[]} everything that an operator should know, in words */
	#findings() {
		/** @type {Finding[]} */
		const findings = this.verdictRows
			.filter(({ problem }) => problem)
			.map(({ verdict, problem, remedy }) => ({ text: problem, remedy, tone: VERDICT_TONES[verdict] }));
		findings.push(...this.#shardFindings(), ...this.members.flatMap((member) => this.#memberFindings(member)));
		findings.push(...this.#restartFindings());
		const { members, zones } = this.best?.samples ?? {};
		for (const { node_id, wanted, waits_for } of members?.changes ?? [])
			findings.push({
				text: `The ${wanted ? "addition or change" : "removal"} of node ${node_id} is waiting for: ${waits_for}`,
				tone: "",
			});
		for (const { zone, survives_loss } of Array.isArray(zones) ? zones : [])
			if (zone && !survives_loss)
				findings.push({ text: `The cluster would not survive the loss of zone ${zone}.`, tone: "" });
		for (const server of this.servers.filter((candidate) => !candidate.expected_id)) {
			if (this.members.some((member) => member.id === server.node_id)) continue;
			const { role, detail } = server.samples.status ?? {};
			const problem = server.trouble ?? (role && `not a member (${detail ?? role})`);
			if (problem) findings.push({ text: `${server.label}: ${brief(problem)}`, tone: "" });
		}
		for (const server of this.strangers) {
			const shard = shardOf(server);
			const owner = shard ? `shard ${shard.name}, whose nodes need a console of their own` : "another cluster";
			findings.push({ text: `${server.label} belongs to ${owner}.`, tone: "" });
		}
		return findings;
	}
}

/** The latest account, for code that acts some time after a view was drawn. */
export const latest = { cluster: new Cluster({ generation: 0, read_only: true, servers: [] }) };
