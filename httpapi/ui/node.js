// The page of one node: its role, its list, its links and its work, and the button that drains it.
import { call, segment } from "./api.js";
import { confirm } from "./dialog.js";
import { count, el, link, mark, name, nodeLink, prose, redraw, span, time } from "./dom.js";
import { allFindings, findingItems } from "./findings.js";
import { isOld } from "./health.js";
import { runningOn } from "./jobs.js";
import { heldFor, leaders } from "./locks.js";
import { configuration, describe, differences, gossip, role, tags } from "./node_state.js";
import { amount, empty, more, numeric, table } from "./table.js";

/** clientsEvery is the time between two requests for the clients, which ask all nodes. */
const clientsEvery = 30_000;

let clients = { asked: 0 }; // also {data, error}

/** loadNode returns the work of a node, each part as {data} or {error}. The clients arrive later, because a silent node delays them. */
export async function loadNode({ arg, signal }) {
	const part = (promise) => promise.then((data) => ({ data }), (error) => ({ error }));
	if (Date.now() - clients.asked > clientsEvery) {
		clients.asked = Date.now();
		part(call("clients", { signal })).then((result) => {
			clients = result.data ? { ...result, asked: Date.now() } : { ...clients, ...result };
			redraw();
		});
	}

	const [groups, locks, shards, jobs] = await Promise.all([
		...["groups", "locks", "shards"].map((path) => call(`${path}?stale=true`, { signal })),
		runningOn(arg, signal),
	].map(part));
	if (groups.error) { // the page keeps what it has
		throw groups.error;
	}
	return { groups, locks, shards, jobs };
}

/** nodePage shows the node that context.arg names. */
export function nodePage(work, context) {
	const { arg: node, state } = context;
	const entry = describe(state).find(({ peer }) => peer.name === node);
	if (!entry) {
		return el("div", { class: "card" }, empty("The cluster has no node ", name(node), "."));
	}

	const checkup = state.diagnosis?.checkups.find((each) => each.status.name === node);
	const drain = state.status.drains?.find((each) => each.node === node);
	const found = allFindings(state).filter(({ nodes, reporters }) => nodes?.includes(node) || reporters?.includes(node));
	const panel = (title, { data, error }, view) => card(title, data ? view(data, context) : error ? mark("warning", error.message) : empty("Loading …"));
	return [
		el("section", { class: "card", "aria-label": "State" },
			el("header", {}, el("h3", {}, "State"), !context.readOnly && drainButton(node, drain, context)),
			facts(entry, checkup, drain, state)),
		found.length > 0 && card("Findings", el("ul", { class: "findings" }, findingItems(found))),
		card("Links", links(checkup, context)),
		el("div", { class: "panels" },
			panel("Leads", work.groups, groupsOf), panel("Holds", work.locks, locksOf), panel("Shards", work.shards, shardsOf),
			panel("Jobs", work.jobs, jobsOf), panel("Clients", clients, clientsOf)),
	];
}

const card = (title, content) => el("section", { class: "card", "aria-label": title }, el("header", {}, el("h3", {}, title)), content);

function facts(entry, checkup, drain, state) {
	const { peer, node } = entry;
	const own = checkup?.status;
	const fact = (title, value) => value && el("div", {}, el("dt", {}, title), el("dd", {}, value));
	return el("dl", { class: "properties" },
		fact("Gossip", gossip(node)),
		fact("Role", role(entry, state.status, isOld(state))),
		fact("Peers list", [configuration(entry, state.status), differences(peer).map((text) => el("small", {}, prose(text))), own?.peers_path && el("small", {}, name(own.peers_path))]),
		fact("Work", drain ? drainState(drain) : node.status === "alive" ? "takes work" : "–"),
		fact("Address", [el("span", { class: "address" }, peer.address), peer.pid > 0 && el("small", {}, `PID ${peer.pid}`)]),
		fact("Version", node.version && [node.version, own && el("small", {}, "started at ", time(own.started))]),
		fact("Zone", node.zone && name(node.zone)),
		fact("Tags", tags(node)));
}

