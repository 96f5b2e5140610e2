// Shows the answer to a user's SQL, and turns a result into CSV.

import { isUnknown } from "./api.js";
import { button, download, h, patch, report, table, unknownOutcome } from "./dom.js";
import { count, plural, visible } from "./format.js";
import { openValue } from "./long_value.js";

/**
 * @import { Answer, Result } from "./api.js"
 */

const CELLS_AT_ONCE = 3000;
const CELL_LENGTH = 120;

/** The OIDs of int8, int2, int4, oid, float4, float8 and numeric. */
const NUMERIC_TYPES = [20, 21, 23, 26, 700, 701, 1700];

/**
 * A spreadsheet evaluates a cell that begins with one of "=+-@", even a quoted one, unless an apostrophe comes first. In locales
 * that separate cells by semicolons it ignores these quotes, so a cell can also begin in the middle of a value.
 * @param {string | null} value
 */
function csvCell(value) {
	if (value === null) return "";
	if (/^-?\d+(\.\d+)?(e[+-]?\d+)?$/.test(value)) return value;
	const inert = value.replace(/(^|[;\t\r\n])(?=[ "]{0,64}[=+\-@＝＋－＠])/g, "$1'");
	return `"${inert.replaceAll('"', '""')}"`;
}

/**
 * @param {Result} result
 * @returns {string} with a byte order mark, without which Excel misreads UTF-8
 */
function toCsv({ columns, rows }) {
	const lines = [columns.map(({ name }) => name), ...rows].map((row) => row.map(csvCell).join(","));
	return `\ufeff${lines.join("\r\n")}\r\n`;
}

/**
 * @param {string | null} value
 * @param {string} column
 */
function cell(value, column) {
	if (value === null) return h("i", { class: "muted" }, "NULL");
	if (value.length <= CELL_LENGTH && !value.includes("\n")) return visible(value);
	return button(visible(value, CELL_LENGTH), () => openValue(column, value), { class: "link" });
}

/** @param {Result} result */
function resultTable(result) {
	// COPY TO STDOUT has rows of one value, and no column names.
	const isCopy = result.tag.startsWith("COPY");
	const columns = isCopy ? [{ name: "line", type: 0 }] : result.columns;
	const { rows } = result;
	if (columns.length === 0) return report({ message: result.tag }, "good");
	const element = h("div", { class: "result" });
	const step = Math.ceil(CELLS_AT_ONCE / Math.max(10, columns.length));
	const kept = rows.length < result.count ? `; only the first ${count(rows.length)} are kept` : "";
	/** @type {(limit: number) => void} */
	const draw = (limit) =>
		patch(
			element,
			table(
				columns.map(({ name, type }) => [visible(name), NUMERIC_TYPES.includes(type) ? "mono number" : "mono"]),
				rows.slice(0, limit).map((row) => ({ cells: row.map((value, i) => cell(value, columns[i].name)) })),
			),
			h(
				"footer",
				{},
				h("span", { class: kept ? "warning" : "muted" }, plural(result.count, "row") + kept),
				button("Show more", () => draw(limit + step), { hidden: rows.length <= limit }),
				button("Download CSV", () => download("result.csv", toCsv({ ...result, columns }))),
			),
		);
	draw(step);
	return element;
}

/**
 * @param {string} sql
 * @param {number} position of an error, in characters from 1
 */
function pointer(sql, position) {
	const characters = Array.from(sql);
	const before = characters
		.slice(0, position - 1)
		.join("")
		.split("\n");
	const start = `LINE ${before.length}: ${(before.at(-1) ?? "").slice(-60)}`.replaceAll("\t", " ");
	const rest = characters
		.slice(position - 1, position + 40)
		.join("")
		.split("\n")[0];
	return h("pre", {}, `${start}${rest}\n${" ".repeat(Array.from(start).length)}^`);
}

/**
 * @param {Answer} answer
 * @param {string} sql
 */
export function showAnswer(answer, sql) {
	const { results, notices, error } = answer;
	// Class 42 is an error in the statement's text, so it did not begin. Other errors can follow a key write in the same statement.
	const mayHaveWritten =
		results.length > 0 || (answer.sent && /paxos_/i.test(sql) && !/^(42|25006)/.test(error?.sqlstate ?? ""));
	const unknown = isUnknown(answer);
	const partial = {
		message: "The error rolled back uncommitted changes to tables. By default, earlier writes to keys remain.",
	};
	return [
		notices.map((notice) => report(notice, notice.severity === "WARNING" ? "warn" : "")),
		results.map(resultTable),
		error && (unknown ? unknownOutcome("if the statement writes, it may have taken effect.", error) : report(error)),
		error?.position && pointer(sql, Number(error.position)),
		error && !unknown && mayHaveWritten && report(partial, "warn"),
	];
}
