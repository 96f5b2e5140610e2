// The Keys view. It pages by key, not by offset, so every page is one short scan of the index.

import { latest } from "./cluster.js";
import { badge, button, card, empty, field, h, patch, table } from "./dom.js";
import { bytes, moment, visible } from "./format.js";
import { createKey, openKey } from "./key_editor.js";
import { LiveQuery, QueryError } from "./live_query.js";
import { loadPolicy, policyLine, readablePolicyViews } from "./partition_policy.js";

/**
 * @import { Row } from "./api.js"
 * @import { Server } from "./cluster.js"
 * @import { Query } from "./live_query.js"
 * @import { View } from "./main.js"
 */

const PAGE_ROWS = 50;
const HIGHLIGHT_MS = 2000;
const [FOLDER_STEPS, SHOWN_FOLDERS, SHOWN_PARTITIONS] = [60, 16, 8];
const PLACE_KEY = "paxoskv.place";

/**
 * Returns a subquery for the first keys of partition $1 from "start" up to $3. The table has only the keys of this node's shard,
 * so a store with shards is read through paxos_range().
 * @param {string} start an SQL expression
 * @param {number} limit
 * @param {"linearizable" | "local" | false} consistency false to read the table
 */
function firstKeys(start, limit, consistency) {
	if (consistency)
		return `${latest.cluster.session?.schema}.paxos_range(${start}, $3::text, ${limit}::bigint, $1::text, '${consistency}'::text)`;
	// The operators with a tilde compare bytewise, as the index does.
	return `(SELECT key, value, revision, written_at FROM paxoskv.kv
		WHERE partition = $1 AND key ~>=~ ${start} AND ($3::text IS NULL OR key ~<~ $3) ORDER BY key USING ~<~ LIMIT ${limit})`;
}

/**
 * Only the start of a large value is returned. The console does not know the state of another shard's nodes, so it has the
 * read confirmed.
 * @param {boolean} sharded
 */
function pageQuery(sharded) {
	return `SELECT key, substr(value, 1, 160) AS value, octet_length(value) AS bytes, revision, extract(epoch FROM written_at) AS written
		FROM ${firstKeys("$2::text", PAGE_ROWS + 1, sharded && "linearizable")} AS k ORDER BY key USING ~<~`;
}

/**
 * Skips through the index, with one probe for each folder. A row without a folder says that there may be more.
 * @param {boolean} sharded
 */
function foldersQuery(sharded) {
	return `WITH RECURSIVE f (folder, next, steps) AS (
			SELECT NULL::text, $2::text, 0 UNION ALL
			SELECT $2 || s.name || '/' COLLATE "default", coalesce($2 || s.name || '0', k.key || chr(1)) COLLATE "default", steps + 1
			FROM f, LATERAL ${firstKeys("f.next", 1, sharded && "local")} AS k,
				substring(substr(k.key, length($2) + 1) FROM '^([^/]*)/') AS s (name)
			WHERE steps < ${FOLDER_STEPS})
		SELECT folder FROM f WHERE folder IS NOT NULL OR steps = ${FOLDER_STEPS} LIMIT ${SHOWN_FOLDERS + 1}`;
}

// This skips through the index too.
const PARTITIONS = `WITH RECURSIVE p (name) AS (
		SELECT ''::text UNION ALL
		SELECT (SELECT partition FROM paxoskv.kv WHERE partition ~>~ p.name ORDER BY partition USING ~<~ LIMIT 1) COLLATE "default"
		FROM p WHERE name IS NOT NULL)
	SELECT name FROM p WHERE name <> '' AND name NOT LIKE 'paxoskv:%' LIMIT 200`;
const PARTITIONS_OF_SHARDS = "SELECT DISTINCT partition AS name FROM paxoskv.ranges ORDER BY name LIMIT 200";

/**
 * A role that may only read keys cannot see paxoskv.stat_shard, so it has to ask.
 * @param {Query} query
 * @param {Server} server
 */
async function hasShards(query, { samples: { shard, session } }) {
	if (Array.isArray(shard)) return shard.length > 0;
	if (!session?.functions?.includes("paxos_shard_addresses")) return false;
	return (await query(`SELECT name FROM ${session.schema}.paxos_shard_addresses()`)).length > 0;
}

/**
 * These are only suggestions, so a shard that is down must not keep the page from showing another's keys.
 * @param {Query} query
 * @param {boolean} sharded
 * @param {(string | null)[]} range the partition, the prefix and its end
 */
