// Administrative actions. Each shows the statement that it is going to run, and runs exactly that once it is confirmed.

import { cancel, isUnknown, newRequestId, newStatementId, rowsOf, run, sleep } from "./api.js";
import { latest } from "./cluster.js";
import { badge, button, field, h, openDialog, patch, reopen, report, table, unknownOutcome } from "./dom.js";
import { count, literal } from "./format.js";
import { percentDone } from "./picture.js";

/**
 * @import { Answer } from "./api.js"
 * @import { Child } from "./dom.js"
 * @typedef {object} Action
 * @property {string} title also the label of the confirming button
 * @property {string} explanation
 * @property {string | false} [warning]
 * @property {[label: string, input: HTMLInputElement | HTMLSelectElement][]} [inputs]
 * @property {(schema: string) => string} sql with every argument typed, so that no other role's overload matches better
 * @property {(answer: Answer) => Child} outcome
 * @property {() => boolean} [isDone] tells from the cluster's state whether it has succeeded, if its answer is lost
 * @property {string} [view] that shows its progress, if that is not the Cluster view
 * @property {() => string} [progress] a sentence on how far it has come
 * @property {() => void} [onChange] called when the statement has ended
 * @property {number} [avoid] a node that should not run the statement
 * @property {boolean} [outlastsCancel]
 * @property {boolean} [dangerous]
 */

/** How long the cluster's state is watched for the outcome of an action whose answer was lost. */
const SETTLE_MS = 30000;

/** @param {Action} action */
function serverFor({ avoid }) {
	const { cluster } = latest;
	const preferred = cluster.writer();
	if (preferred?.node_id !== avoid || cluster.status?.primary_id) return preferred;
	return cluster.liveServers().find((server) => server.node_id !== avoid) ?? preferred;
}

/**
 * @param {Action} action
 * @param {Answer} answer
 * @param {boolean} uncertain whether this attempt or an earlier one may have taken effect
 */
function outcomeOf(action, answer, uncertain) {
	const notices = answer.notices.map((notice) => report(notice, "warn"));
	if (!answer.error) return [notices, action.outcome(answer)];
	const error = latest.cluster.explain(answer.error);
	const message = `the change may have taken effect, or may still do so. The ${action.view ?? "Cluster"} view shows its progress.`;
	return [notices, uncertain ? unknownOutcome(message, error) : report(error)];
}

/**
 * A transfer can end the very session that asked for it.
 * @param {Action} action
 * @param {Answer} answer
 * @param {() => boolean} isStopped
 * @returns {Promise<Answer>} without its error, if the cluster shows that the action has succeeded
 */
async function settle({ isDone }, answer, isStopped) {
	if (!isDone || !isUnknown(answer)) return answer;
	for (const until = Date.now() + SETTLE_MS; !isDone(); await sleep(100))
		if (isStopped() || Date.now() > until) return answer;
	return { ...answer, notices: [], error: undefined, lost: false };
}

function snapshotProgress() {
	const copy = latest.cluster.physical ? "data" : "snapshot";
	return latest.cluster.members
		.flatMap(({ id, transfer }) => (transfer ? [`Node ${id} has ${percentDone(transfer)}% of the ${copy}.`] : []))
		.join(" ");
}

/**
 * @param {Action} action
 * @param {number} node that runs the statement
 */
function progressOf({ progress = snapshotProgress }, node) {
	return report({ message: `Running on node ${node}… ${progress()}` }, "");
}

/** @param {Action} action */
export function confirmAndRun(action) {
	const sql = () => action.sql(latest.cluster.session?.schema ?? "public");
	const statement = h("pre", {});
	const outcome = h("div", { class: "stack", role: "status" });
	const confirm = h("button", { class: action.dangerous ? "danger" : "primary" }, action.title);
	const close = button("Cancel", () => (running ? stop() : dialog.close()), { autofocus: !action.inputs });
	const fields = action.inputs?.map(([label, input]) => field(label, input));
	const form = h(
		"form",
		{ class: "stack" },
		h("p", {}, action.explanation),
		action.warning && report({ message: action.warning }, "warn"),
		fields && h("div", { class: "toolbar" }, fields),
		statement,
		outcome,
		h("footer", {}, close, confirm),
	);
	const dialog = openDialog(action.title, form);
	let running = 0;
	let stopped = 0;
	let uncertain = false;

	const stop = () => cancel((stopped = running));
	const submit = async () => {
		const server = serverFor(action);
		if (!server) return patch(outcome, report({ message: "No node answers." }));
		running = newStatementId();
		confirm.disabled = true;
		patch(close, action.outlastsCancel ? "Stop waiting" : "Cancel");
		patch(outcome, progressOf(action, server.node_id));
		const timer = setInterval(() => patch(outcome, progressOf(action, server.node_id)), 500);
		const first = await run({ server: server.index, kind: "write", sql: sql(), id: running });
		const answer = await settle(action, first, () => stopped === running);
		clearInterval(timer);
		running = 0;
		action.onChange?.();
		uncertain ||= isUnknown(answer) || (action.outlastsCancel === true && answer.error?.sqlstate === "57014");
		patch(outcome, outcomeOf(action, answer, uncertain));
		// Escape closes the dialog and cancels the statement, whose outcome still has to be told.
		if (!dialog.open) reopen(dialog);
		patch(close, "Close");
		confirm.disabled = false;
		confirm.hidden = !answer.error;
		close.focus();
	};
	patch(statement, sql());
	form.addEventListener("input", () => patch(statement, sql()));
	form.addEventListener("submit", (event) => {
		event.preventDefault();
		void submit();
	});
	dialog.addEventListener("close", () => running && stop());
}

