// The verdict: whether the cluster is healthy, and if not, what is wrong and what to do.
import { address } from "./api.js";
import { clock, count, el, list, mark, name, prose } from "./dom.js";
import { allFindings, findingItems, wrong } from "./findings.js";
import { isDown } from "./node_state.js";

/** few returns some names, or how many nodes they are. */
const few = (names) => (names.length > 3 ? [count(names.length, "node")] : list(names));

/** areDown returns "alpha is down", or the like for several nodes. */
const areDown = (names) => [...few(names), names.length === 1 ? " is down" : " are down"];

/** isOld reports whether the agent's copy of the replicated state may be out of date. */
export const isOld = ({ status, lost, unconfirmed }) => Boolean(lost || unconfirmed || !status.consensus.leader || status.consensus.behind_ns);

/** oldNotice returns the warning above what the page cannot confirm. */
export function oldNotice({ status, confirmed }) {
	return el("p", { class: "notice" }, mark("warning", "Old: this is the last state that ", name(status.name), " knows. ",
		confirmed ? `A majority of the voters last confirmed it at ${clock(confirmed)}.` : "No majority of the voters confirms it."));
}

/**
 * verdict returns one sentence about the cluster, and its level. "outage" means that writes do not work, and "unknown" that the page cannot
 * tell. The findings decide the rest; the page only adds that its own requests fail.
 */
export function verdict(state) {
	const { nodes, diagnosis, lost, unconfirmed } = state;
	if (lost) {
		return { level: "unknown", text: [`The agent at ${address} does not answer`] };
	}

	const found = wrong(state);
	if (found.length || unconfirmed) {
		const stopped = outage(state);
		return stopped ? { level: "outage", text: stopped } : { level: unconfirmed ? "problem" : found[0].level, text: headline(found, state) };
	}

	const well = diagnosis ? "healthy" : "alive"; // until they are examined
	const examined = new Set(diagnosis?.checkups.map((checkup) => checkup.status.name));
	if (diagnosis && !nodes.every((node) => examined.has(node.name))) {
		return { level: "ok", text: [`The cluster is healthy, with ${count(nodes.length, "node")}`] };
	}
	return { level: "ok", text: [nodes.length === 1 ? `The node is ${well}` : `All ${nodes.length} nodes are ${well}`] };
}

/** hasOwn reports whether the agent's own node has a finding. */
const hasOwn = (status, code) => status.findings?.some((finding) => finding.code === code);

/** lacksMajority reports whether at least half of the voters are gone. A leader keeps its role for a moment after that. */
function lacksMajority({ status, nodes }) {
	const voters = (status.consensus.members ?? []).filter((member) => member.voter);
	const down = new Set(nodes.filter(isDown).map((node) => node.name));
	const votes = voters.some((voter) => voter.name === status.name); // other nodes do not connect to all voters
	const gone = voters.filter((voter) => voter.name !== status.name && (down.has(voter.name) || votes && !voter.connected));
	return gone.length > 0 && 2 * gone.length >= voters.length;
}

/** outage returns the headline if writes do not work, in a cluster that has formed and as seen by a node that takes part. */
function outage({ status, nodes }) {
	if (status.consensus.state === "stalled" || ["cluster-incomplete", "node-out"].some((code) => hasOwn(status, code))) {
		return undefined;
	}

	const down = nodes.filter(isDown).map((node) => node.name);
	if (hasOwn(status, "no-leader")) {
		return ["Writes are stopped: there is no leader", ...(down.length ? [", and ", ...areDown(down)] : [])];
	}
	return lacksMajority({ status, nodes }) ? ["Writes are stopped: ", name(status.name), " does not hear from a majority of the voters"] : undefined;
}

/** maxSummary is how many characters of a finding fit into the headline. */
const maxSummary = 120;

function clip(text) {
	const characters = [...text];
	return characters.slice(0, maxSummary).join("") + (characters.length > maxSummary ? " …" : "");
}

/** headline sums up the findings, of which those of the agent's own node matter most. */
function headline(found, { status, nodes, unconfirmed }) {
	const down = nodes.filter(isDown).map((node) => node.name);
	const has = (code) => found.some((finding) => finding.code === code);
	if (has("peers-lists-disagree")) {
		return ["The cluster cannot form, because the peers lists differ"];
	}
	if (hasOwn(status, "cluster-incomplete")) {
		return down.length ? ["The cluster waits for ", ...few(down), " to start"] : ["The cluster is starting"];
	}
	if (status.consensus.state === "stalled") {
		return [name(status.name), " is stalled, and cannot tell whether the cluster works"];
	}
	if (hasOwn(status, "node-out")) {
		return [name(status.name), " takes no part in the cluster"];
	}
	if (hasOwn(status, "node-behind") || unconfirmed) {
		return [name(status.name), " does not keep up with the cluster"];
	}

	const failing = hasOwn(status, "writes-stuck") || has("no-leader");
	if (hasOwn(status, "peer-missing") && down.length && !failing) {
		return [...areDown(down), "; the cluster works without ", down.length === 1 ? "it" : "them"];
	}

	const problems = found.filter(({ level }) => level === "problem");
	if (problems.length && problems.every(({ about }) => about === "shards")) {
		return [clip(problems[0].summary), "; the rest of the cluster works"];
	}

	const sick = [...new Set(found.flatMap((finding) => finding.nodes ?? []))].sort();
	const who = sick.length ? [...few(sick), sick.length === 1 ? " needs" : " need"] : [found.length === 1 ? "one thing needs" : `${found.length} things need`];
	return [failing ? "Writes may fail: " : "The cluster works, but ", ...who, " attention"];
}

/** health returns the content below the verdict: the first findings, and the others after a click. */
export function health(state, first) {
	const { lost, updated } = state;
	if (lost) {
		return el("ul", { class: "findings" },
			el("li", {}, prose("If your program has restarted, its page may be at another port now: run `kith ui` for the address.")),
			el("li", {}, prose("Otherwise start it (your program, or an agent with `systemctl start kith`), or open the page of another node. The other nodes may be healthy.")),
			updated && el("li", {}, "Everything below is from ", el("strong", {}, clock(updated)), "."),
			el("li", { class: "facts" }, "The page tries again every two seconds. The last attempt has failed, because ", lost, "."));
	}

	const items = findingItems(allFindings(state));
	return items.length > 0 && [
		el("ul", { class: "findings" }, items.slice(0, first)),
		items.length > first && el("details", {}, el("summary", {}, `${items.length - first} more`), el("ul", { class: "findings" }, items.slice(first))),
	];
}
