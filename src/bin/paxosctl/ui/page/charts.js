// Rates and latencies of the last minutes, computed from the nodes' cumulative counters, and their charts.

import { h, svg } from "./dom.js";
import { bytes, duration, rounded } from "./format.js";

/**
 * @import { Calls, Cluster, Writes } from "./cluster.js"
 * @typedef {{calls: number, seconds: number, buckets: number[]}} Totals
 * @typedef {{rate: number, mean: number | null, p99: number | null}} Figures
 * @typedef {{time: number, write: Figures, read: Figures, commits?: number, wal?: number}} Point
 */

const SPAN_MS = 300000;
const STEP_MS = 2000;
const [WIDTH, HEIGHT] = [300, 56];

/** @type {Point[]} */
const history = /** @type {Point[]} */ (JSON.parse(sessionStorage.getItem("paxoskv.rates") ?? "[]"));

/** For each node, its last counters, and by how much they grew per second. @type {Map<number, {clock: number, totals: Totals[], rates?: Totals[]}>} */
const counters = new Map();

/** In physical mode, the last position in the WAL, and its growth per second. @type {Writes & {node: number, rates?: {commits: number, wal: number}} | undefined} */
let written;

/** The upper bounds of the histogram's buckets. @type {number[]} */
let bounds = [];

/**
 * @param {Totals[]} parts
 * @param {number[]} [weights]
 * @returns {Totals}
 */
function sum(parts, weights) {
	/** @param {(part: Totals) => number} value */
	const add = (value) => parts.reduce((total, part, i) => total + value(part) * (weights?.[i] ?? 1), 0);
	const buckets = bounds.map((_, i) => add((part) => part.buckets[i] ?? 0));
	return { calls: add((part) => part.calls), seconds: add((part) => part.seconds), buckets };
}

/**
 * @param {Totals} totals per second
 * @returns {Figures} whose p99 is the upper bound of its bucket, or of the last one
 */
function figures({ calls, seconds, buckets }) {
	if (calls < 1e-6) return { rate: 0, mean: null, p99: null };
	return { rate: calls, mean: seconds / calls, p99: bounds.at(buckets.findIndex((n) => n >= calls * 0.99)) ?? null };
}

/**
 * @param {number} id
 * @param {number} clock
 * @param {Calls[]} rows
 */
function noteCounters(id, clock, rows) {
	const before = counters.get(id);
	if (before?.clock === clock) return;
	bounds = rows[0]?.bounds ?? bounds;
	const reads = rows.filter((row) => row.kind.startsWith("read_"));
	const writes = rows.filter((row) => !reads.includes(row) && row.kind !== "wait" && row.kind !== "members");
	const totals = [sum(writes), sum(reads)];
	const elapsed = clock - (before?.clock ?? 0);
	// A restart resets the counters, and a clock can be set back.
	const continues = before && elapsed > 0 && totals.every(({ calls }, i) => calls >= before.totals[i].calls);
	const rates = continues
		? totals.map((now, i) => sum([now, before.totals[i]], [1 / elapsed, -1 / elapsed]))
		: undefined;
	counters.set(id, { clock, totals, rates });
}

/**
 * A standby's positions advance as the primary's do, so either will do. Their clocks cannot be compared, however.
 * @param {Cluster} cluster
 */
function noteWrites({ best }) {
	const now = best?.samples.writes;
	if (!best || !now || "error" in now) return void (written = undefined);
	const before = written?.node === best.node_id ? written : undefined;
	if (before?.clock === now.clock) return;
	const elapsed = now.clock - (before?.clock ?? 0);
	// A failover can take the positions back.
	const continues = before && elapsed > 0 && now.xid >= before.xid && now.lsn >= before.lsn;
	const rates = continues
		? { commits: (now.xid - before.xid) / elapsed, wal: (now.lsn - before.lsn) / elapsed }
		: undefined;
	written = { ...now, node: best.node_id, rates };
}

