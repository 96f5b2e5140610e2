// The Keys view. It pages by key, not by offset, so every page is one short scan of the index.

import { badge, button, card, empty, field, h, patch, table } from "./dom.js";
import { bytes, moment, visible } from "./format.js";
import { createKey, openKey } from "./key_editor.js";
import { LiveQuery } from "./live_query.js";

/**
 * @import { Row } from "./api.js"
 * @import { Query } from "./live_query.js"
 * @import { View } from "./main.js"
 */

const PAGE_ROWS = 50;
const HIGHLIGHT_MS = 2000;

// The operators with a tilde compare bytewise, as the index does. Only the start of a large value is read.
const PAGE = `SELECT key, substr(value, 1, 160) AS value, octet_length(value) AS bytes, revision, extract(epoch FROM written_at) AS written
	FROM paxoskv.kv WHERE partition = $1 AND key ~>=~ $2 AND ($3::text IS NULL OR key ~<~ $3)
	ORDER BY key USING ~<~ LIMIT ${PAGE_ROWS + 1}`;

// These two skip through the index, with one probe for each partition or folder.
const PARTITIONS = `WITH RECURSIVE p (name) AS (
		SELECT ''::text UNION ALL
		SELECT (SELECT partition FROM paxoskv.kv WHERE partition ~>~ p.name ORDER BY partition USING ~<~ LIMIT 1)
		FROM p WHERE name IS NOT NULL)
	SELECT name FROM p WHERE name <> '' AND name NOT LIKE 'paxoskv:%' LIMIT 200`;
const FOLDERS = `WITH RECURSIVE f (folder, next, steps) AS (
		SELECT NULL::text, $2::text, 0 UNION ALL
		SELECT $2 || s.name || '/', coalesce($2 || s.name || '0', k.key || chr(1)), steps + 1
		FROM f, LATERAL (SELECT key FROM paxoskv.kv WHERE partition = $1 AND key ~>=~ f.next ORDER BY key USING ~<~ LIMIT 1) AS k,
			substring(substr(k.key, length($2) + 1) FROM '^([^/]*)/') AS s (name)
		WHERE starts_with(k.key, $2) AND steps < 60)
	SELECT folder FROM f WHERE folder IS NOT NULL LIMIT 16`;

/**
 * @param {string} prefix
 * @returns {string | null} the smallest string above all that have the prefix. UTF8 sorts as code points do.
 */
function endOf(prefix) {
	const points = Array.from(prefix.replace(/\u{10ffff}+$/u, ""), (character) => character.codePointAt(0) ?? 0);
	const last = points.pop();
	return last === undefined ? null : String.fromCodePoint(...points, last === 0xd7ff ? 0xe000 : last + 1);
}

/** An input that can also stand for text with line ends, which a plain one would drop. */
class NameInput {
	element;
	#exact = "";

	/** @param {import("./dom.js").Attributes} attributes */
	constructor(attributes) {
		this.element = h("input", { spellcheck: "false", autocomplete: "off", ...attributes });
	}

	get value() {
		return this.element.value === this.#shown() ? this.#exact : this.element.value;
	}

	set value(text) {
		this.#exact = text;
		this.element.value = this.#shown();
	}

	#shown() {
		return this.#exact.replace(/[\r\n]/g, (end) => visible(end));
	}
}

