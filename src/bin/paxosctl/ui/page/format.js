// Numbers, times and untrusted text in the form in which the console shows them.

const grouped = new Intl.NumberFormat("en-US");
const threeDigits = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 3 });

/** @param {number | string} value */
export function count(value) {
	return grouped.format(typeof value === "string" ? BigInt(value) : Math.round(value));
}

/** @param {number} value */
export function rounded(value) {
	return value >= 100 ? count(value) : threeDigits.format(value);
}

/**
 * @param {number} n
 * @param {string} noun
 */
export function plural(n, noun) {
	return `${count(n)} ${noun}${n === 1 ? "" : "s"}`;
}

/** @param {number | string} value */
export function bytes(value) {
	const units = ["B", "kB", "MB", "GB", "TB"];
	const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, Number(value))) / 10));
	return `${rounded(Number(value) / 1024 ** power)} ${units[power]}`;
}

/**
 * @param {number} seconds
 * @returns {string} in up to two units, as PostgreSQL also reads an interval
 */
export function duration(seconds) {
	if (seconds < 1) return `${rounded(seconds * 1000)} ms`;
	if (seconds < 120) return `${Math.round(seconds)} s`;
	const [large, small, ratio, step] =
		seconds < 3600 ? ["min", "s", 60, 1] : seconds < 172800 ? ["h", "min", 60, 60] : ["days", "h", 24, 3600];
	const steps = Math.round(seconds / step);
	return `${Math.floor(steps / ratio)} ${large}${steps % ratio ? ` ${steps % ratio} ${small}` : ""}`;
}

/** @param {number} ms since 1970 */
export function clock(ms) {
	return new Date(ms).toLocaleTimeString("en-GB");
}

/**
 * @param {string} seconds since 1970
 * @returns {string} the local time, with the date unless that is today
 */
export function moment(seconds) {
	if (seconds === "") return "";
	const date = new Date(Number(seconds) * 1000);
	const isToday = date.toDateString() === new Date().toDateString();
	return isToday ? clock(date.getTime()) : date.toLocaleString("sv-SE");
}

/**
 * Returns text for a single line. Characters that are invisible or reorder their neighbors become symbols, and so does a space
 * at either end, so that two keys never look alike because of them.
 * @param {string} text
 * @param {number} limit
 */
export function visible(text, limit = 200) {
	/** @type {Record<string, string>} */
	const symbols = { "\n": "↵", "\r": "␍", "\t": "⇥", " ": "␣" };
	const shown = text.length > limit ? `${text.slice(0, limit).replace(/\p{Cs}$/u, "")}…` : text;
	return shown.replace(/^ | $|(?! )[\p{Cc}\p{Z}\p{Default_Ignorable_Code_Point}]/gu, (character) => {
		const code = (character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0");
		return symbols[character] ?? `⟨U+${code}⟩`;
	});
}

/**
 * @param {string} start the first key, or the empty string
 * @param {string} end the key after the last, or the empty string
 */
export function bounds(start, end) {
	const parts = [start && `from "${visible(start, 40)}"`, end && `before "${visible(end, 40)}"`];
	return parts.filter(Boolean).join(", ") || "all keys";
}

/**
 * @param {string} text
 * @returns {string} an SQL literal that does not depend on standard_conforming_strings
 */
export function literal(text) {
	const quoted = `'${text.replaceAll("'", "''").replaceAll("\\", "\\\\")}'`;
	return text.includes("\\") ? `E${quoted}` : quoted;
}