function drainState({ reason, since, work = [] }) {
	const progress = !since ? "the node has not confirmed it yet" : work.length ? `still has ${work.join(", ")}` : "nothing is left to hand over";
	return [mark("notice", "drains"), el("small", {}, reason), el("small", {}, progress)];
}

function drainButton(node, drain, { refresh }) {
	const drained = drain?.causes.includes("maintenance");
	const [label, method, text] = drained
		? ["Undrain", "DELETE", " takes work again, unless it drains for another reason."]
		: ["Drain", "PUT", " hands its leaders, shards and keys to other nodes, and takes no new calls or jobs while they can. " +
			"It keeps its vote, its locks and its API, and fails /readyz. The drain lasts until you end it, also across restarts."];
	const onclick = () => confirm({
		title: [label, " ", name(node), "?"],
		text: el("p", {}, name(node), text),
		label,
		act: () => call(`drains/${segment(node)}`, { method }),
		done: refresh,
	});
	return el("button", { type: "button", onclick }, `${label} …`);
}

function links(checkup, { state, examine }) {
	if (!checkup) {
		return state.diagnosis
			? empty("The last examination has no answer from this node. ",
				el("button", { type: "button", onclick: () => examine(true), disabled: Boolean(state.examining || state.lost) }, "Examine every node"))
			: empty("Examining …");
	}
	if (!checkup.peers.length) {
		return empty("It has no peers.");
	}

	const port = ({ address, failure, error } = {}) => (failure ? [mark("problem", failure), el("small", { class: "wide" }, error)] : address ? mark("ok", "works") : "–");
	return [
		table("Its links to other nodes", ["To", "TCP", "UDP", "Messages", ["Large packets", { class: "wide" }]],
			checkup.peers.map((peer) => [nodeLink(peer.name), port(peer.control), port(peer.packets), port(peer.messages), port(peer.large)])),
		el("small", {}, "Tried ", span(Math.max(Date.now() - state.diagnosis.time, 1000)), " ago."),
	];
}

/** rowsOr returns a table, or a sentence if there are no rows. */
function rowsOr(none, caption, columns, rows, context) {
	return rows.length ? [table(caption, columns, rows, context.shown), more(rows.length > context.shown, context)] : empty(none);
}

/** slotsOf lists the node's slots among those that select returns for each queue. */
function slotsOf(section, columns, none, select) {
	return ({ queues, next }, context) => [
		rowsOr(none, `Its ${section}`, columns, queues.flatMap((queue) =>
			select(queue).filter((slot) => slot.node === context.arg).map((slot) => [link(section, queue.name), heldFor(slot)])), context),
		next && el("small", {}, `Only the first ${count(queues.length, section.slice(0, -1))} were searched.`),
	];
}

const groupsOf = slotsOf("groups", ["Group", ["Has led for", numeric]], "It leads no group.", leaders);
const locksOf = slotsOf("locks", ["Lock", ["Held for", numeric]], "It holds no lock.", (queue) => queue.slots.filter((slot) => slot.holds));

function shardsOf({ sets }, context) {
	const owned = (set) => (Object.hasOwn(set.owners, context.arg) ? set.owners[context.arg].length : 0);
	const own = sets.filter((set) => owned(set) || set.workers.some((worker) => worker.node === context.arg));
	return rowsOr("It owns no shards.", "Its shards", ["Set", ["Owns", numeric], ["Of", numeric]],
		own.map((set) => [el("a", { href: "#shards" }, name(set.name)), amount(owned(set)), amount(set.count)]), context);
}

function jobsOf(jobs, context) {
	return rowsOr("It runs no job.", "Its jobs", ["Job", "Queue"], jobs.map(({ id, queue }) => [name(id), link("jobs", queue)]), context);
}

function clientsOf({ clients: all, silent }, context) {
	if (silent?.includes(context.arg)) {
		return mark("warning", "It has not answered.");
	}
	const connected = (all ?? []).filter(({ connections }) => Object.hasOwn(connections ?? {}, context.arg));
	return rowsOr("No ZeroMQ client is connected.", "Its clients", ["Client", ["Connections", numeric]],
		connected.map((client) => [name(client.name), amount(client.connections[context.arg])]), context);
}
