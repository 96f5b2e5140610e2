// The dialog that shows, creates, edits and deletes a key. Every write is conditional on the revision that was shown.

import { cancel, isUnknown, newRequestId, newStatementId, rowsOf, run, sleep } from "./api.js";
import { latest } from "./cluster.js";
import { button, download, field, h, openDialog, patch, reopen, report, table, toast, unknownOutcome } from "./dom.js";
import { bytes, duration, moment, visible } from "./format.js";
import { longValue, openValue, SHOWN_LENGTH } from "./long_value.js";

/**
 * @import { Answer, Row } from "./api.js"
 * @import { Children } from "./dom.js"
 * @typedef {{sql: string, params: string[], done: string}} Write the last parameter of "sql" is the request ID
 */

const MAX_FILE_BYTES = 8 * 1024 * 1024;
const RETRY_MS = 10000;
const VERSIONS_SHOWN = 20;

/** Once anything is restricted, only exempt roles can read the rows of leases. */
const SEES_LEASES = "paxoskv.may_read('paxoskv:leases'::text, 'key/'::text)";
const LEASE_OF = "SELECT paxoskv.lease_of($1::text, $2::text) AS lease";

/** @param {string} level */
function ttlColumns(level) {
	const ttl = `${latest.cluster.session?.schema}.paxos_ttl(k.key, k.partition, ${level})`;
	return `extract(epoch FROM ${ttl}) AS ttl, extract(epoch FROM now() - k.written_at) AS age`;
}

/** A key belongs to a lease while it has the revision of the row that attaches it (command/leases.h). */
function readLocally() {
	const hasRestrictions = !/^0\.[23]\./.test(latest.cluster.session?.version ?? "");
	return `SELECT value, octet_length(value) AS bytes, revision, extract(epoch FROM written_at) AS written,
		${ttlColumns("'local'::text")}, ${hasRestrictions ? `NOT ${SEES_LEASES}` : "false"} AS lease_hidden,
		(SELECT l.create_revision FROM paxoskv.kv AS a, paxoskv.kv AS l
			WHERE a.partition = 'paxoskv:leases' AND a.key ~>=~ 'key/' AND a.key ~<~ 'key0' AND a.revision = k.revision
				AND a.value = concat(octet_length(k.partition), ':', k.partition, k.key)
				AND l.partition = a.partition AND l.key = 'lease/' || split_part(a.key, '/', 2) LIMIT 1) AS lease
	FROM paxoskv.kv AS k WHERE partition = $1 AND key = $2`;
}

/**
 * The same, through the functions that reach other shards. Only keys of the first shard can have a lease, so a key of
 * this node's shard can be read while the first shard is down.
 * @param {string} schema
 */
function readFromShards(schema) {
	const leases = "'paxoskv:leases'::text";
	const level = "'linearizable'::text";
	const mayHaveLease = `(paxoskv.owns(${leases}, ''::text) OR NOT paxoskv.owns(k.partition, k.key))`;
	return `SELECT value, octet_length(value) AS bytes, revision, extract(epoch FROM written_at) AS written,
			${ttlColumns(level)}, ${mayHaveLease} AND NOT ${SEES_LEASES} AS lease_hidden,
			CASE WHEN ${mayHaveLease} AND ${SEES_LEASES}
			THEN (SELECT l.create_revision FROM ${schema}.paxos_prefix('key/'::text, NULL::bigint, ${leases}, ${level}) AS a,
					${schema}.paxos_get_row('lease/' || split_part(a.key, '/', 2), ${leases}, ${level}) AS l
				WHERE a.revision = k.revision AND a.value = concat(octet_length(k.partition), ':', k.partition, k.key) LIMIT 1) END AS lease
		FROM ${schema}.paxos_get_row($2::text, $1::text, ${level}) AS k`;
}

/** @returns {Promise<string>} an ID that paxos_outcome() can settle on a cluster of any age, or else a random one */
async function fetchRequestId() {
	const server = latest.cluster.writer();
	const session = server?.samples.session;
	if (!server || !session?.functions?.includes("paxos_request_id")) return newRequestId();
	const answer = await run({
		server: server.index,
		kind: "view",
		sql: `SELECT ${session.schema}.paxos_request_id() AS id`,
	});
	return rowsOf(answer).at(0)?.id ?? newRequestId();
}

