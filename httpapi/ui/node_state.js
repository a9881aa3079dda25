// What gossip, consensus and the peers list say about a node.
import { el, mark, name, time } from "./dom.js";
import { wide } from "./table.js";

/** isDown reports whether a listed node is not alive. */
export const isDown = (node) => node.in_peers_file && node.status !== "alive";

/** differences returns how the configuration, gossip and consensus differ about a node that runs. For others, the diagnosis says more. */
export const differences = (peer) => (peer.gossip === "alive" ? peer.differences ?? [] : []);

/** describe returns each node with its entry in the list (peer), in gossip (node) and in consensus (member). */
export function describe({ status, nodes, peers }) {
	const byName = new Map(nodes.map((node) => [node.name, node]));
	const members = new Map((status.consensus.members ?? []).toReversed().map((member) => [member.name, member]));
	return [...peers, ...nodes.filter((node) => node.observer)].map((peer) => {
		const node = byName.get(peer.name) ?? { status: "absent" };
		return { peer, node, member: members.get(peer.name), sick: isDown(node) || node.unreachable || differences(peer).length > 0 };
	});
}

/** tags returns the labels of a node, without the one that repeats its zone. */
export function tags(node) {
	const pairs = Object.entries(node.tags ?? {}).filter(([key, value]) => key !== "zone" || value !== node.zone);
	return pairs.length > 0 && el("small", { class: "tags" }, pairs.map(([key, value], i) => [i > 0 && ", ", name(`${key}=${value}`)]));
}

/** gossip returns whether a node is alive, and since when. */
export function gossip(node) {
	const since = node.since && el("small", {}, el("span", wide, "since "), time(node.since));
	if (node.unreachable) {
		return [mark("warning", "not reachable"), since];
	}
	const level = node.status === "alive" || node.observer ? "ok" : isDown(node) ? "problem" : "warning";
	return [mark(level, node.status === "absent" ? "never seen" : node.status), since];
}

/** working returns a role in consensus that nothing speaks against. */
const working = (text, old) => (old ? [mark("old", text), el("small", {}, "not confirmed")] : mark("ok", text));

/** role returns a node's part in consensus. old says that the agent cannot confirm it. */
export function role({ peer, node, member }, status, old) {
	if (node.observer) {
		return working("observer", old);
	}
	if (!peer.consensus) {
		return mark("warning", "not a member");
	}
	if (status.consensus.state === "stalled") { // what it knows about connections is old, too
		return peer.name === status.name ? [mark("problem", "stalled"), el("small", {}, peer.consensus)] : working(peer.consensus, old);
	}
	if (peer.name === status.consensus.leader) {
		return working(el("strong", {}, "leader"), old);
	}
	const snapshot = member?.snapshot_total ? el("small", {}, `snapshot: ${Math.floor(100 * member.snapshot_sent / member.snapshot_total)} %`) : "";
	const needed = member?.voter || !["learner", "observer"].includes(status.consensus.state); // nodes without a vote have no connection
	if (peer.name !== status.name && member && !member.connected && needed) {
		return [mark(member.voter ? "problem" : "warning", "not connected"), el("small", {}, peer.consensus), snapshot];
	}
	return [peer.consensus === "joining" ? mark("warning", peer.consensus) : working(peer.consensus, old), snapshot];
}

/** configuration returns whether the peers lists have a node. */
export function configuration({ peer, node }, status) {
	if (node.observer) {
		return "–";
	}
	if (peer.agreed && peer.consensus && differences(peer).length > 0) {
		return mark("warning", "differs");
	}
	if (peer.agreed) {
		return [mark("ok", "listed"), !peer.in_file && status.peers_path && el("small", {}, "not in the file of ", name(status.name))];
	}
	return peer.in_file ? mark("warning", "only in the file of ", name(status.name)) : mark("warning", "not listed");
}
