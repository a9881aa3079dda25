// Elements and texts. Names of keys, locks and clients may be hostile: they only ever become text nodes.

/** el returns an element. Functions among the attributes become properties, such as onclick; undefined and false ones are left out. */
export function el(tag, attributes, ...children) {
	return fill(document.createElement(tag), attributes, children);
}

/** svg is el for elements of drawings. */
export function svg(tag, attributes, ...children) {
	return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

function fill(element, attributes, children) {
	for (const [name, value] of Object.entries(attributes ?? {})) {
		if (typeof value === "function") {
			element[name] = value;
		} else if (value !== undefined && value !== false) {
			element.setAttribute(name, value === true ? "" : value);
		}
	}
	element.append(...children.flat(Infinity).filter((child) => child !== undefined && child !== null && child !== false && child !== ""));
	return element;
}

const listeners = ["onclick", "oninput", "onsubmit", "onpointermove", "onpointerdown", "onpointerleave"];

/** redraw asks the page to draw itself again. */
export const redraw = () => document.dispatchEvent(new Event("redraw"));

/** show makes children the content of an element. What is the same already stays, with its focus and selection. */
export function show(element, ...children) {
	updateChildren(element, fill(document.createDocumentFragment(), {}, children));
}

function update(old, next) {
	if (old.nodeName !== next.nodeName || old.id !== next.id) {
		old.replaceWith(next);
		return;
	}
	if (old.nodeType === Node.TEXT_NODE) {
		if (old.data !== next.data) {
			old.data = next.data;
		}
		return;
	}
	for (const { name } of [...old.attributes]) {
		if (!next.hasAttribute(name) && name !== "open") { // the user opens and closes details
			old.removeAttribute(name);
		}
	}
	for (const { name, value } of next.attributes) {
		if (old.getAttribute(name) !== value) {
			old.setAttribute(name, value);
		}
	}
	for (const name of listeners) {
		if (old[name] !== next[name]) {
			old[name] = next[name];
		}
	}
	updateChildren(old, next);
}

function updateChildren(old, next) {
	const present = [...old.childNodes];
	const wanted = [...next.childNodes];
	wanted.forEach((child, i) => (i < present.length ? update(present[i], child) : old.append(child)));
	present.slice(wanted.length).forEach((child) => child.remove());
}

/** name returns a name from the cluster. Its direction of writing does not affect the text around it. */
export function name(text) {
	return el("bdi", { class: "name" }, text);
}

/** link returns a link to the detail of a section, such as one lock. */
export function link(section, text) {
	return el("a", { href: `#${section}/${encodeURIComponent(text)}` }, name(text));
}

/** nodeLink returns a link to the page of a node, or a dash without a node. */
export const nodeLink = (node) => (node ? link("nodes", node) : "–");

const symbols = { ok: "✓", notice: "i", warning: "!", problem: "✕", outage: "✕", old: "?", unknown: "?" };

/** mark returns a state as a symbol and a text: neither needs colours. */
export function mark(level, ...text) {
	return el("span", { class: `mark ${level}` }, el("span", { class: "symbol", "aria-hidden": "true" }, symbols[level]), " ", el("span", {}, text));
}

/** command matches a text in backquotes. Names and errors can contain single backquotes, which enclose nothing. */
const command = /(?<=^|[\s(])`([^\s`](?:[^`]*[^\s`(])?)`(?![\p{L}\p{N}])/u;

/** prose returns a sentence of the API, whose commands are in backquotes. */
export function prose(text) {
	return text.split(command).map((part, i) => (i % 2 ? el("code", {}, part) : part));
}

/** list returns "a", "a and b" or "a, b and c", with the element that render returns for each name. */
export function list(names, render = name) {
	return names.flatMap((each, i) => [i === 0 ? "" : i === names.length - 1 ? " and " : ", ", render(each)]);
}

/** count returns a number with its noun. */
export function count(n, noun, plural = `${noun}s`) {
	return `${n.toLocaleString("en")} ${n === 1 ? noun : plural}`;
}

const pad = (n) => String(n).padStart(2, "0");

/** clock returns the local time of a date, with the day unless that is today. */
export function clock(date) {
	const at = new Date(date);
	const day = `${at.getFullYear()}-${pad(at.getMonth() + 1)}-${pad(at.getDate())} `;
	return `${at.toDateString() === new Date().toDateString() ? "" : day}${pad(at.getHours())}:${pad(at.getMinutes())}:${pad(at.getSeconds())}`;
}

/** time returns clock as an element. */
export function time(date) {
	return date ? el("time", { datetime: date }, clock(date)) : "–";
}

/** span returns a duration in at most two units. */
export function span(ms) {
	if (ms < 1000) {
		return `${ms < 10 ? Math.round(ms * 100) / 100 : Math.round(ms)} ms`;
	}
	const s = Math.round(ms / 1000);
	if (s < 60) {
		return `${s} s`;
	}
	if (s < 3600) {
		return `${Math.floor(s / 60)} min`;
	}
	if (s < 86400) {
		return units(Math.floor(s / 3600), "h", Math.floor(s / 60) % 60, "min");
	}
	return units(Math.floor(s / 86400), "d", Math.floor(s / 3600) % 24, "h");
}

const units = (large, unit, small, part) => `${large} ${unit}${small ? ` ${small} ${part}` : ""}`;

/** size returns a number of bytes in its largest unit. */
export function size(bytes) {
	const names = ["B", "KiB", "MiB", "GiB", "TiB"];
	const power = Math.max(names.findLastIndex((_, i) => bytes >= 1024 ** i), 0);
	const n = bytes / 1024 ** power;
	return `${n < 10 ? Math.round(n * 10) / 10 : Math.round(n)} ${names[power]}`;
}