/** @param {Cluster} cluster */
export function recordCalls(cluster) {
	noteWrites(cluster);
	const rates = cluster.liveServers().flatMap(({ node_id, samples: { calls } }) => {
		const done = calls?.rows?.filter((row) => row.outcome === "done");
		if (calls && done) noteCounters(node_id, calls.clock, done);
		const own = counters.get(node_id)?.rates;
		return own ? [own] : [];
	});
	const time = Date.now();
	if (rates.length === 0 || time - (history.at(-1)?.time ?? 0) < STEP_MS * 0.9) return;
	const [write, read] = [0, 1].map((i) => figures(sum(rates.map((own) => own[i]))));
	history.push({ time, write, read, ...written?.rates });
	while (history[0].time < time - SPAN_MS) history.shift();
	sessionStorage.setItem("paxoskv.rates", JSON.stringify(history));
}

/** @returns {number} the time that the charts cover, which grows by minutes while the history is short */
function span() {
	const minutes = Math.ceil((Date.now() - (history[0]?.time ?? Date.now()) + 1) / 60000);
	return Math.min(SPAN_MS, minutes * 60000);
}

/**
 * @param {(point: Point) => number | null} value
 * @param {number} top
 * @returns {[x: number, y: number][][]} the stretches of a line; it has gaps where nothing was measured
 */
function stretches(value, top) {
	/** @type {[number, number][][]} */
	const result = [];
	const start = Date.now() - span();
	history.forEach((point, i) => {
		const y = value(point);
		if (y === null || point.time < start) return;
		const previous = history[i - 1];
		if (result.length === 0 || value(previous) === null || point.time - previous.time > 3 * STEP_MS) result.push([]);
		result.at(-1)?.push([((point.time - start) / span()) * WIDTH, HEIGHT - 1 - (y / top) * (HEIGHT - 4)]);
	});
	return result;
}

/**
 * @param {string} title
 * @param {(point: Point) => number | null} value
 * @param {(value: number) => string} format
 * @param {string} note
 */
function chart(title, value, format, note = "") {
	const top = Math.max(0, ...history.map((point) => value(point) ?? 0));
	const last = history.at(-1);
	const current = last && Date.now() - last.time < 3 * STEP_MS ? value(last) : null;
	const shapes = stretches(value, top || 1).map((points) => [
		svg("path", { class: "area", d: `M${points[0][0]},${HEIGHT} L${points.join(" ")} V${HEIGHT}z` }),
		svg("path", { class: "line", d: `M${points.join(" ")} h0` }),
	]);
	return h(
		"figure",
		{ class: "chart" },
		h("figcaption", {}, title),
		h("p", {}, h("strong", {}, current === null ? "–" : format(current)), current !== null && h("span", {}, note)),
		svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" }, shapes),
		h("small", {}, h("span", {}, `last ${span() / 60000} min`), h("span", {}, top > 0 && `max ${format(top)}`)),
	);
}

/** @param {boolean} physical */
export function charts(physical) {
	/** @param {"write" | "read"} kind */
	const tail = (kind) => {
		const p99 = history.at(-1)?.[kind].p99;
		return p99 ? `p99 ${p99 === bounds.at(-1) ? "≥" : "≤"} ${p99 < 1 ? duration(p99) : `${p99} s`}` : "";
	};
	return h(
		"div",
		{ class: "charts" },
		physical
			? [
					chart("Write transactions per second", (point) => point.commits ?? null, rounded),
					chart("WAL per second", (point) => point.wal ?? null, bytes),
					chart("Key writes per second", (point) => point.write.rate, rounded, tail("write")),
					chart("Key reads per second", (point) => point.read.rate, rounded, tail("read")),
				]
			: [
					chart("Writes per second", (point) => point.write.rate, rounded),
					chart("Reads per second", (point) => point.read.rate, rounded),
					chart("Mean write latency", (point) => point.write.mean, duration, tail("write")),
					chart("Mean read latency", (point) => point.read.mean, duration, tail("read")),
				],
	);
}
