// The first screen: whether the cluster is healthy, and if not, which node is sick, why, and what to do.
import { address } from "./api.js";
import { clock, count, el, list, mentions, name, prose, size, span, time, wide, wideNumeric } from "./dom.js";

const symbols = { ok: "✓", notice: "i", warning: "!", problem: "✕", old: "?" };

/** mark returns a state as a symbol and a text: neither needs colours. */
export function mark(level, ...text) {
	return el("span", { class: `mark ${level}` }, el("span", { class: "symbol", "aria-hidden": "true" }, symbols[level]), " ", el("span", {}, text));
}

/** few returns some names, or how many nodes they are. */
const few = (names) => (names.length > 3 ? [count(names.length, "node")] : list(names));

/** maxRows is how many nodes the table shows without a click. */
const maxRows = 12;

/** small is the number of nodes up to which the agent examines all of them. */
const small = 9;

const isDown = (node) => node.in_peers_file && node.status !== "alive";

/** isOld reports whether the agent's copy of the replicated state may be out of date. */
export const isOld = ({ status, lost, unconfirmed }) => Boolean(lost || unconfirmed || !status.consensus.leader || status.consensus.behind_ns);

/** oldNotice returns the warning above what the page cannot confirm. */
export function oldNotice({ status, confirmed }) {
	return el("p", { class: "notice" }, mark("warning", "Old: this is the last state that ", name(status.name), " knows. ",
		confirmed ? `A majority of the voters last confirmed it at ${clock(confirmed)}.` : "No majority of the voters confirms it."));
}

/** verdict returns one sentence about the cluster, and how bad it is. The findings decide that; the page only adds that its own requests fail. */
export function verdict({ status, nodes, diagnosis, lost, unconfirmed }) {
	if (lost) {
		return { level: "problem", text: [`The agent at ${address} does not answer`] };
	}
	const found = findings({ status, diagnosis });
	if (found.length || unconfirmed) {
		return { level: unconfirmed ? "problem" : found[0].level, text: headline(found, { status, nodes, unconfirmed }) };
	}
	const well = diagnosis ? "healthy" : "alive"; // until they are examined
	const examined = new Set(diagnosis?.checkups.map((checkup) => checkup.status.name));
	if (diagnosis && !nodes.every((node) => examined.has(node.name))) {
		return { level: "ok", text: [`The cluster is healthy, with ${count(nodes.length, "node")}`] };
	}
	return { level: "ok", text: [nodes.length === 1 ? `The node is ${well}` : `All ${nodes.length} nodes are ${well}`] };
}

/** differences returns how the configuration, gossip and consensus differ about a node that runs. For others, the diagnosis says more. */
const differences = (peer) => (peer.gossip === "alive" ? peer.differences ?? [] : []);

/** maxClause is how many characters of a finding fit into the headline. */
const maxClause = 120;

