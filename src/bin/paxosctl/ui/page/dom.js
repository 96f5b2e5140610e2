// Builds and updates the page's elements. Strings only ever become text nodes; nothing here parses markup.

/**
 * @import { Report } from "./api.js"
 * @typedef {Node | string | false | null | undefined | Children} Child
 * @typedef {Child[]} Children
 * @typedef {Record<string, string | number | boolean | undefined | (() => unknown)>} Attributes
 */

/**
 * @param {Children} children
 * @returns {Node[]}
 */
function toNodes(children) {
	return children.flatMap((child) => {
		if (Array.isArray(child)) return toNodes(child);
		if (!child) return [];
		return typeof child === "string" ? document.createTextNode(child) : child;
	});
}

/**
 * @template {HTMLElement | SVGElement} E
 * @param {E} element
 * @param {Attributes} attributes of which "onclick" can be a function
 * @param {Children} children
 */
function fill(element, attributes, children) {
	for (const [name, value] of Object.entries(attributes)) {
		if (typeof value === "function") element.onclick = () => void value();
		else if (value !== undefined && value !== false) element.setAttribute(name, value === true ? "" : String(value));
	}
	element.append(...toNodes(children));
	return element;
}

/**
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Attributes} attributes
 * @param {Children} children
 */
export function h(tag, attributes = {}, ...children) {
	return fill(document.createElement(tag), attributes, children);
}

/**
 * @param {keyof SVGElementTagNameMap} tag
 * @param {Attributes} attributes
 * @param {Children} children
 */
export function svg(tag, attributes = {}, ...children) {
	return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

/**
 * @param {Node} old
 * @param {Node} next
 */
function morph(old, next) {
	if (old.nodeName !== next.nodeName) old.parentNode?.replaceChild(next, old);
	else if (old instanceof Element && next instanceof Element) {
		for (const name of old.getAttributeNames()) if (!next.hasAttribute(name)) old.removeAttribute(name);
		for (const { name, value } of next.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
		if (old instanceof HTMLElement && next instanceof HTMLElement) old.onclick = next.onclick;
		patch(old, [...next.childNodes]);
	} else if (old.nodeValue !== next.nodeValue) old.nodeValue = next.nodeValue;
}

/**
 * Gives an element new contents, reusing its nodes so that the focus, a selection and scrolling survive a refresh.
 * @param {Element} parent
 * @param {Children} children
 */
export function patch(parent, ...children) {
	const old = [...parent.childNodes];
	const next = toNodes(children);
	next.forEach((node, i) => (i < old.length ? morph(old[i], node) : parent.append(node)));
	for (const node of old.slice(next.length)) node.remove();
}

/**
 * @param {string} text
 * @param {() => unknown} onclick
 * @param {Attributes} attributes
 */
export function button(text, onclick, attributes = {}) {
	return h("button", { type: "button", onclick, ...attributes }, text);
}

/**
 * @param {string} label
 * @param {HTMLElement} control
 * @param {string} className
 */
export function field(label, control, className = "") {
	control.setAttribute("aria-label", label);
	return h("label", { class: `field ${className}` }, h("span", {}, label), control);
}

/**
 * @param {string} text
 * @param {"" | "good" | "warn" | "bad" | "accent"} tone
 */
export function badge(text, tone = "") {
	return h("span", { class: `badge ${tone}` }, text);
}

/**
 * @param {string} title
 * @param {Child} tools
 * @param {Children} children
 */
export function card(title, tools, ...children) {
	const head = h("div", { class: "card-head" }, h("h2", {}, title), h("div", { class: "tools" }, tools));
	return h("section", { class: "card", "aria-label": title }, head, children);
}

/**
 * @param {[title: string, className?: string][]} columns
 * @param {{cells: Children, className?: string}[]} rows
 */
export function table(columns, rows) {
	const head = columns.map(([title, className]) => h("th", { class: className, scope: "col" }, title));
	const body = rows.map(({ cells, className }) =>
		h(
			"tr",
			{ class: className },
			cells.map((cell, i) => h("td", { class: columns[i][1] }, cell)),
		),
	);
	return h(
		"div",
		{ class: "scroll", tabindex: 0 },
		h("table", {}, h("thead", {}, h("tr", {}, head)), h("tbody", {}, body)),
	);
}

/**
 * @param {string} title
 * @param {string} text
 * @param {string} [example] a command that would fill the view
 */
export function empty(title, text, example) {
	return h("div", { class: "empty" }, h("h3", {}, title), h("p", {}, text), example && h("pre", {}, example));
}

/**
 * Shows an error or notice with the fields that psql shows.
 * @param {Report} fields
 * @param {"bad" | "warn" | "good" | ""} tone
 */
export function report(fields, tone = "bad") {
	const { severity, message, sqlstate, detail, hint, context } = fields;
	const more = Object.entries({ DETAIL: detail, HINT: hint, CONTEXT: tone === "bad" && context }).filter(
		([, text]) => text,
	);
	return h(
		"div",
		{ class: `report ${tone}` },
		h("p", {}, severity && h("b", {}, `${severity}: `), message.trim(), tone === "bad" && sqlstate && badge(sqlstate)),
		more.map(([name, text]) => h("p", {}, h("b", {}, `${name}: `), text)),
	);
}

/**
 * Shows an error after which a change may have taken effect. It is no failure, so its text is only the detail.
 * @param {string} message
 * @param {Report} error
 */
export function unknownOutcome(message, error) {
	const detail = [error.message.trim(), error.detail].filter(Boolean).join("\n");
	return report({ message: `The outcome is unknown: ${message}`, detail, hint: error.hint }, "warn");
}

/**
 * Opens a modal dialog, which leaves the page when it is closed.
 * @param {string} title
 * @param {Children} children
 */
export function openDialog(title, ...children) {
	const dialog = h("dialog", { "aria-label": title }, h("h2", {}, title), children);
	dialog.addEventListener("close", () => dialog.remove());
	reopen(dialog);
	return dialog;
}

/** @param {HTMLDialogElement} dialog */
export function reopen(dialog) {
	document.body.append(dialog);
	dialog.showModal();
}

/** @param {string} selector of an element in index.html */
export function part(selector) {
	const element = document.querySelector(selector);
	if (!(element instanceof HTMLElement)) throw new Error(`index.html lacks ${selector}`);
	return element;
}

/** @param {string} text a confirmation that disappears by itself */
export function toast(text) {
	const message = h("p", {}, text);
	part("#toast").replaceChildren(message);
	setTimeout(() => message.remove(), 4000);
}

/**
 * @param {string} name
 * @param {string} text
 */
export function download(name, text) {
	const url = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
	h("a", { href: url, download: name }).click();
	setTimeout(() => URL.revokeObjectURL(url), 60000);
}