/**
 * Sends a write until a node answers it. Its request ID makes it take effect at most once.
 * @param {Write} write
 * @param {string} requestId
 * @param {boolean} uncertain whether an earlier attempt may have been applied
 * @returns {Promise<Answer>} which is "lost" if any attempt may have been applied
 */
async function submit({ sql, params }, requestId, uncertain) {
	for (const until = Date.now() + RETRY_MS; ; await sleep(300)) {
		const id = newStatementId();
		const server = latest.cluster.writer() ?? latest.cluster.servers[0];
		const timer = setTimeout(() => cancel(id), RETRY_MS);
		const answer = await run({ server: server.index, kind: "write", sql, params: [...params, requestId], id });
		clearTimeout(timer);
		if (!answer.error) return answer;
		uncertain ||= isUnknown(answer);
		const isTransient = isUnknown(answer) || /^(08|57|53000)/.test(answer.error.sqlstate ?? "");
		if (!isTransient || Date.now() > until) return { ...answer, lost: uncertain };
	}
}

/**
 * @param {string} partition
 * @param {string} key
 * @param {boolean} sharded
 * @param {number} [server]
 */
async function read(partition, key, sharded, server = (latest.cluster.best ?? latest.cluster.servers[0]).index) {
	const sql = sharded ? readFromShards(latest.cluster.session?.schema ?? "public") : readLocally();
	const params = [partition, key];
	const answer = await run({ server, kind: "view", sql, params });
	const row = rowsOf(answer).at(0) ?? null;
	if (row?.lease_hidden === "t" && latest.cluster.may("paxos_txn")) {
		// This needs a majority, and the key is shown without one. A change in between fails the save's condition.
		const found = await run({ server, kind: "view", sql: LEASE_OF, params });
		row.lease = rowsOf(found).at(0)?.lease ?? "";
		row.lease_error = found.error?.message ?? "";
	}
	return { row, error: answer.error };
}

/** A text area that preserves what a plain one would change: carriage returns, and the part that is not shown. */
class ValueField {
	area = h("textarea", { class: "mono", rows: 12, spellcheck: "false" });
	note = h("p", { class: "muted" });
	#original = "";
	#edited = false;
	#editable;