async function loadOutline(query, sharded, range) {
	const begunAt = Date.now();
	const folders = await query(foldersQuery(sharded), range).catch(() => []);
	const elsewhere = latest.cluster.shard ? await query(PARTITIONS_OF_SHARDS).catch(() => []) : [];
	const partitions = new Set([...(await query(PARTITIONS)), ...elsewhere].map((row) => row.name));
	const views = await readablePolicyViews(query);
	// Each probe can go to another shard, so the pause grows with the time that they took.
	const dueAt = sharded ? Date.now() + Math.min(30000, 50 * (Date.now() - begunAt)) : 0;
	return { folders: folders.map((row) => row.folder), partitions: [...partitions], views, dueAt };
}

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
	partition = new NameInput({ list: "partitions" });
	prefix = new NameInput({ type: "search", placeholder: "All keys" });
	partitions = h("datalist", { id: "partitions" });
	live = new LiveQuery({
		what: "keys",
		role: "paxoskv_reader",
		periodMs: 1000,
		load: (query, server) => this.#load(query, server),
	});
	sharded = false;

	/** The first key of each page after the first, up to the current one. @type {string[]} */
	#starts = [];
	/** Each shown key's revision, and when the page saw it change. @type {Map<string, {revision: string, changedAt: number}> | null} */
	#seen = null;
	/** @type {{folders: string[], partitions: string[], views: string[], dueAt: number}} */
	#outline = { folders: [], partitions: [], views: [], dueAt: 0 };

	constructor() {
		const place = /** @type {string[]} */ (JSON.parse(sessionStorage.getItem(PLACE_KEY) ?? '["default", ""]'));
		[this.partition.value, this.prefix.value] = place;
	}

	/**
	 * @param {string[]} starts
	 * @param {string} [prefix]
	 */
	go(starts, prefix) {
		if (prefix !== undefined) this.prefix.value = prefix;
		sessionStorage.setItem(PLACE_KEY, JSON.stringify([this.partition.value, this.prefix.value]));
		if (starts.length === 0) this.#outline.dueAt = 0;
		this.#starts = starts;
		this.#seen = null;
		this.live.reload();
	}

	/**
	 * @param {Query} query
	 * @param {Server} server
	 */
	async #load(query, server) {
		const [partition, prefix] = [this.partition.value || "default", this.prefix.value];
		const start = this.#starts.at(-1) ?? prefix;
		const sharded = await hasShards(query, server);
		let rows;
		try {
			rows = await query(pageQuery(sharded), [partition, start, endOf(prefix)]);
		} catch (error) {
			const mayRead = server.samples.session?.functions?.includes("paxos_range");
			if (!sharded || !mayRead || !(error instanceof QueryError) || error.fields.sqlstate !== "42501") throw error;
			return () => {
				this.live.spansShards = false; // each attempt adds an error to the server's log
				return empty(
					"Your role may not read all of these keys",
					"In a store with shards, enter a prefix on which it was granted read.",
				);
			};
		}
		const isOld = Date.now() > this.#outline.dueAt;
		const outline = isOld ? await loadOutline(query, sharded, [partition, prefix, endOf(prefix)]) : this.#outline;
		const policy = await loadPolicy(query, outline.views, partition);
		return () => {
			this.sharded = this.live.spansShards = sharded;
			this.#outline = outline;
			patch(
				this.partitions,
				outline.partitions.filter((name) => !/[\r\n]/.test(name)).map((name) => h("option", { value: name })),
			);
			return [policyLine(policy), this.#folders(prefix), this.#page(partition, prefix, rows), this.#pager(rows)];
		};
	}

	/** @param {string} prefix */
	#folders(prefix) {
		const parent = prefix.replace(/[^/]*\/?$/, "");
		const { folders, partitions } = this.#outline;
		const others = prefix ? [] : partitions.filter((name) => name !== (this.partition.value || "default"));
		const shown = folders.filter(Boolean).slice(0, SHOWN_FOLDERS);
		/** @param {string} name */
		const choose = (name) => {
			this.partition.value = name;
			this.go([]);
		};
		return h(
			"div",
			{ class: "chips" },
			prefix && button(`↑ ${visible(parent, 40) || "All keys"}`, () => this.go([], parent)),
			shown.map((folder) => button(visible(folder, 40), () => this.go([], folder), { class: "mono" })),
			shown.length > 0 &&
				shown.length < folders.length &&
				h("span", { title: "Type a prefix to find other folders." }, "…"),
			others.length > 0 && h("span", { class: "muted" }, "Other partitions"),
			others.slice(0, SHOWN_PARTITIONS).map((name) => button(visible(name, 40), () => choose(name), { class: "mono" })),
			others.length > SHOWN_PARTITIONS && h("span", { title: "The Partition field suggests more." }, "…"),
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
			const open = button(visible(key, 100), () => openKey(partition, key, this.sharded, () => this.live.reload()), {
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
	const create = button(
		"New key",
		() => createKey(partition.value || "default", prefix.value, browser.sharded, () => browser.go([])),
		{
			class: "primary",
		},
	);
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
