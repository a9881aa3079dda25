// The timeline, keys, functions and scheduled calls.
import { call } from "./api.js";
import { clock, count, el, link, list, mark, name, nodeLink, prose, span, time } from "./dom.js";
import { none } from "./locks.js";
import { amount, empty, more, nextPage, numeric, ranked, table, wide, wideNumeric } from "./table.js";

const instant = (date) => ranked(Date.parse(date) || 0, time(date));

/** eventTable shows the newest events first. */
export function eventTable(caption, events, limit) {
	return table(caption, ["Time", ["About", wide], "Event"], events.toReversed().map((event) => [
		instant(event.time), el("span", { class: "badge" }, event.kind),
		[event.nodes?.length > 0 && [list(event.nodes), ": "], event.text, event.cause && el("small", {}, "because ", prose(event.cause.replace(/^(kith|link): /, "")))],
	]), limit);
}

export const timeline = {
	title: "Timeline",
	load: async () => undefined, // the page has the events already
	view(_, context) {
		const { events } = context.state;
		if (!events.length) {
			return empty("Nothing has happened since the nodes started.");
		}
		return [eventTable("Events", events, context.shown), more(events.length > context.shown, context)];
	},
};

export const keys = {
	title: "Keys",
	count: ({ status }) => status.consensus.keys,
	replicated: true,
	prefix: true,
	async load({ arg, prefix, shown, signal }) {
		if (arg === undefined) {
			return call(`data?stale=true&prefix=${encodeURIComponent(prefix)}&limit=${shown}`, { signal });
		}
		// The first key with this prefix is the key itself, if it exists. In a path, a browser would change some names.
		const { entries: [entry] } = await call(`data?stale=true&values=true&limit=1&prefix=${encodeURIComponent(arg)}`, { signal });
		return entry?.key === arg ? entry : undefined;
	},
	view(data, context) {
		if (context.arg !== undefined) {
			return value(data);
		}
		if (!data.length) {
			return none(context, "There are no keys.");
		}
		return [el("ul", { class: "keys" }, data.map((key) => el("li", {}, link("keys", key)))), more(data.length === context.shown, context)];
	},
};

const longest = 20_000;

function value(entry) {
	if (!entry) {
		return el("p", {}, "There is no such key.");
	}
	const text = typeof entry.value === "string" ? entry.value : undefined;
	return [
		el("p", { class: "facts" }, el("span", {}, "Revision ", entry.revision), el("span", {}, "created at revision ", entry.created),
			entry.ttl_ms && el("span", {}, "expires in ", span(entry.ttl_ms)), entry.ephemeral && el("span", {}, "deleted when its session ends")),
		text === undefined
			? el("p", {}, `The value is not text: ${count(atob(entry.value.base64).length, "byte")}.`)
			: el("pre", { tabindex: 0, "aria-label": "Value" }, text.slice(0, longest) || "(empty)"),
		text?.length > longest && el("p", {}, `${count(text.length - longest, "further character")}`),
	];
}

const silent = (nodes) => nodes.length > 0 && el("p", {}, mark("warning", "No answer from ", list(nodes)));

export const functions = {
	title: "Functions",
	load: ({ signal }) => call("functions", { signal }),
	view(data, context) {
		const rows = data.functions.flatMap((each) => each.nodes.map((node) => [
			name(each.name), nodeLink(node.node), amount(node.calls), ranked(node.errors, node.errors ? mark("warning", node.errors.toLocaleString("en")) : "–"),
			amount(node.running), amount(node.waiting), ...[node.p50_ms, node.p99_ms, node.max_ms].map((ms) => ranked(ms, node.calls ? span(ms) : "–")),
		]));
		return [
			silent(data.silent),
			rows.length
				? table("Functions and their calls", ["Function", "Node", ["Calls", numeric], ["Failed", numeric], ["Running", wideNumeric], ["Waiting", wideNumeric],
					["Median", numeric], ["99 %", wideNumeric], ["Longest", wideNumeric]], rows, context.shown)
				: empty("No node offers a function."),
			more(rows.length > context.shown, context),
		];
	},
};

export const scheduled = {
	title: "Scheduled",
	total: ({ jobs, next }) => (next ? `${jobs.length}+` : jobs.length),
	replicated: true,
	async load({ shown, signal }) {
		const { entries, next } = await call(`data?stale=true&values=true&limit=${shown}&prefix=cron/`, { signal });
		return { jobs: entries.flatMap(job), next };
	},
	view({ jobs, next }, context) {
		if (!jobs.length) {
			return empty("No calls are scheduled. ", el("code", {}, "kith cron --help"), " explains how.");
		}
		return [table("Scheduled calls", ["Job", ["Schedule", wide], "Next", "Last", ["Node", wide], ["Took", wideNumeric], "Result"], jobs.map(({ name: title, schedule, next: at, last }) => [
			name(title), el("code", {}, schedule), instant(at), instant(last?.fire_time), nodeLink(last?.node),
			took(last), result(last),
		])), nextPage(next, context)];
	},
};

/** job returns the status of a job, or nothing if another program has written the key. */
function job({ value: text }) {
	try {
		const status = JSON.parse(text);
		return typeof status.name === "string" ? [status] : [];
	} catch {
		return [];
	}
}

function took(last) {
	const ms = last?.ended && new Date(last.ended) - new Date(last.started);
	return ranked(ms, last?.ended ? span(ms) : "–");
}

function result(last) {
	if (!last) {
		return "–";
	}
	if (last.error) {
		return mark("problem", "failed: ", last.error);
	}
	return last.ended ? mark("ok", last.result || "done") : `running since ${clock(last.started)}`;
}