/** firstClause returns a cause without its details, such as an error of the program. A colon in a quoted name does not end it. */
function firstClause(cause) {
	const clause = [...cause.match(/^(?:"(?:\\.|[^"\\])*"|(?![:;] ).)*/u)[0]];
	return clause.slice(0, maxClause).join("") + (clause.length > maxClause ? " …" : "");
}

const isOddList = ({ code }) => code === "peers-list-differs";

/** blames reports whether a finding is about a node. An odd list is not the fault of the nodes that it lacks. */
const blames = (finding, node) => (isOddList(finding) ? finding.subject === node : mentions(finding.text, node));

/** headline sums up the findings, of which those of the agent's own node matter most. */
function headline(found, { status, nodes, unconfirmed }) {
	const own = (code) => status.findings?.some((finding) => finding.code === code);
	const down = nodes.filter(isDown).map((node) => node.name);
	const are = [...few(down), down.length === 1 ? " is down" : " are down"];
	const disagreement = found.find(({ code }) => code === "peers-lists-disagree");
	if (disagreement) {
		return ["The cluster cannot form: ", firstClause(disagreement.cause)];
	}
	if (own("cluster-incomplete")) {
		return down.length ? ["The cluster waits for ", ...few(down), " to start"] : ["The cluster is starting"];
	}
	if (status.consensus.state === "stalled") {
		return [name(status.name), " is stalled, and cannot tell whether the cluster works"];
	}
	if (own("node-out")) {
		return [name(status.name), " takes no part in the cluster"];
	}
	if (own("no-leader")) {
		return ["Writes are stopped: there is no leader", ...(down.length ? [", and ", ...are] : [])];
	}
	if (own("node-behind") || unconfirmed) {
		return [name(status.name), " does not keep up with the cluster"];
	}
	const failing = own("writes-stuck") || found.some(({ code }) => code === "no-leader");
	if (own("peer-missing") && down.length && !failing) {
		return [...are, "; the cluster works without ", down.length === 1 ? "it" : "them"];
	}
	const problems = found.filter(({ level }) => level === "problem");
	if (problems.length && problems.every(({ about }) => about === "shards")) {
		return ["The cluster works, but ", firstClause(problems[0].cause)];
	}
	if (found.every(({ code }) => code === "program-busy") || found.length === 1 && isOddList(found[0])) {
		return ["The cluster works, but ", firstClause(found[0].cause)];
	}
	const sick = nodes.map((node) => node.name).filter((each) => found.some((finding) => blames(finding, each)));
	const who = sick.length && sick.length < nodes.length ? [...few(sick), sick.length === 1 ? " needs" : " need"] : [found.length === 1 ? "one thing needs" : `${found.length} things need`];
	return [failing ? "Writes may fail: " : "The cluster works, but ", ...who, " attention"];
}

/** findings returns what is wrong, the worst first: as the whole cluster has found out, or until that is known, as the agent's node sees it. */
function findings({ status, diagnosis }) {
	const all = (diagnosis?.findings ?? []).filter((finding) => finding.level !== "ok");
	const own = status.findings ?? status.problems.map((text) => ({ level: "problem", text }));
	return (all.length ? all : own).toSorted((a, b) => a.level.localeCompare(b.level)); // problem, warning
}

/** health returns the content below the verdict. */
export function health({ status, nodes, events, diagnosis, examining, lost, updated }, examine) {
	if (lost) {
		return el("ul", { class: "findings" },
			el("li", {}, prose("If your program has restarted, its page may be at another port now: run `kith ui` for the address.")),
			el("li", {}, prose("Otherwise start it (your program, or an agent with `systemctl start kith`), or open the page of another node. The other nodes may be healthy.")),
			updated && el("li", {}, "Everything below is from ", el("strong", {}, clock(updated)), "."),
			el("li", { class: "facts" }, `The page tries again every two seconds. The last error: ${lost}.`));
	}
	const { leader, term, members } = status.consensus;
	const election = events.findLast((event) => event.id === `term ${term}`);
	const voters = (members ?? []).filter((member) => member.voter).length;
	const observers = nodes.filter((node) => node.observer).length;
	const checked = (diagnosis?.findings ?? []).filter((finding) => finding.level === "ok");
	const notices = (diagnosis ?? status).notices ?? [];
	const found = [...findings({ status, diagnosis }), ...notices].map(({ level, text }) =>
		el("li", {}, mark(level, el("span", { class: "hidden" }, `${level}: `), prose(text, nodes.map((node) => node.name)))));
	return [
		el("ul", { class: "findings" }, found.slice(0, 3)),
		found.length > 3 && el("details", {}, el("summary", {}, `${found.length - 3} more`), el("ul", { class: "findings" }, found.slice(3))),
		el("p", { class: "facts" },
			leader && el("span", {}, "Leader: ", el("strong", {}, name(leader)), election && [" since ", time(election.time), ` (${span(Date.now() - new Date(election.time))})`]),
			el("span", {}, count(voters, "voter")),
			observers > 0 && el("span", {}, count(observers, "observer")),
			quotas(status, diagnosis)),
		el("details", { id: "checks" },
			el("summary", {}, diagnosis ? `Examined at ${clock(diagnosis.time)}` : "Examining the nodes, their connections, disks and clocks …"),
			el("ul", {}, checked.map(({ about, text }) => el("li", {}, mark("ok", el("strong", {}, about), ": ", prose(text))))),
			el("button", { type: "button", onclick: () => examine(), disabled: examining }, examining ? "Examining …" : "Examine again"),
			nodes.length > small && [" ", el("button", { type: "button", onclick: () => examine(true), disabled: examining }, "Examine every node")]),
	];
}

/** quotas returns how much of their quotas the keys and the locks took at the last examination. */
function quotas(status, diagnosis) {
	const known = (diagnosis?.checkups ?? []).filter((checkup) => checkup.state_limit);
	const checkup = known.find((each) => each.status.name === status.name) ?? known[0];
	if (!checkup) {
		return [];
	}
	const { consensus, state_limit: keyLimit, lock_limit: lockLimit, lock_bytes: locks = 0, event_bytes: events = 0 } = checkup;
	const use = (what, used, limit) => el("span", {}, `${what}: ${size(used)} of ${size(limit)} (${Math.floor(100 * used / limit)} %)`);
	return [use("Keys", Math.max(consensus.state_bytes - locks, 0), keyLimit), lockLimit > 0 && use("Locks and shards", locks - events, lockLimit)];
}

/**
 * nodeTable returns the nodes, with what gossip, consensus and the configuration know about each. Of many, it shows the voters, the sick ones
 * and the agent's own, and the others after a click.
 */
export function nodeTable(state) {
	const { status, nodes, peers } = state;
	const old = isOld(state);
	const byName = new Map(nodes.map((node) => [node.name, node]));
	const members = new Map((status.consensus.members ?? []).toReversed().map((member) => [member.name, member]));
	const all = [...peers, ...nodes.filter((node) => node.observer)].map((peer) => {
		const node = byName.get(peer.name) ?? { status: "absent" };
		const sick = isDown(node) || node.unreachable || differences(peer).length > 0;
		const rank = [peer.consensus === "voter", sick, node.self, true].findIndex(Boolean);
		return { peer, node, member: members.get(peer.name), sick, rank, old };
	});
	const caption = "What gossip, consensus and the configuration know about each node";
	if (all.length <= maxRows) {
		return rowsTable(caption, all, status);
	}
	const first = all.filter(({ rank }) => rank < 3).sort((a, b) => a.rank - b.rank);
	const rest = all.filter(({ rank }) => rank === 3);
	const observers = rest.filter(({ node }) => node.observer).length;
	const summary = [[rest.length - observers, "more listed node"], [observers, "more observer"]].filter(([n]) => n > 0).map(([n, noun]) => count(n, noun));
	return [
		rowsTable(caption, first, status),
		rest.length > 0 && el("details", { id: "others" }, el("summary", {}, summary.join(" and ")), rowsTable("The other nodes", rest, status)),
	];
}

function rowsTable(caption, entries, status) {
	const rows = entries.map(({ peer, node, member, sick, old }) => el("tr", { class: sick && "sick" },
		el("th", { scope: "row" }, name(peer.name), el("small", {}, peer.address), node.zone && el("small", {}, "zone ", node.zone),
			tags(node), node.self && el("small", {}, "asked by this page")),
		el("td", {}, gossip(node)),
		el("td", {}, node.observer ? role("observer", old) : consensus(peer, member, status, old)),
		el("td", {}, node.observer ? "–" : [configuration(peer, status), differences(peer).map((text) => el("small", {}, prose(text)))]),
		el("td", wideNumeric, node.rtt_ms ? span(node.rtt_ms) : "–")));
	return el("div", { class: "scroll" }, el("table", { class: "nodes" },
		el("caption", { class: "hidden" }, caption),
		el("thead", {}, el("tr", {}, ["Node", "Gossip", "Con\u00adsensus", "Configu\u00adration"].map((title) => el("th", { scope: "col" }, title)),
			el("th", { scope: "col", ...wideNumeric }, "Round trip"))),
		el("tbody", {}, rows)));
}

/** tags returns the labels of a node, without the one that repeats its zone. */
function tags(node) {
	const pairs = Object.entries(node.tags ?? {}).filter(([key, value]) => key !== "zone" || value !== node.zone);
	return pairs.length > 0 && el("small", { class: "tags" }, pairs.map(([key, value], i) => [i > 0 && ", ", name(`${key}=${value}`)]));
}

function gossip(node) {
	const since = node.since && el("small", {}, el("span", wide, "since "), time(node.since));
	if (node.unreachable) {
		return [mark("warning", "not reach\u00adable"), since];
	}
	const level = node.status === "alive" || node.observer ? "ok" : isDown(node) ? "problem" : "warning";
	return [mark(level, node.status === "absent" ? "never seen" : node.status), since];
}

/** role returns a role in consensus that nothing speaks against. */
const role = (text, old) => (old ? [mark("old", text), el("small", {}, "not confirmed")] : mark("ok", text));

function consensus(peer, member, status, old) {
	if (!peer.consensus) {
		return mark("warning", "not a member");
	}
	if (status.consensus.state === "stalled") { // what it knows about connections is old, too
		return peer.name === status.name ? [mark("problem", "stalled"), el("small", {}, peer.consensus)] : role(peer.consensus, old);
	}
	if (peer.name === status.consensus.leader) {
		return role(el("strong", {}, "leader"), old);
	}
	const snapshot = member?.snapshot_total ? el("small", {}, `snapshot: ${Math.floor(100 * member.snapshot_sent / member.snapshot_total)} %`) : "";
	const needed = member?.voter || !["learner", "observer"].includes(status.consensus.state); // nodes without a vote have no connection
	if (peer.name !== status.name && member && !member.connected && needed) {
		return [mark(member.voter ? "problem" : "warning", "not con\u00adnected"), el("small", {}, peer.consensus), snapshot];
	}
	return [peer.consensus === "joining" ? mark("warning", peer.consensus) : role(peer.consensus, old), snapshot];
}

function configuration(peer, status) {
	if (peer.agreed && peer.consensus && differences(peer).length > 0) {
		return mark("warning", "differs");
	}
	if (peer.agreed) {
		return [mark("ok", "listed"), !peer.in_file && status.peers_path && el("small", {}, "not in the file of ", name(status.name))];
	}
	return peer.in_file ? mark("warning", "only in the file of ", name(status.name)) : mark("warning", "not listed");
}