/** @param {string} message */
export function success(message) {
	return report({ message }, "good");
}

/** @param {number} id */
export function transferLeader(id) {
	confirmAndRun({
		title: "Transfer leadership",
		explanation: `Node ${id} becomes the leader. Writes pause for a moment, and none is lost.`,
		sql: (schema) => `SELECT ${schema}.paxos_transfer_leader(${id}) AS leader;`,
		outcome: () => success(`Node ${id} is the leader.`),
		isDone: () => latest.cluster.leaderId === id,
	});
}

/** @param {number} id */
export function transferPrimary(id) {
	const voters = latest.cluster.members.filter(({ row }) => row.voter);
	const others = voters.filter(({ down, primary }) => !down && !primary);
	confirmAndRun({
		title: "Transfer the primary",
		explanation: `Node ${id} becomes the primary. Sessions move there, except for those in paxoskv.pinned_sessions. The present primary restarts, which ends the connections made directly to it.`,
		warning:
			others.length <= voters.length / 2 &&
			"Too few other voters are up, so the cluster has no quorum while the present primary restarts. Writes pause until it is back.",
		sql: (schema) => `SELECT ${schema}.paxos_transfer_primary(${id}) AS term;`,
		outcome: () => success(`Node ${id} is the primary.`),
		isDone: () => latest.cluster.status?.primary_id === id,
		outlastsCancel: true,
	});
}

/**
 * @param {number} id
 * @param {Partial<Action>} [wording]
 */
export function removeNode(id, wording) {
	const requestId = newRequestId();
	confirmAndRun({
		title: `Remove node ${id}`,
		explanation: `Node ${id} leaves the cluster for good. Its server can only return as a new, empty node.`,
		sql: (schema) => `SELECT ${schema}.paxos_remove_node(${id}, NULL::text,\n  '${requestId}'::text);`,
		outcome: () => success(`Node ${id} was removed. You can stop its server now.`),
		avoid: id,
		outlastsCancel: true,
		dangerous: true,
		...wording,
	});
}

/** @param {number} id */
export function withdrawNode(id) {
	removeNode(id, {
		title: `Withdraw node ${id}`,
		explanation: `The cluster stops waiting for node ${id}. If it has joined in the meantime, it is removed.`,
		outcome: () => success(`Node ${id} was withdrawn.`),
	});
}

export function addNode() {
	const next = Math.max(...latest.cluster.members.map((member) => member.id), ...latest.cluster.newcomers) + 1;
	const id = h("input", { type: "number", min: 1, max: 2147483647, required: true, value: next });
	const address = h("input", { required: true, placeholder: "db4:7432", spellcheck: "false", autofocus: true });
	const signal = latest.cluster.physical ? ", and with the file paxoskv_replace.signal in its data directory" : "";
	// A repeated attempt keeps its request ID, unless it asks for something else.
	let requestId = newRequestId();
	for (const input of [id, address]) input.addEventListener("input", () => (requestId = newRequestId()));
	confirmAndRun({
		title: "Add node",
		explanation: `Start an empty server with this node ID first${signal}. It votes once it has copied the data.`,
		inputs: [
			["Node ID", id],
			["Peer address", address],
		],
		sql: (schema) =>
			`SELECT ${schema}.paxos_add_node(${Number(id.value)}, ${literal(address.value.trim())}::text,\n  '${requestId}'::text);`,
		outcome: () => success(`Node ${Number(id.value)} is a member.`),
		outlastsCancel: true,
	});
}

/** @param {Answer} answer */
function verdicts(answer) {
	const rows = rowsOf(answer).map(({ node_id, slot, state_hash, rows: n, agrees }) => {
		const verdict =
			agrees === "t"
				? badge("Agrees", "good")
				: agrees === "f"
					? badge("Diverged", "bad")
					: badge(state_hash ? "Not compared" : "No answer", "warn");
		return { cells: [`Node ${node_id}`, verdict, slot && count(slot), n && count(n), state_hash.slice(0, 16)] };
	});
	return table([["Node"], ["Result"], ["Slot", "number"], ["Rows", "number"], ["State hash", "mono"]], rows);
}

export function verify() {
	confirmAndRun({
		title: "Verify",
		explanation:
			"Every node recomputes the checksum of its data, which takes about a second per million rows. A node that differs stops applying.",
		sql: (schema) => `SELECT * FROM ${schema}.paxos_verify(NULL::bigint);`,
		outcome: verdicts,
	});
}
