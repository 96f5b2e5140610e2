// The Tables view: the replicated tables of all modes, the largest first.

import { latest } from "./cluster.js";
import { badge, card, empty, h, table } from "./dom.js";
import { bytes, count, plural, visible } from "./format.js";
import { LiveQuery } from "./live_query.js";

/**
 * @import { Row } from "./api.js"
 * @import { Server } from "./cluster.js"
 * @import { Query } from "./live_query.js"
 * @import { View } from "./main.js"
 */

const MAX_ROWS = 500;

const MULTI_WRITER =
	"SELECT 'replicated' AS schema, name::text COLLATE \"C\", rows, coalesce(bytes, 0) AS bytes, 'Multi-writer' AS mode FROM paxoskv.tables";

// Counting the rows would read them all, so these are the statistics' estimates. Measuring a locked table would wait.
const ESTIMATES = `n.nspname::text, c.relname::text, greatest(c.reltuples::bigint, pg_stat_get_live_tuples(c.oid)),
		CASE WHEN c.oid IN (SELECT relation FROM pg_locks WHERE mode = 'AccessExclusiveLock')
			THEN c.relpages * current_setting('block_size')::bigint ELSE coalesce(pg_total_relation_size(c.oid), 0) END`;
const PRIMARY = `SELECT ${ESTIMATES}, 'Primary'
	FROM paxoskv.schemas AS s JOIN pg_namespace AS n ON n.nspname = s.name JOIN pg_class AS c ON c.relnamespace = n.oid
	WHERE c.relkind IN ('r', 'm')`;

const PHYSICAL = `SELECT ${ESTIMATES}, 'Physical'
	FROM pg_namespace AS n JOIN pg_class AS c ON c.relnamespace = n.oid
	WHERE c.relkind IN ('r', 'm') AND c.relpersistence = 'p' AND n.nspname NOT IN ('pg_catalog', 'information_schema', 'paxoskv')`;

/** @param {Row[]} rows */
function sizes(rows) {
	if (rows.length === 0 && latest.cluster.physical)
		return empty(
			"This database has no tables",
			"Physical mode replicates all databases, but the console shows only this one.",
		);
	if (rows.length === 0)
		return empty(
			"No tables are replicated",
			"Replicate a schema with its tables, DDL and roles:",
			"paxosctl replicate public",
		);
	const { tables, total, bytes: largest } = rows[0];
	const cells = rows.map(({ schema, name, mode, rows: n, bytes: size }) => ({
		cells: [
			[h("span", { class: "muted" }, `${visible(schema)}.`), visible(name)],
			badge(mode, mode === "Multi-writer" ? "" : "accent"),
			(mode === "Multi-writer" ? "" : "≈ ") + count(n),
			bytes(size),
			h("progress", { max: Number(largest) || 1, value: size, "aria-hidden": "true" }),
		],
	}));
	const shown = Number(tables) > rows.length ? `; the largest ${MAX_ROWS} are shown` : "";
	return [
		table(
			[["Table", "mono key"], ["Mode"], ["Rows", "number"], ["Size with indexes", "number"], ["Relative size", "bar"]],
			cells,
		),
		h(
			"footer",
			{},
			h("span", { class: "muted" }, `${plural(Number(tables), "table")}, ${bytes(total)} on this node${shown}`),
		),
	];
}

/**
 * @param {Query} query
 * @param {Server} server
 */
async function load(query, server) {
	const hasPrimaryMode = server.samples.session?.version !== "0.3.0";
	const tables = hasPrimaryMode
		? `${MULTI_WRITER} UNION ALL ${latest.cluster.physical ? PHYSICAL : PRIMARY}`
		: MULTI_WRITER;
	const rows = await query(`SELECT *, count(*) OVER () AS tables, sum(bytes) OVER () AS total
		FROM (${tables}) AS t
		ORDER BY bytes DESC, schema, name LIMIT ${MAX_ROWS}`);
	return () => sizes(rows);
}

/** @returns {View} */
export function tablesView() {
	const live = new LiveQuery({ what: "the tables", role: "paxoskv_monitor", periodMs: 3000, load });
	return { element: card("Tables", live.freshness, live.body), update: () => live.update() };
}
