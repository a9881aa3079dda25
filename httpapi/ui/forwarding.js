// The outcomes of the HTTP requests that package forward has taken on the agent's node.
import { metrics } from "./api.js";
import { el, mark, name } from "./dom.js";
import { amount, empty, more, numeric, ranked, table, wideNumeric } from "./table.js";

const sample = /^kith_forward_requests_total\{(.*)\} (\S+)$/gm;
const label = /(\w+)="((?:\\.|[^"\\])*)"/g;
const unescape = (text) => text.replace(/\\(.)/g, (_, char) => (char === "n" ? "\n" : char));

/** countsOf returns the requests in a text of metrics, as pairs of a name and the count of each outcome. */
function countsOf(text) {
	const byName = new Map();
	for (const [, labels, value] of text.matchAll(sample)) {
		const { name: duty, outcome } = Object.fromEntries([...labels.matchAll(label)].map(([, key, each]) => [key, unescape(each)]));
		byName.set(duty, { ...byName.get(duty), [outcome]: Number(value) });
	}
	return [...byName];
}

const failures = (n) => ranked(n, n ? mark("warning", n.toLocaleString("en")) : "–");

export const forwarding = {
	title: "Forwarding",
	load: async ({ signal }) => countsOf(await metrics(signal)),
	view(data, context) {
		if (!data.length) {
			return empty("This node forwards no HTTP requests.");
		}
		return [
			el("p", { class: "about" }, "HTTP requests for a leader or owner that have arrived at the agent’s node since it started. ",
				"Not done: no handler has seen the request. Unknown: it may have run. Cut: its reply broke off. A change of the leader or owner can cause a few of each."),
			table("Requests by outcome", ["Group or set", ["Answered", numeric], ["Not done", numeric], ["Unknown", numeric], ["Cut", numeric], ["Client left", wideNumeric]],
				data.map(([duty, counts]) => [
					name(duty), amount(counts.answered), failures(counts["not-done"]), failures(counts.unknown), failures(counts.cut), amount(counts["hung-up"]),
				]), context.shown),
			more(data.length > context.shown, context),
		];
	},
};