	/** @param {boolean} editable */
	constructor(editable) {
		this.#editable = editable;
		this.area.addEventListener("input", () => (this.#edited = true));
	}

	/**
	 * @param {string} value
	 * @param {boolean} whole
	 */
	show(value, whole = value.length <= SHOWN_LENGTH) {
		this.#original = value;
		this.#edited = false;
		this.area.value = whole ? value : value.slice(0, SHOWN_LENGTH);
		this.area.readOnly = !whole || !this.#editable;
		const mixed = value.includes("\r") && !this.#usesCrlf();
		patch(
			this.note,
			!whole && [
				"Only the start of this value is shown. ",
				button("Show all", () => this.show(value, true), { class: "link" }),
			],
			whole && mixed && "This value has mixed line ends. Editing it changes them all to LF.",
		);
	}

	get value() {
		if (!this.#edited) return this.#original;
		return this.#usesCrlf() ? this.area.value.replaceAll("\n", "\r\n") : this.area.value;
	}

	#usesCrlf() {
		return this.#original.includes("\r\n") && !/\r(?!\n)|(?<!\r)\n/.test(this.#original);
	}

	/**
	 * @param {File} file
	 * @returns {Promise<string>} why it cannot be used, or the empty string
	 */
	async load(file) {
		if (file.size > MAX_FILE_BYTES) return `The file has ${bytes(file.size)}, and no value can exceed 8 MB.`;
		try {
			const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(await file.arrayBuffer());
			if (text.includes("\0")) throw new TypeError("not text");
			this.show(text);
			return "";
		} catch {
			return "The file is not UTF-8 text. Convert it, or store its bytes with paxosctl put --binary.";
		}
	}
}

class KeyEditor {
	#partition;
	#key;
	#sharded;
	#onChange;
	#editable = latest.cluster.may("paxos_txn");
	#value = new ValueField(this.#editable);
	#name = h("input", { class: "mono", required: true, spellcheck: "false", autocomplete: "off", autofocus: true });
	#ttl = h("input", { placeholder: "None: the key never expires", spellcheck: "false", autocomplete: "off" });
	#ttlField = field("TTL", this.#ttl);
	#facts = h("p", { class: "muted" });
	#outcome = h("div", { class: "stack", role: "status" });
	#controls = h("fieldset", { class: "stack" });
	#dialog;
	/** The state of the key that the user has seen, and that the next write expects; null if it did not exist. @type {Row | null} */
	#row = null;
	#readAt = 0;
	/** The last write, if its outcome is unknown. @type {{text: string, requestId: string} | null} */
	#unsettled = null;

	/**
	 * @param {string} partition
	 * @param {string} key or the start of a new key's name
	 * @param {Row | null} row
	 * @param {boolean} sharded
	 * @param {() => void} onChange
	 */
	constructor(partition, key, row, sharded, onChange) {
		this.#partition = partition;
		this.#key = row ? key : null;
		this.#sharded = sharded;
		this.#onChange = onChange;
		this.#name.value = key.replace(/^.*[\r\n].*$/s, ""); // an input would drop the line ends
		const form = h("form", {}, this.#controls);
		patch(
			this.#controls,
			!row && field("Key", this.#name),
			this.#facts,
			field("Value", this.#value.area),
			this.#value.note,
			this.#ttlField,
			this.#outcome,
			this.#footer(),
		);
		this.#adopt(row);
		this.#value.show(row?.value ?? "");
		this.#dialog = openDialog(row ? visible(key, 1024) : "New key", form);
		this.#dialog.addEventListener("cancel", (event) => {
			if (!this.#controls.disabled && this.#askToDiscard()) event.preventDefault();
		});
		// What a conflict has revealed applies only to that name.
		this.#name.addEventListener("input", () => {
			this.#adopt(null);
			this.#say();
		});
		form.addEventListener("submit", (event) => {
			event.preventDefault();
			void this.#save();
		});
	}

	get isUnsaved() {
		return this.#dialog.open && this.#value.value !== (this.#row?.value ?? "");
	}

	/** @param {Children} children */
	#say(...children) {
		patch(this.#outcome, children);
		for (const element of [this.#outcome.querySelector("mark"), this.#outcome])
			element?.scrollIntoView({ block: "nearest" });
	}

	/** @returns {boolean} whether there is an edit to ask about */
	#askToDiscard() {
		if (!this.isUnsaved) return false;
		const message = this.#unsettled ? "The value may not have been saved." : "The value is not saved.";
		const discard = button("Discard", () => this.#dialog.close(), { class: "danger" });
		this.#say(
			report({ message }, "warn"),
			h(
				"div",
				{ class: "toolbar" },
				discard,
				button("Keep editing", () => this.#say()),
			),
		);
		return true;
	}

	get #currentKey() {
		return this.#key ?? this.#name.value;
	}

	#footer() {
		const picker = h("input", { type: "file", hidden: true });
		picker.addEventListener("change", () => {
			const file = picker.files?.[0];
			if (file) void this.#value.load(file).then((message) => this.#say(message && report({ message })));
			picker.value = "";
		});
		const exists = this.#key !== null;
		return h(
			"footer",
			{},
			exists && this.#editable && button("Delete", () => this.#askToDelete(), { class: "danger" }),
			exists && button("Download", () => download("value.txt", this.#value.value)),
			exists && button("History", () => this.#showHistory()),
			this.#editable && [picker, button("Load file", () => picker.click())],
			h("span", { class: "grow" }),
			button("Close", () => this.#askToDiscard() || this.#dialog.close()),
			this.#editable && h("button", { class: "primary" }, exists ? "Save" : "Create"),
		);
	}

	/** @param {Row | null} row */
	#adopt(row) {
		this.#row = row;
		this.#readAt = Date.now();
		this.#ttlField.hidden = true;
		this.#ttl.value = "";
		const facts = row ? [bytes(row.bytes), `revision ${row.revision}`, `written ${moment(row.written)}`] : [];
		if (row?.lease) facts.push(`ends with lease ${row.lease}`);
		if (row?.ttl)
			facts.push(`expires in ${duration(Number(row.ttl))}, at ${moment(String(Date.now() / 1000 + Number(row.ttl)))}`);
		patch(this.#facts, [`Partition ${visible(this.#partition)}`, ...facts].join(" · "));
	}

	/**
	 * @param {string} operation the members of an operation of paxos_txn(), other than the key
	 * @param {string} done
	 * @returns {Write}
	 */
	#conditional(operation, done) {
		// Revisions and lease numbers can exceed JavaScript's integers, so the JSON is put together as text.
		const key = `"key": ${JSON.stringify(this.#currentKey)}, "partition": ${JSON.stringify(this.#partition)}`;
		return {
			sql: `SELECT (${latest.cluster.session?.schema}.paxos_txn($1::jsonb, $2::jsonb, '[]'::jsonb, $3::text) -> 'succeeded')::boolean AS done`,
			params: [`[{${key}, "revision": ${this.#row?.revision ?? 0}}]`, `[{${key}, ${operation}}]`],
			done,
		};
	}

	/**
	 * @param {string} columns
	 * @param {string} rest of the query, in which the key's versions are "h"
	 */
	#readHistory(columns, rest) {
		const sql = `SELECT ${columns} FROM ${latest.cluster.session?.schema}.paxos_history($2::text, partition => $1::text,
			consistency => 'linearizable'::text) AS h ${rest}`;
		const server = (latest.cluster.best ?? latest.cluster.servers[0]).index;
		return run({ server, kind: "view", sql, params: [this.#partition, this.#currentKey] });
	}

	/** @param {string} revision */
	async #openVersion(revision) {
		const answer = await this.#readHistory("value", `WHERE h.revision = ${BigInt(revision)} AND kind = 'put'`);
		const version = rowsOf(answer).at(0);
		if (version) openValue(`Revision ${revision}`, version.value);
		else this.#say(report(answer.error ?? { message: "This version is no longer kept." }, "warn"));
	}

	async #showHistory() {
		const answer = await this.#readHistory(
			"revision, extract(epoch FROM changed_at) AS changed, role, kind, left(value, 201) AS value",
			`ORDER BY h.revision DESC LIMIT ${VERSIONS_SHOWN + 1}`,
		);
		const rows = rowsOf(answer).map(({ revision, changed, role, kind, value }) => {
			const open = button(visible(value) || "(empty)", () => this.#openVersion(revision), { class: "link" });
			return { cells: [revision, moment(changed), visible(role), kind === "put" ? open : `(${kind})`] };
		});
		const versions = table(
			[["Revision"], ["Changed"], ["Role"], ["Value", "mono fill"]],
			rows.slice(0, VERSIONS_SHOWN),
		);
		const more = rows.length > VERSIONS_SHOWN && h("p", { class: "muted" }, "paxos_history() has the older versions.");
		this.#say(answer.error ? report(answer.error, "warn") : [versions, more]);
	}

	/** A plain put would remove the key's TTL or detach it from its lease, and so make it permanent. */
	#save() {
		if (this.#row?.lease_error) {
			const message = "Could not find out whether this key has a lease. Nothing was written.";
			const hint = "Open the key again. The lookup needs the role paxoskv_writer.";
			return this.#say(report({ message, detail: this.#row.lease_error, hint }));
		}
		const ttl = this.#row?.ttl ? "keep" : this.#ttl.value.trim();
		const ending = this.#row?.lease ? `, "lease": ${this.#row.lease}` : ttl && `, "ttl": ${JSON.stringify(ttl)}`;
		return this.#write(
			this.#conditional(`"op": "put", "value": ${JSON.stringify(this.#value.value)}${ending}`, "Saved"),
		);
	}

	#askToDelete() {
		const write = this.#conditional('"op": "delete"', "Deleted");
		const choices = h(
			"div",
			{ class: "toolbar" },
			button("Delete key", () => this.#write(write), { class: "danger" }),
			button("Keep it", () => this.#say()),
		);
		this.#say(report({ message: "Delete this key on all nodes? This cannot be undone." }, "warn"), choices);
	}

	/** @param {Write} write */
	async #write(write) {
		const text = JSON.stringify(write.params);
		const repeated = this.#unsettled?.text === text ? this.#unsettled : null;
		this.#controls.disabled = true;
		this.#say(report({ message: "Writing…" }, ""));
		const requestId = repeated?.requestId ?? (await fetchRequestId());
		const answer = await submit(write, requestId, repeated !== null);
		this.#unsettled = answer.lost ? { text, requestId } : null;
		if (answer.error) {
			const message = `the write may have been applied. It is safe to try again (request ID ${requestId}).`;
			const error = latest.cluster.explain(answer.error);
			this.#say(answer.lost ? unknownOutcome(message, error) : report(error));
			// The dialog may have been closed while the write was under way.
			if (!this.#dialog.open) reopen(this.#dialog);
		} else if (rowsOf(answer)[0].done === "t") {
			this.#dialog.close();
			toast(`${write.done} ${visible(this.#currentKey, 60)}`);
		} else await this.#showConflict();
		this.#controls.disabled = false;
		this.#onChange();
	}

	/** @param {Row | null} row the key's present state */
	#describeConflict(row) {
		const seen = this.#row;
		if (row) return `Somebody else ${seen ? "changed" : "created"} this key first (revision ${row.revision}).`;
		if (seen?.lease) return `Lease ${seen.lease} has ended, or somebody else deleted this key.`;
		// The TTL was read a moment before its answer arrived.
		const hasExpired = seen?.ttl && (Date.now() - this.#readAt) / 1000 > Number(seen.ttl) - 1;
		return hasExpired ? "This key has expired." : "Somebody else deleted this key first.";
	}

	/** The node that refused the write has applied whatever preceded it, so the other value is read there. */
	async #showConflict() {
		if (!this.#dialog.open) return toast("Nothing was written, because the key has changed.");
		const { row, error } = await read(this.#partition, this.#currentKey, this.#sharded, latest.cluster.writer()?.index);
		if (error)
			return this.#say(report({ message: "Nothing was written, because the key has changed." }, "warn"), report(error));
		const seen = this.#row;
		/** @param {boolean} discard */
		const resolve = (discard) => {
			this.#adopt(row);
			if (discard) this.#value.show(row?.value ?? "");
			// A key that was meant to end must not return as a permanent one unnoticed.
			this.#ttlField.hidden = Boolean(row) || !(seen?.ttl || seen?.lease);
			if (!row && seen?.ttl) this.#ttl.value = duration(Math.max(1, Number(seen.ttl) + Number(seen.age)));
			const creates = `Saving now creates the key again${seen?.lease ? ", without a lease" : ""}.`;
			this.#say(!discard && report({ message: row ? "Saving now replaces their change." : creates }, ""));
			this.#value.area.focus();
		};
		const choices = h(
			"div",
			{ class: "toolbar" },
			row && button("Use their value", () => resolve(true)),
			button("Keep my value", () => resolve(false)),
		);
		this.#say(
			report({ message: `${this.#describeConflict(row)} Nothing was written.` }, "warn"),
			row && h("div", { class: "field" }, h("span", {}, "Their value"), longValue(row.value, seen?.value)),
			choices,
		);
	}
}

/** @type {KeyEditor | undefined} */
let editor;
addEventListener("beforeunload", (event) => editor?.isUnsaved && event.preventDefault());

/**
 * @param {string} partition
 * @param {string} key
 * @param {boolean} sharded
 * @param {() => void} onChange
 */
export async function openKey(partition, key, sharded, onChange) {
	const answer = await read(partition, key, sharded);
	const { row } = answer;
	if (document.querySelector("dialog")) return; // a double click
	if (answer.error) toast(`Could not read the key: ${answer.error.message}`);
	else if (!row) toast("This key has been deleted.");
	else editor = new KeyEditor(partition, key, row, sharded, onChange);
}

/**
 * @param {string} partition
 * @param {string} prefix
 * @param {boolean} sharded
 * @param {() => void} onChange
 */
export function createKey(partition, prefix, sharded, onChange) {
	editor = new KeyEditor(partition, prefix, null, sharded, onChange);
}
