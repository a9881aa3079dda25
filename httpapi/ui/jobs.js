// The queues of package jobs, and the jobs that run, wait or were set aside.
import { call, segment } from "./api.js";
import { confirm } from "./dialog.js";
import { count, el, link, mark, name, nodeLink, size, span, time } from "./dom.js";
import { amount, empty, nextPage, numeric, ranked, table, wide, wideNumeric } from "./table.js";

const maxPage = 1000;

/** states are in the order of the page. field is the count in a queue. */
const states = [
	{ state: "set-aside", field: "set_aside", title: "Set aside" },
	{ state: "running", field: "running", title: "Running" },
	{ state: "waiting", field: "waiting", title: "Waiting" },
	{ state: "delayed", field: "delayed", title: "Delayed" },
];

const queues = async (signal) => (await call("jobs?stale=true", { signal })).queues;
const page = (queue, state, limit, signal) => call(`jobs/${segment(queue)}?stale=true&state=${state}&limit=${Math.min(limit, maxPage)}`, { signal });

/** runningOn returns the jobs that a node runs, each with the name of its queue. */
export async function runningOn(node, signal) {
	const busy = (await queues(signal)).filter((queue) => queue.running > 0);
	const pages = await Promise.all(busy.map((queue) => page(queue.name, "running", maxPage, signal)));
	return pages.flatMap(({ jobs: running }, i) => running.filter((job) => job.worker === node).map((job) => ({ ...job, queue: busy[i].name })));
}

export const jobs = {
	title: "Jobs",
	replicated: true,
	scans: true,
	total: ({ all }) => all.reduce((sum, queue) => sum + queue.waiting + queue.delayed + queue.running + queue.set_aside, 0),
	async load({ arg, shown, signal }) {
		const all = await queues(signal);
		const queue = all.find((each) => each.name === arg);
		const lists = await Promise.all(states.filter(({ field }) => queue?.[field] > 0).map(async (kind) => ({ ...kind, ...await page(arg, kind.state, shown, signal) })));
		return { all, queue, lists };
	},
	view({ all, queue, lists }, context) {
		if (context.arg === undefined) {
			return all.length ? queueTable(all) : empty("No queue has jobs or workers.");
		}
		if (!queue) {
			return empty("The queue ", name(context.arg), " has no jobs and no workers.");
		}
		return [
			el("p", { class: "facts" }, el("span", {}, `${count(queue.workers, "worker")} with ${count(queue.slots, "slot")}`),
				el("span", {}, `${size(queue.bytes)} of ${size(queue.max_bytes)}`),
				queue.oldest_ns > 0 && el("span", {}, `The oldest job has waited for ${span(queue.oldest_ns / 1e6)}`)),
			lists.length ? lists.map((list) => jobList(queue, list, context)) : empty("It has no jobs."),
		];
	},
};

function queueTable(all) {
	const columns = ["Queue", ["Waiting", numeric], ["Delayed", wideNumeric], ["Running", numeric], ["Set aside", numeric], ["Oldest", wideNumeric], ["Workers", wideNumeric], ["Size", wideNumeric]];
	return table("Queues", columns, all.map((queue) => [
		link("jobs", queue.name), amount(queue.waiting), amount(queue.delayed), amount(queue.running),
		ranked(queue.set_aside, queue.set_aside ? mark("warning", queue.set_aside.toLocaleString("en")) : "–"),
		ranked(queue.oldest_ns, queue.oldest_ns ? span(queue.oldest_ns / 1e6) : "–"),
		ranked(queue.workers, queue.workers || mark("warning", "none")),
		ranked(queue.bytes, size(queue.bytes)),
	]));
}

function jobList(queue, { state, field, title, jobs: rows, next }, context) {
	const canRetry = state === "set-aside" && !context.readOnly;
	const running = state === "running";
	const columns = ["Job", running ? "Worker" : ["Due", wide], ["Failures", wideNumeric], "Last error", ...canRetry ? [["", { fixed: true, class: "number" }]] : []];
	return el("section", { class: "part", "aria-label": title },
		el("header", {}, el("h3", {}, title, " ", el("span", { class: "badge" }, queue[field].toLocaleString("en"))),
			canRetry && queue[field] > 1 && el("button", { type: "button", onclick: () => retryAll(queue, context) }, "Retry all …")),
		table(`${title} jobs`, columns, rows.map((job) => [
			[name(job.id), job.args !== undefined && el("small", { class: "arguments" }, JSON.stringify(job.args))],
			running ? (job.worker === "outside" ? job.worker : nodeLink(job.worker)) : ranked(Date.parse(job.due) || 0, time(job.due)),
			amount((job.failures ?? 0) + (job.crashes ?? 0)),
			job.error ? el("span", { class: "error" }, job.error) : "–",
			...canRetry ? [el("button", { type: "button", onclick: () => retry(queue, job, context) }, "Retry …")] : [],
		])),
		rows.length < maxPage ? nextPage(next, context) : next && el("small", {}, el("code", {}, "kith jobs"), " lists the others."));
}

function retry(queue, job, context) {
	confirm({
		title: "Retry the job?",
		text: el("p", {}, name(job.id), " returns to the queue ", name(queue.name), ", and runs again when a worker has a free slot."),
		label: "Retry",
		act: () => call(`retry-jobs/${segment(queue.name)}?id=${encodeURIComponent(job.id)}`, { method: "POST" }),
		done: context.refresh,
	});
}

function retryAll(queue, context) {
	confirm({
		title: "Retry all jobs that were set aside?",
		text: el("p", {}, count(queue.set_aside, "job"), " return to the queue ", name(queue.name), ", and run again when workers have free slots."),
		label: "Retry all",
		async act() {
			let after = "";
			do {
				({ next: after } = await call(`retry-jobs/${segment(queue.name)}?state=set-aside&after=${encodeURIComponent(after)}`, { method: "POST" }));
			} while (after);
		},
		done: context.refresh,
	});
}
