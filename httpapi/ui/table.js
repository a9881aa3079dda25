// Tables that sort by a click on a heading.
import { el, redraw } from "./dom.js";

export const numeric = { class: "number" };
export const wide = { class: "wide" }; // hidden on phones
export const wideNumeric = { class: "wide number" };

/** Ranked is a cell that sorts by a number instead of its text. */
class Ranked {
	constructor(rank, content) {
		Object.assign(this, { rank, content });
	}
}

/** ranked returns a cell that sorts by rank. */
export const ranked = (rank, content) => new Ranked(rank ?? 0, content);

/** amount returns a cell with a number, or with a dash for 0. */
export const amount = (n) => ranked(n, n ? n.toLocaleString("en") : "–");

const orders = new Map(); // by caption: {column, descending}
const collator = new Intl.Collator("en", { numeric: true });

const textOf = (cell) => [cell].flat(Infinity).map((part) => (part instanceof Node ? part.textContent : part || "")).join(" ");
const keyOf = (cell) => (cell instanceof Ranked ? cell.rank : typeof cell === "number" ? cell : textOf(cell));
const compare = (a, b) => (typeof a === "number" && typeof b === "number" ? a - b : collator.compare(a, b));

function sorted(rows, order) {
	if (!order) {
		return rows;
	}
	const keys = new Map(rows.map((row) => [row, keyOf(row[order.column])]));
	return rows.toSorted((a, b) => (order.descending ? -1 : 1) * compare(keys.get(a), keys.get(b)));
}

function heading(caption, column, [title, { fixed, ...attributes } = {}]) {
	const order = orders.get(caption);
	const active = order?.column === column;
	const onclick = () => {
		orders.set(caption, { column, descending: active && !order.descending });
		redraw();
	};
	return el("th", { scope: "col", ...attributes, "aria-sort": active && (order.descending ? "descending" : "ascending") },
		fixed ? title : el("button", { type: "button", class: "sort", onclick }, title));
}

/**
 * table returns a table. A column is a title, or a title with attributes for its cells; the attribute "fixed" keeps it from sorting.
 * A row is a list of cells, of which the first is its heading, and may have the property className. The table shows the first
 * limit rows in the order that the user has chosen for this caption.
 */
export function table(caption, columns, rows, limit = Infinity) {
	const heads = columns.map((column) => [column].flat());
	const cell = (content, i) => el(i ? "td" : "th", { scope: !i && "row", class: heads[i][1]?.class }, content instanceof Ranked ? content.content : content);
	return el("div", { class: "scroll" }, el("table", {},
		el("caption", { class: "hidden" }, caption),
		el("thead", {}, el("tr", {}, heads.map((head, i) => heading(caption, i, head)))),
		el("tbody", {}, sorted(rows, orders.get(caption)).slice(0, limit).map((row) => el("tr", { class: row.className }, row.map(cell))))));
}

/** more returns a button that shows further rows of a section, if there are any. */
export function more(hidden, context) {
	return hidden && el("p", { class: "more" }, el("button", { type: "button", onclick: () => context.more() }, "Show more"));
}

/** nextPage is like more, for rows that the page has not loaded, and so cannot sort. */
export function nextPage(exists, context) {
	return exists && [more(true, context), el("small", {}, "Sorting applies only to the rows that are shown.")];
}

/** empty returns what a list without rows says. */
export const empty = (...text) => el("p", { class: "empty" }, text);
