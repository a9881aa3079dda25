// Locks and groups, and one of them in detail.
import { call, segment } from "./api.js";
import { confirm } from "./dialog.js";
import { count, el, link, list, mark, name, nodeLink, span } from "./dom.js";
import { amount, empty, nextPage, numeric, ranked, table, wide, wideNumeric } from "./table.js";

const size = ({ slots, omitted = 0 }) => slots.length + omitted;
const holding = (queue) => Math.min(queue.limit || Infinity, size(queue));

/** leaders returns the members of a group that lead. Only a group that is ordered by PID knows of more than one. */
export const leaders = (queue) => queue.slots.slice(0, queue.limit || 1);

/** heldFor returns a cell with the time since the grant. If the node does not know that, the cell says that it has the time in the queue. */
export function heldFor(slot) {
	return slot.held_ms ? ranked(slot.held_ms, span(slot.held_ms)) : ranked(slot.age_ms, [span(slot.age_ms), el("small", {}, "in the queue")]);
}

/** none returns what a list without rows says, which may have a prefix. */
export const none = ({ prefix }, text) => empty(prefix ? "No name begins with this prefix." : text);

export const locks = {
	title: "Locks",
	count: ({ status }) => status.consensus.locks,
	replicated: true,
	prefix: true,
	load: (context) => load("locks", context),
	view(data, context) {
		if (context.arg !== undefined) {
			return lock(data, context);
		}
		if (!data.queues.length) {
			return none(context, "No lock is held.");
		}
		return [table("Locks", ["Lock", "Holder", ["Node", wide], ["Token", wideNumeric], ["Held for", numeric], ["Waiting", numeric]], data.queues.map((queue) => {
			const [first] = queue.slots;
			const others = holding(queue) - 1;
			return [
				link("locks", queue.name),
				[name(first.name), others > 0 && ` and ${count(others, "other")}`, first.revoked && [" ", mark("warning", "asked to release")]],
				nodeLink(first.node), first.token, heldFor(first), amount(size(queue) - holding(queue)),
			];
		})), nextPage(data.next, context)];
	},
};

export const groups = {
	title: "Groups",
	count: ({ status }) => status.consensus.groups,
	replicated: true,
	prefix: true,
	load: (context) => load("groups", context),
	view(data, context) {
		if (context.arg !== undefined) {
			return group(data, context);
		}
		if (!data.queues.length) {
			return none(context, "No group has members.");
		}
		return [table("Groups", ["Group", "Leader", "Next in order", ["Members", numeric]], data.queues.map((queue) => [
			link("groups", queue.name),
			list(leaders(queue).map((slot) => slot.name)),
			nextInOrder(queue),
			size(queue),
		])), nextPage(data.next, context)];
	},
};

function nextInOrder(queue) {
	const from = leaders(queue).length;
	const next = queue.slots.slice(from, from + 3).map((slot) => slot.name);
	return next.length ? [list(next), size(queue) > from + next.length && " …"] : "–";
}

async function load(path, { arg, prefix, shown, signal }) {
	return call(arg === undefined ? `${path}?stale=true&limit=${shown}&prefix=${encodeURIComponent(prefix)}` : `${path}/${segment(arg)}?stale=true&explain=true&limit=${shown}`, { signal });
}

function lock(queue, context) {
	const holders = queue.slots.filter((slot) => slot.holds);
	const waiters = size(queue) - holding(queue);
	if (!holders.length) {
		return el("p", {}, "The lock ", name(queue.name), " is free.");
	}
	const next = queue.slots.find((slot) => !slot.holds);
	return [
		holders.map((slot) => el("div", { class: "explanation" },
			el("p", {}, el("strong", {}, name(slot.name)), slot.held_ms ? " has held this lock for " : " holds this lock, and has been in the queue for ",
				el("strong", {}, span(slot.held_ms || slot.age_ms)), ", with the fencing token ", slot.token,
				". It belongs to session ", slot.session, slot.client ? [" of the client ", name(slot.client)] : "", slot.node && [slot.client ? ", opened through the node " : " of the node ", nodeLink(slot.node)], "."),
			!context.old && el("p", {}, "If the holder died now, ", next ? [name(next.name), " would get the lock"] : "its slot would be free", ` within ${span(slot.ttl_ms)}.`),
			slot.revoked && el("p", {}, mark("warning", "It was asked to release the lock, and has not done so yet.")),
			!context.readOnly && !slot.revoked && el("button", { type: "button", onclick: () => revoke(queue, slot, next, context) }, "Ask the holder to release it …"))),
		el("h3", {}, waiters ? `${count(waiters, "caller")} ${waiters === 1 ? "waits" : "wait"}` : "No one waits"),
		waiters ? slots("Callers that wait, in order", queue, queue.slots.filter((slot) => !slot.holds), context) : "",
	];
}

function group(queue, context) {
	if (!queue.slots.length) {
		return el("p", {}, "The group ", name(queue.name), " has no members.");
	}
	const names = leaders(queue).map((slot) => slot.name);
	return [
		el("div", { class: "explanation" }, el("strong", {}, list(names)), names.length > 1 ? " lead. If one" : " leads. If it", " leaves or dies, the next member in order leads."),
		slots("Members in order", queue, queue.slots, context),
	];
}

function slots(caption, queue, rows, context) {
	return [table(caption, ["Name", "Node", ["Token", wideNumeric], ["Session", wideNumeric], ["In the queue for", numeric]],
		rows.map((slot) => [name(slot.name), nodeLink(slot.node), slot.lead_token ?? slot.token, slot.session, ranked(slot.age_ms, span(slot.age_ms))])),
	nextPage(queue.omitted > 0, context)];
}

function revoke(queue, slot, next, context) {
	confirm({
		title: "Ask the holder to release the lock?",
		text: [
			el("p", {}, name(slot.name), " is asked to release ", name(queue.name), ". A program that follows such requests stops its work under the lock; a command of ",
				el("code", {}, "kith lock"), " is ended."),
			el("p", {}, next ? [name(next.name), " gets the lock when it is released"] : "The lock is free when it is released", ", not before."),
		],
		label: "Ask to release",
		act: () => call(`locks/${segment(queue.name)}?break=true&token=${slot.token}`, { method: "DELETE" }),
		done: context.refresh,
	});
}
