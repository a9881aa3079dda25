// The first screen: the cluster in figures, its nodes, and what has happened last.
import { call } from "./api.js";
import { confirm } from "./dialog.js";
import { clock, count, el, mark, name, nodeLink, prose, size, span, time } from "./dom.js";
import { isOld } from "./health.js";
import { loadNode, nodePage } from "./node.js";
import { configuration, describe, differences, gossip, role, tags } from "./node_state.js";
import { eventTable } from "./sections.js";
import { ranked, table, wide, wideNumeric } from "./table.js";

/** maxRows is how many nodes the table shows without a click. */
const maxRows = 12;

/** small is the number of nodes up to which the agent examines all of them. */
const small = 9;

const recentEvents = 4;

export const nodes = {
	title: "Nodes",
	hasCards: true,
	scans: true,
	count: ({ nodes: all }) => all.length,
	load: async (context) => (context.arg === undefined ? undefined : loadNode(context)),
	view(data, context) {
		if (context.arg !== undefined) {
			return nodePage(data, context);
		}
		const { state } = context;
		const { consensus } = state.status;
		return [
			figures(state),
			el("section", { id: "nodes", class: "card", "aria-label": "Nodes" },
				el("header", {}, el("h3", {}, "Members"), !context.readOnly && consensus.members.length > 1 &&
					el("button", { type: "button", onclick: () => transfer(consensus, context.refresh) }, "Transfer leadership …")),
				nodeTable(state),
				checks(context)),
			state.events.length > 0 && el("section", { class: "card" },
				el("header", {}, el("h3", {}, "Recent events"), el("a", { href: "#timeline" }, "All events")),
				eventTable("Recent events", state.events.slice(-recentEvents))),
		];
	},
};

const figure = (title, value, ...below) => el("div", { class: "card" }, el("dt", {}, title), el("dd", {}, el("strong", {}, value), below));

function figures({ status, nodes: all, events, diagnosis }) {
	const { leader, term, members } = status.consensus;
	const election = leader && events.findLast((event) => event.id === `term ${term}`);
	const voters = (members ?? []).filter((member) => member.voter).length;
	const observers = all.filter((node) => node.observer).length;
	return el("dl", { id: "figures" },
		figure("Leader", leader ? nodeLink(leader) : "none",
			el("small", {}, election ? ["since ", time(election.time), ` (${span(Date.now() - new Date(election.time))})`] : `term ${term}`)),
		figure("Alive", `${all.filter((node) => node.status === "alive").length} of ${all.length}`,
			el("small", {}, count(voters, "voter"), observers > 0 && `, ${count(observers, "observer")}`)),
		quotas(status, diagnosis));
}

/** quotas returns how much of their quotas the keys and the locks took at the last examination. */
function quotas(status, diagnosis) {
	const known = (diagnosis?.checkups ?? []).filter((checkup) => checkup.state_limit);
	const checkup = known.find((each) => each.status.name === status.name) ?? known[0] ?? { consensus: {} };
	const { consensus, state_limit: keyLimit, lock_limit: lockLimit, lock_bytes: locks = 0, event_bytes: events = 0 } = checkup;
	const use = (what, used, limit) => (limit
		? figure(what, size(used), el("small", {}, `${Math.floor(100 * used / limit)} % of ${size(limit)}`),
			el("meter", { value: used, max: limit, high: limit * 0.8, "aria-label": `Quota of ${what}` }))
		: figure(what, "–"));
	return [use("Keys", Math.max(consensus.state_bytes - locks, 0), keyLimit), use("Locks and shards", locks - events, lockLimit)];
}

function checks({ state: { diagnosis, examining, lost, nodes: all }, examine }) {
	const passed = (diagnosis?.findings ?? []).filter((finding) => finding.level === "ok");
	const button = (text, everyNode) => el("button", { type: "button", onclick: () => examine(everyNode), disabled: Boolean(examining || lost) }, text);
	return el("details", { id: "checks" },
		el("summary", {}, diagnosis ? `Examined at ${clock(diagnosis.time)}: ${count(passed.length, "check")} passed` : "Examining the nodes, their connections, disks and clocks …"),
		el("ul", {}, passed.map(({ about, text }) => el("li", {}, mark("ok", el("strong", {}, about), ": ", prose(text))))),
		button(examining ? "Examining …" : "Examine again", false),
		all.length > small && [" ", button("Examine every node", true)]);
}

/** nodeTable returns the nodes. Of many, it shows the voters, the sick ones and the agent's own, and the others after a click. */
function nodeTable(state) {
	const all = describe(state);
	if (all.length <= maxRows) {
		return rowsTable("The nodes", all, state);
	}

	const rank = ({ peer, node, sick }) => [peer.consensus === "voter", sick || Boolean(node.drains), node.self, true].findIndex(Boolean);
	const first = all.filter((each) => rank(each) < 3).sort((a, b) => rank(a) - rank(b));
	const rest = all.filter((each) => rank(each) === 3);
	const observers = rest.filter(({ node }) => node.observer).length;
	const summary = [[rest.length - observers, "more listed node"], [observers, "more observer"]].filter(([n]) => n > 0).map(([n, noun]) => count(n, noun));
	return [
		rowsTable("The nodes", first, state),
		rest.length > 0 && el("details", { id: "others" }, el("summary", {}, summary.join(" and ")), rowsTable("The other nodes", rest, state)),
	];
}

function rowsTable(caption, entries, state) {
	const { status } = state;
	return table(caption, ["Node", "Gossip", "Role", ["Peers list", wide], ["Address", wide], ["Version", wide], ["Round trip", wideNumeric]], entries.map((entry) => {
		const { peer, node, sick } = entry;
		return Object.assign([
			[nodeLink(peer.name), node.self && [" ", el("span", { class: "badge" }, "this page")], node.zone && el("small", {}, "zone ", node.zone), tags(node)],
			[gossip(node), node.drains && el("small", {}, mark("notice", "drains"))],
			role(entry, status, isOld(state)),
			[configuration(entry, status), differences(peer).map((text) => el("small", {}, prose(text)))],
			el("span", { class: "address" }, peer.address),
			node.version ?? "–",
			ranked(node.rtt_ms, node.rtt_ms ? span(node.rtt_ms) : "–"),
		], { className: sick && "sick" });
	}));
}

/** transfer asks which voter shall lead, and transfers leadership. */
function transfer({ leader, members }, refresh) {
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
