// Latencies, collected while the page is visible.
import { chart } from "./chart.js";
import { el } from "./dom.js";
import { empty } from "./table.js";

const kept = 360; // samples of each series: half an hour
const maxCharts = 9; // of nodes without a vote
const series = new Map();

/** The longest times between two samples that a line joins: of those that the page polls, and of those from examinations. */
const gaps = { polled: 15_000, examined: 150_000 };

/** record adds a latency to a series, which belongs to a topic. */
export function record(topic, label, ms, gap = gaps.polled) {
	if (!ms) {
		return;
	}
	const key = JSON.stringify([topic, label]);
	const one = series.get(key) ?? { topic, label, gap, samples: [] };
	series.set(key, one);
	one.samples.push({ at: Date.now(), ms });
	one.samples.splice(0, one.samples.length - kept);
}

/** observe records what the latest replies of the agent say. */
export function observe({ status, nodes }) {
	const drawn = nodes.filter((node) => !node.observer).filter((node, i) => node.voter || i < maxCharts);
	drawn.filter((node) => !node.self && node.status === "alive").forEach((node) => record("trips", node.name, node.rtt_ms));
	record("disks", status.name, status.consensus.sync_p99_ms);
}

/** observeCheckups records the disks of the other nodes, after an examination. */
export function observeCheckups({ status, diagnosis }) {
	const others = diagnosis.checkups.slice(0, maxCharts).filter((each) => each.status.name !== status.name);
	others.forEach((each) => record("disks", each.status.name, each.sync_p99_ns / 1e6, gaps.examined));
}

const topics = [
	["reads", "Confirmed read", "How long a read takes that a majority of the voters confirms, from this page to the cluster and back. Writes also wait for the disks of a majority."],
	["trips", "Round trip", "How long a packet takes from the agent’s node to each other node, and back."],
	["disks", "Disk", "99 of 100 recent writes to the log of each node took less. The agent’s own node is measured every five seconds, the others when they are examined."],
];

export const latency = {
	title: "Latency",
	load: async () => undefined,
	view: () => topics.map(([topic, title, about]) => {
		const all = [...series.values()].filter((one) => one.topic === topic);
		const samples = all.flatMap((one) => one.samples);
		const axes = { begin: Math.min(...samples.map(({ at }) => at)), most: Math.max(...samples.map(({ ms }) => ms)) }; // the same, for comparison
		return el("section", { class: "part", "aria-label": title }, el("h3", {}, title), el("p", { class: "about" }, about),
			all.length ? el("div", { class: "charts" }, all.map((one) => chart(one, axes))) : empty("No data yet."));
	}),
};
