// Latencies, collected while the page is visible.
import { el, name, span, svg } from "./dom.js";

const kept = 360; // samples of each series: half an hour
const maxCharts = 9; // of nodes without a vote
const series = new Map();

/** record adds a latency to a series, which belongs to a chart. */
export function record(chart, label, ms) {
	if (!ms) {
		return;
	}
	const key = JSON.stringify([chart, label]);
	const one = series.get(key) ?? { chart, label, samples: [] };
	series.set(key, one);
	one.samples.push({ at: Date.now(), ms });
	one.samples.splice(0, one.samples.length - kept);
}

/** observe records what the latest replies of the agent say. */
export function observe({ status, nodes, diagnosis }) {
	const drawn = nodes.filter((node) => !node.observer).filter((node, i) => node.voter || i < maxCharts);
	drawn.filter((node) => !node.self && node.status === "alive").forEach((node) => record("trips", node.name, node.rtt_ms));
	record("disks", status.name, status.consensus.sync_p99_ms);
	(diagnosis?.checkups ?? []).slice(0, maxCharts).filter((each) => each.status.name !== status.name).forEach((each) => record("disks", each.status.name, each.sync_p99_ns / 1e6));
}

const charts = [
	["reads", "Confirmed read", "How long a read takes that a majority of the voters confirms, from this page to the cluster and back. Writes also wait for the disks of a majority."],
	["trips", "Round trip", "How long a packet takes from the agent’s node to each other node, and back."],
	["disks", "Disk", "99 of 100 recent writes to the log of each node took less. The agent’s own node is measured every five seconds, the others when they are examined."],
];

export const latency = {
	title: "Latency",
	load: async () => undefined,
	view: () => charts.map(([chart, title, about]) => {
		const all = [...series.values()].filter((one) => one.chart === chart);
		const most = Math.max(...all.flatMap((one) => one.samples.map((sample) => sample.ms)));
		return el("section", { "aria-label": title }, el("h3", {}, title), el("p", { class: "about" }, about),
			all.length ? el("div", { class: "charts" }, all.map((one) => plot(one, most))) : el("p", { class: "empty" }, "No data yet."));
	}),
};

const width = 300;
const height = 60;

/** plot draws one series. All of a chart have the same scale, so that they can be compared. */
function plot({ label, samples }, most) {
	const last = samples.at(-1);
	const highest = Math.max(...samples.map((sample) => sample.ms));
	const begin = samples[0].at;
	const x = (at) => (last.at === begin ? width : (width * (at - begin)) / (last.at - begin));
	const points = samples.map(({ at, ms }) => `${x(at).toFixed(1)},${(height - 2 - ((height - 4) * ms) / most).toFixed(1)}`);
	return el("figure", {},
		el("figcaption", {}, label && name(label), el("strong", {}, span(last.ms))),
		svg("svg", { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none", "aria-hidden": "true" },
			svg("polyline", { points: points.length > 1 ? points.join(" ") : `0,${points[0].split(",")[1]} ${points[0]}` })),
		el("small", {}, `highest: ${span(highest)}, in the last ${span(Math.max(last.at - begin, 1000))}`));
}
