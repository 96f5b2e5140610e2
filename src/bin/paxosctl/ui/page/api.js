// The calls that paxosctl offers the page. ui/statement.c describes their requests and answers.

/**
 * @typedef {{severity?: string, sqlstate?: string, message: string, detail?: string, hint?: string,
 *   position?: string, context?: string}} Report
 * @typedef {{tag: string, columns: {name: string, type: number}[], rows: (string | null)[][], count: number}} Result
 * @typedef {{results: Result[], notices: Report[], error?: Report, sent?: boolean, lost: boolean, ms: number}} Answer
 * @typedef {{server: number, kind: "view" | "write" | "user", sql: string, params?: (string | null)[],
 *   id?: number, consistency?: string}} Statement
 * @typedef {Record<string, string>} Row NULL is the empty string.
 */

/** The server refused a request before it acted on it. */
export class Refusal extends Error {}

/**
 * @param {string} name
 * @param {object} request
 * @returns {Promise<unknown>}
 */
export async function call(name, request) {
	// A long poll is answered within a second, so silence means that paxosctl or a tunnel hangs.
	const signal = name === "state" ? AbortSignal.timeout(4000) : null;
	const response = await fetch(`api/${name}`, { method: "POST", body: JSON.stringify(request), signal });
	if (!response.ok) throw new Refusal((await response.text()).trim());
	return response.json();
}

/**
 * Runs a statement. Every failure is reported in the answer.
 * @param {Statement} statement
 * @returns {Promise<Answer>}
 */
export async function run(statement) {
	try {
		return /** @type {Answer} */ (await call("run", statement));
	} catch (error) {
		const refused = error instanceof Refusal;
		const message = refused ? error.message : "lost the connection to paxosctl";
		return { results: [], notices: [], error: { message }, lost: !refused, ms: 0 };
	}
}

/** @param {number} ms to wait before a call is retried */
export function sleep(ms) {
	return new Promise((resolve) => setTimeout(resolve, ms));
}

/** @returns {number} an ID by which a statement can be canceled, and that no other page uses */
export function newStatementId() {
	return 1 + Math.floor(Math.random() * 2 ** 48);
}

/** @param {number} id */
export function cancel(id) {
	// If paxosctl is gone, the statement's own request fails too and reports that.
	call("cancel", { id }).catch(() => undefined);
}

/** @returns {string} a request ID that makes a write safe to repeat */
export function newRequestId() {
	const words = crypto.getRandomValues(new Uint32Array(3));
	return `console-${Array.from(words, (word) => word.toString(16).padStart(8, "0")).join("")}`;
}

/**
 * @param {Answer} answer
 * @returns {boolean} whether the statement may have taken effect although it was not confirmed
 */
export function isUnknown(answer) {
	return answer.lost || answer.error?.sqlstate === "40003";
}

/**
 * @param {Answer} answer
 * @returns {Row[]} the rows of the last result, by column name
 */
export function rowsOf(answer) {
	const result = answer.results.at(-1);
	if (!result) return [];
	return result.rows.map((row) => Object.fromEntries(result.columns.map(({ name }, i) => [name, row[i] ?? ""])));
}
