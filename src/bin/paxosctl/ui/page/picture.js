// Draws the cluster: nodes on a ring, grouped by zone, and the links between them.

import { svg } from "./dom.js";
import { bytes, plural, visible } from "./format.js";

/**
 * @import { Cluster, Member, Transfer } from "./cluster.js"
 * @typedef {{member: Member, x: number, y: number}} Place
 */

const [WIDTH, HEIGHT] = [640, 350];

/**
 * @param {Transfer} transfer
 * @returns {number} from 0 to 100
 */
export function percentDone({ rows_done, rows_total, bytes_done, bytes_total }) {
	const fraction = bytes_total ? (bytes_done ?? 0) / bytes_total : (rows_done ?? 0) / (rows_total || 1);
	return Math.min(100, Math.floor(fraction * 100));
}

/**
 * @param {Member[]} members
 * @returns {Place[]}
 */
function arrange(members) {
	const sorted = [...members].sort((a, b) => (a.row.zone ?? "").localeCompare(b.row.zone ?? "") || a.id - b.id);
	const n = sorted.length;
	const angles = sorted.map((_, i) => (2 * Math.PI * (i + (n % 2 === 0 ? -0.5 : 0))) / n);
	const heights = angles.map((angle) => -Math.cos(angle));
	const [top, bottom] = [Math.min(...heights), Math.max(...heights)];
	return sorted.map((member, i) => ({
		member,
		x: WIDTH / 2 + Math.sin(angles[i]) * (n <= 3 ? 170 : 205),
		y: n <= 2 ? HEIGHT / 2 : 62 + ((heights[i] - top) / (bottom - top)) * (HEIGHT - 124),
	}));
}

/**
 * Draws each zone as a wide stroke through its nodes.
 * @param {Place[]} places
 */
function zones(places) {
	const names = [...new Set(places.map(({ member }) => member.row.zone))].filter(Boolean);
	return names.map((name, i) => {
		const points = places.filter(({ member }) => member.row.zone === name).map(({ x, y }) => `${x},${y}`);
		return svg("path", { class: `zone zone-${i % 4}`, d: `M${points.join(" ")} h0` });
	});
}

/**
 * @param {Cluster} cluster
 * @param {Place} a
 * @param {Place} b
 */
function link(cluster, a, b) {
	const ids = [a.member.id, b.member.id];
	const state = cluster.link(ids[0], ids[1]);
	const copies = a.member.transfer?.from === ids[1] || b.member.transfer?.from === ids[0];
	const use = copies ? "copying" : ids.includes(cluster.leaderId ?? 0) ? "replicating" : "";
	const attributes = { class: `link ${state} ${state === "up" ? use : ""}`, x1: a.x, y1: a.y, x2: b.x, y2: b.y };
	return svg("line", attributes, svg("title", {}, `Link between nodes ${ids.join(" and ")}: ${state}`));
}

/** @param {Member} member */
function caption({ lag, transfer, down, wal }) {
	if (transfer) return `${wal ? "copied" : "snapshot"} ${percentDone(transfer)}%`;
	if (wal?.lag_bytes) return `${bytes(wal.lag_bytes)} behind`;
	if (wal) return !down && ["primary", "streaming", "witness"].includes(wal.state) ? "up to date" : "";
	if (lag) return `${plural(lag, "slot")} behind`;
	return down || lag === null ? "" : "up to date";
}

/**
 * @param {Place} place
 * @param {boolean} crowded
 */
function node({ member, x, y }, crowded) {
	const { id, role, tone, primary, host, transfer, row } = member;
	const [width, height] = crowded ? [112, 54] : [136, 62];
	const [left, top] = [-width / 2, -height / 2];
	const tags = [host ? visible(host, 28) : primary && "primary", row.zone && visible(row.zone, 16)]
		.filter(Boolean)
		.join(" · ");
	return svg(
		"g",
		{ class: `node ${tone}`, transform: `translate(${x} ${y})`, "data-node": id, "data-role": role },
		svg("rect", { x: left, y: top, width, height, rx: 12 }),
		svg("circle", { cx: left + 15, cy: top + 17, r: 4.5 }),
		svg("text", { class: "name", x: left + 26, y: top + 21.5 }, `Node ${id}`),
		svg("text", { class: "role", x: left + 11, y: top + (crowded ? 36 : 39) }, role),
		svg("text", { class: "caption", x: left + 11, y: top + (crowded ? 48 : 53) }, caption(member)),
		svg("text", { class: "tags", y: y > HEIGHT / 2 ? -top + 14 : top - 6 }, tags),
		transfer &&
			svg("path", { class: "progress", d: `M${left + 11},${-top} h${((width - 22) * percentDone(transfer)) / 100}` }),
	);
}

/** @param {Cluster} cluster */
export function picture(cluster) {
	const places = arrange(cluster.members);
	const label = cluster.members.map(({ id, role }) => `Node ${id}: ${role}`).join(". ");
	return svg(
		"svg",
		{ class: "picture", viewBox: `0 0 ${WIDTH} ${HEIGHT}`, role: "img", "aria-label": label },
		svg("g", {}, zones(places)),
		svg(
			"g",
			{},
			places.map((a, i) => places.slice(i + 1).map((b) => link(cluster, a, b))),
		),
		svg(
			"g",
			{},
			places.map((place) => node(place, places.length > 6)),
		),
	);
}
