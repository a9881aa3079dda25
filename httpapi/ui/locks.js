// Locks and groups, one of them in detail, and the actions that change something.
import { call, segment } from "./api.js";
import { count, el, list, name, numeric, span, table, wide, wideNumeric } from "./dom.js";
import { mark } from "./health.js";

const size = ({ slots, omitted = 0 }) => slots.length + omitted;
const holding = (queue) => Math.min(queue.limit || Infinity, size(queue));

/** more returns a button that shows further rows of a section, if there are any. */
export function more(hidden, context) {
	return hidden && el("p", {}, el("button", { type: "button", onclick: () => context.more() }, "Show more"));
}

/** empty returns what a list without rows says. */
export const empty = ({ prefix }, text) => el("p", { class: "empty" }, prefix ? "No name begins with this prefix." : text);

export const locks = {
	title: "Locks",
	replicated: true,
	prefix: true,
	load: (context) => load("locks", context),
	view(data, context) {
		if (context.arg !== undefined) {
			return lock(data, context);
		}
		if (!data.queues.length) {
			return empty(context, "No lock is held.");
		}
		return [table("Locks", ["Lock", "Holder", ["Node", wide], ["Token", wideNumeric], ["Held for", numeric], ["Waiting", numeric]], data.queues.map((queue) => {
			const [first] = queue.slots;
			const others = holding(queue) - 1;
			return [
				el("a", { href: `#locks/${encodeURIComponent(queue.name)}` }, name(queue.name)),
				[name(first.name), others > 0 && ` and ${count(others, "other")}`, first.revoked && [" ", mark("warning", "asked to release")]],
				name(first.node), first.token, span(first.age_ms), size(queue) - holding(queue) || "–",
			];
		})), more(data.next, context)];
	},
};

export const groups = {
	title: "Groups",
	replicated: true,
	prefix: true,
	load: (context) => load("groups", context),
	view(data, context) {
		if (context.arg !== undefined) {
			return group(data, context);
		}
		if (!data.queues.length) {
			return empty(context, "No group has members.");
		}
		return [table("Groups", ["Group", "Leader", "Next in order", ["Members", numeric]], data.queues.map((queue) => [
			el("a", { href: `#groups/${encodeURIComponent(queue.name)}` }, name(queue.name)),
			name(queue.slots[0].name),
			size(queue) === 1 ? "–" : [list(queue.slots.slice(1, 4).map((slot) => slot.name)), size(queue) > 4 && " …"],
			size(queue),
		])), more(data.next, context)];
	},
};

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
			el("p", {}, el("strong", {}, name(slot.name)), " has held this lock for ", el("strong", {}, span(slot.age_ms)), ", with the fencing token ", slot.token,
				". It belongs to session ", slot.session, slot.client ? [" of the client ", name(slot.client)] : "", slot.node && [slot.client ? ", opened through the node " : " of the node ", name(slot.node)], "."),
			!context.old && el("p", {}, "If the holder died now, ", next && holders.length === 1 ? [name(next.name), " would get the lock"] : "its place would be free", ` within ${span(slot.ttl_ms)}.`),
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
	return [
		el("p", {}, el("strong", {}, name(queue.slots[0].name)), " leads. If it leaves or dies, the next member in order leads."),
		slots("Members in order", queue, queue.slots, context),
	];
}

function slots(caption, queue, rows, context) {
	return [table(caption, ["Name", "Node", ["Token", wideNumeric], ["Session", wideNumeric], ["For", numeric]],
		rows.map((slot) => [name(slot.name), name(slot.node), slot.lead_token ?? slot.token, slot.session, span(slot.age_ms)])),
	more(queue.omitted > 0, context)];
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

/** transfer asks which voter shall lead, and transfers leadership. */
export function transfer({ leader, members }, refresh) {
	const others = members.filter((member) => member.voter && member.connected && member.name !== leader);
	const choice = el("select", { id: "successor" }, others.map((member) => el("option", { value: member.name }, member.name)));
	confirm({
		title: "Transfer leadership?",
		text: [
			el("p", {}, name(leader), " stops leading the cluster, and the voter that you choose leads it. Writes in progress wait a moment, and none fails. Locks and groups do not change."),
			el("p", { class: "fields" }, el("label", { for: "successor" }, "New leader"), choice),
		],
		label: "Transfer leadership",
		act: () => call(`leader?name=${encodeURIComponent(choice.value)}`, { method: "POST" }),
		done: refresh,
	});
}

/** confirm shows what an action will do, and does it if the user agrees. */
function confirm({ title, text, label, act, done }) {
	const problem = el("p", { role: "alert", class: "mark problem" });
	const agree = el("button", { type: "button", class: "primary", async onclick() {
		agree.disabled = true;
		try {
			await act();
			dialog.close();
			done();
		} catch (error) {
			problem.textContent = error.message;
			agree.disabled = false;
		}
	} }, label);
	const dialog = el("dialog", { "aria-labelledby": "question" }, el("h2", { id: "question" }, title), text, problem,
		el("p", { class: "buttons" }, el("button", { type: "button", onclick: () => dialog.close() }, "Cancel"), agree));
	dialog.addEventListener("close", () => dialog.remove());
	document.body.append(dialog);
	dialog.showModal();
}
