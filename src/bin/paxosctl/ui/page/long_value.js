// Shows a value that does not fit in a table's cell, and how it differs from another.

import { button, download, h, openDialog } from "./dom.js";

/** A browser takes seconds to lay out megabytes. */
export const SHOWN_LENGTH = 100000;

/**
 * @param {string} value
 * @param {string} other
 * @returns {[start: number, end: number]} the part of the value between the beginning and the end that both have in common
 */
function difference(value, other) {
	let [start, end] = [0, value.length];
	while (start < end && value[start] === other[start]) start++;
	for (let i = other.length; end > start && i > start && value[end - 1] === other[i - 1]; i--) end--;
	const splitsCharacter = (/** @type {number} */ at) => Number((value.codePointAt(at - 1) ?? 0) > 0xffff);
	return [start - splitsCharacter(start), end + splitsCharacter(end)];
}

/**
 * @param {string} value
 * @param {string} other if this is different, the difference is marked, and is within the part that is shown
 */
export function longValue(value, other = value) {
	const [start, end] = value === other ? [0, 0] : difference(value, other);
	const from = value.length > SHOWN_LENGTH ? Math.max(0, start - 1000) : 0;
	const to = from + SHOWN_LENGTH;
	const changed = value !== other && h("mark", {}, value.slice(start, Math.min(end, to)));
	const save = button("Download all of it", () => download("value.txt", value), { class: "link" });
	return h(
		"div",
		{ class: "stack" },
		h(
			"pre",
			{ tabindex: 0 },
			from > 0 && "…",
			value.slice(from, start),
			changed,
			value.slice(end, to),
			to < value.length && "…",
		),
		value.length > SHOWN_LENGTH && h("p", { class: "muted" }, "Only a part of this value is shown. ", save),
	);
}

/**
 * @param {string} title
 * @param {string} value
 */
export function openValue(title, value) {
	const footer = h(
		"footer",
		{},
		button("Download", () => download("value.txt", value)),
		button("Close", () => dialog.close()),
	);
	const dialog = openDialog(title, h("div", { class: "stack" }, longValue(value), footer));
}
