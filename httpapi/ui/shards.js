// Shards: for each set a map of its shards by node, and the shards that move or have no owner.
import { call } from "./api.js";
import { count, el, mark, name, nodeLink, span, svg } from "./dom.js";
import { empty, more, numeric, ranked, table } from "./table.js";

/** mostNumbered is the largest set whose shards are shown by number. Larger ones are a strip. */
const mostNumbered = 256;

export const shards = {
	title: "Shards",
	total: ({ sets }) => sets.reduce((sum, set) => sum + set.count, 0),
	replicated: true,
	load: ({ signal }) => call("shards?stale=true", { signal }),
	view({ sets }, context) {
		if (!sets.length) {
			return empty("No set of shards has workers.");
		}
		return sets.map((set) => el("div", { class: "shard-set part" }, el("h3", {}, name(set.name)), summary(set, context), map(set), changes(set, context)));
	},
};

const unowned = (set) => set.shards.filter((shard) => !shard.owner).map((shard) => shard.index);

const moves = (shard) => shard.moving || shard.draining_ms;

function summary(set, { old }) {
	const missing = unowned(set).length;
	const moving = set.shards.filter(moves).length;
	const late = set.shards.filter((shard) => shard.loading_ms).length;
	const owned = old ? mark("old", "owners not confirmed") : mark("ok", "each has an owner");
	return el("p", { class: "facts" },
		el("span", {}, count(set.count, "shard"), " on ", count(set.workers.length, "worker")),
		moving > 0 && mark("warning", `${count(moving, "shard")} moving`),
		late > 0 && mark("problem", `${count(late, "shard")} loading too long`),
		set.shards.filter((shard) => shard.quarantine).map((shard) => mark("problem", `shard ${shard.index} is in quarantine: ${shard.quarantine}`)),
		set.blocked && mark("problem", set.blocked),
		missing > 0 ? mark("problem", `${count(missing, "shard")} without an owner`) : owned);
}

/** map has a row for each node that has workers or shards. */
function map(set) {
	const owners = new Map(Object.entries(set.owners));
	const nodes = [...new Set([...set.workers.map((worker) => worker.node), ...owners.keys()])].sort();
	const moving = new Set(set.shards.map((shard) => shard.index));

	const rows = nodes.map((node) => {
		const workers = set.workers.filter((worker) => worker.node === node);
		const owned = owners.get(node) ?? [];
		const planned = workers.reduce((sum, worker) => sum + worker.planned, 0);
		const notes = [
			workers.length > 1 && count(workers.length, "worker"),
			workers.length === 1 && workers[0].weight > 1 && `weight ${workers[0].weight}`,
			workers.every((worker) => worker.leaving) && "leaving",
			workers.some((worker) => worker.drained) && "drained",
		].filter(Boolean);
		const failing = workers.find((worker) => worker.failing);
		const fault = workers.some((worker) => worker.unreachable) ? "cannot be called" : failing && `failing: ${failing.error}`;
		return [
			[nodeLink(node), notes.length > 0 && el("small", {}, notes.join(", ")), fault && el("small", {}, mark("problem", fault))],
			ranked(owned.length, [owned.length, planned !== owned.length && el("small", {}, `${planned} planned`)]),
			draw(set, owned, (index) => (moving.has(index) ? "moving" : "owned")),
		];
	});

	const missing = unowned(set);
	if (missing.length) {
		rows.push([mark("problem", "no owner"), missing.length, draw(set, missing, () => "unowned")]);
	}
	return table(`Shards of ${set.name} by node`, ["Node", ["Owns", numeric], ["Shards", { class: "shard-map", fixed: true }]], rows);
}

/** draw shows some shards of a set. state returns the class of a shard. */
function draw(set, indexes, state) {
	if (set.count <= mostNumbered) {
		return el("ul", {}, indexes.map((index) => el("li", { class: state(index), title: `shard ${index}: ${state(index)}` }, index)));
	}

	const paths = [...Map.groupBy(indexes, state)].map(([kind, some]) =>
		svg("path", { class: kind, d: some.map((index) => `M${index} 0h1v1h-1z`).join("") }));
	const label = `${count(indexes.length, "shard")} between 0 and ${set.count - 1}`;
	return svg("svg", { viewBox: `0 0 ${set.count} 1`, preserveAspectRatio: "none", role: "img", "aria-label": label }, paths);
}

/** changes lists the shards that move, those that have been draining longest first. */
function changes(set, context) {
	const moving = set.shards.filter(moves).sort((a, b) => (b.draining_ms ?? 0) - (a.draining_ms ?? 0));
	if (!moving.length) {
		return undefined;
	}

	const rows = moving.map((shard) => [
		shard.index,
		name(shard.owner),
		name((shard.moving ? shard.planned : shard.successor) ?? "–"),
		ranked(shard.draining_ms, shard.draining_ms ? mark("warning", `draining for ${span(shard.draining_ms)}`) : "waits for its turn"),
	]);
	return [table(`Moves in ${set.name}`, ["Shard", "From", "To", "State"], rows, context.shown), more(moving.length > context.shown, context)];
}