class KeyBrowser {
	partition = new NameInput({ value: "default", list: "partitions" });
	prefix = new NameInput({ type: "search", placeholder: "All keys" });
	partitions = h("datalist", { id: "partitions" });
	live = new LiveQuery({ what: "keys", role: "paxoskv_reader", periodMs: 1000, load: (query) => this.#load(query) });

	/** The first key of each page after the first, up to the current one. @type {string[]} */
	#starts = [];
	/** Each shown key's revision, and when the page saw it change. @type {Map<string, {revision: string, changedAt: number}> | null} */
	#seen = null;
	/** @type {{folders: string[], partitions: string[], at: number}} */
	#outline = { folders: [], partitions: [], at: 0 };

	/**
	 * @param {string[]} starts
	 * @param {string} [prefix]
	 */
	go(starts, prefix) {
		if (prefix !== undefined) this.prefix.value = prefix;
		if (starts.length === 0) this.#outline.at = 0;
		this.#starts = starts;
		this.#seen = null;
		this.live.reload();
	}

	/** @param {Query} query */
	async #load(query) {
		const [partition, prefix] = [this.partition.value || "default", this.prefix.value];
		const rows = await query(PAGE, [partition, this.#starts.at(-1) ?? prefix, endOf(prefix)]);
		let outline = this.#outline;
		if (Date.now() - outline.at > 30000) {
			const folders = (await query(FOLDERS, [partition, prefix])).map((row) => row.folder);
			outline = { folders, partitions: (await query(PARTITIONS)).map((row) => row.name), at: Date.now() };
		}
		return () => {
			this.#outline = outline;
			patch(
				this.partitions,
				outline.partitions.filter((name) => !/[\r\n]/.test(name)).map((name) => h("option", { value: name })),
			);
			return [this.#folders(prefix), this.#page(partition, prefix, rows), this.#pager(rows)];
		};
	}

	/** @param {string} prefix */
	#folders(prefix) {
		const parent = prefix.replace(/[^/]*\/?$/, "");
		const { folders, partitions } = this.#outline;
		const others = prefix ? [] : partitions.filter((name) => name !== (this.partition.value || "default")).slice(0, 8);
		/** @param {string} name */
		const choose = (name) => {
			this.partition.value = name;
			this.go([]);
		};
		return h(
			"div",
			{ class: "chips" },
			prefix && button(`↑ ${visible(parent, 40) || "All keys"}`, () => this.go([], parent)),
			folders.map((folder) => button(visible(folder, 40), () => this.go([], folder), { class: "mono" })),
			others.length > 0 && h("span", { class: "muted" }, "Other partitions"),
			others.map((name) => button(visible(name, 40), () => choose(name), { class: "mono" })),
		);
	}

	/**
	 * @param {string} partition
	 * @param {string} prefix
	 * @param {Row[]} rows
	 */
	#page(partition, prefix, rows) {
		const before = this.#seen;
		const seen = new Map();
		this.#seen = seen;
		const shown = rows.slice(0, PAGE_ROWS).map(({ key, value, bytes: size, revision, written }) => {
			const old = before?.get(key);
			const changedAt = before && old?.revision !== revision ? Date.now() : (old?.changedAt ?? 0);
			seen.set(key, { revision, changedAt });
			const open = button(visible(key, 100), () => openKey(partition, key, () => this.live.reload()), {
				class: "link",
			});
			const cells = [open, value ? visible(value, 159) : badge("empty"), bytes(size), revision, moment(written)];
			return { cells, className: Date.now() - changedAt < HIGHLIGHT_MS ? "changed" : "" };
		});
		if (shown.length > 0)
			return table(
				[
					["Key", "mono key"],
					["Value", "mono fill"],
					["Size", "number"],
					["Revision", "number"],
					["Written", "number"],
				],
				shown,
			);
		if (prefix || this.#starts.length > 0)
			return empty("No keys match", "A prefix is compared exactly, including case and spaces.");
		return empty(
			"This partition has no keys that you may read",
			"A key appears here as soon as it is written:",
			"SELECT paxos_put('apple', 'green');",
		);
	}

	/** @param {Row[]} rows */
	#pager(rows) {
		const starts = this.#starts;
		return h(
			"footer",
			{ hidden: starts.length === 0 && rows.length <= PAGE_ROWS },
			h("span", { class: "muted" }, `Page ${starts.length + 1}`),
			button("First", () => this.go([]), { disabled: starts.length === 0 }),
			button("Previous", () => this.go(starts.slice(0, -1)), { disabled: starts.length === 0 }),
			button("Next", () => this.go([...starts, rows[PAGE_ROWS].key]), { disabled: rows.length <= PAGE_ROWS }),
		);
	}
}

/** @returns {View} */
export function keysView() {
	const browser = new KeyBrowser();
	const { partition, prefix, partitions, live } = browser;
	const create = button("New key", () => createKey(partition.value || "default", prefix.value, () => browser.go([])), {
		class: "primary",
	});
	const toolbar = h(
		"div",
		{ class: "toolbar padded" },
		field("Partition", partition.element),
		field("Prefix", prefix.element, "grow"),
		partitions,
		create,
	);
	let typing = 0;
	toolbar.addEventListener("input", () => {
		clearTimeout(typing);
		typing = setTimeout(() => browser.go([]), 60);
	});
	return {
		element: card("Keys", live.freshness, toolbar, live.body),
		update(cluster) {
			create.hidden = !cluster.may("paxos_txn");
			live.update();
		},
	};
}
