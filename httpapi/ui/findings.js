// Findings, built from their parts: what has happened, what to do, and the command.
import { el, list, mark, nodeLink, prose } from "./dom.js";

/** wrong returns what is wrong, the worst first: as the whole cluster has found out, or until that is known, as the agent's node sees it. */
export function wrong({ status, diagnosis }) {
	const all = (diagnosis?.findings ?? []).filter((finding) => finding.level !== "ok");
	const own = status.findings ?? status.problems.map((text) => ({ level: "problem", text }));
	return (all.length ? all : own).toSorted((a, b) => a.level.localeCompare(b.level)); // problem, warning
}

/** allFindings returns what is wrong, and then the notices. */
export const allFindings = (state) => [...wrong(state), ...(state.diagnosis ?? state.status).notices ?? []];

/** findingItems returns the items of a list of findings. Neighbours with the same remedy share an item, so that it appears once. */
export function findingItems(findings) {
	const groups = [];
	for (const finding of findings) {
		const last = groups.at(-1)?.[0];
		if (finding.advice && ["code", "advice", "command"].every((field) => last?.[field] === finding[field])) {
			groups.at(-1).push(finding);
		} else {
			groups.push([finding]);
		}
	}
	return groups.map(item);
}

function item(same) {
	const { level, advice, command } = same[0];
	return el("li", {}, mark(level,
		el("span", { class: "hidden" }, `${level}: `),
		same.map(happened),
		advice && el("p", { class: "advice" }, prose(advice), command ? ":" : "."),
		command && commandLine(command)));
}

function happened({ summary, detail, text, reporters }) {
	if (!summary) {
		return el("p", {}, prose(text));
	}
	const end = (detail ?? summary).endsWith(".") ? "" : ".";
	return el("p", {},
		reporters && el("span", { class: "badge" }, "on ", reporters.length > 3 ? `${reporters.length} nodes` : list(reporters, nodeLink)),
		el("strong", {}, prose(summary)), detail && [": ", prose(detail)], end);
}

/** commandLine shows a command, with a button that copies it where the browser allows that. */
export function commandLine(command) {
	const onclick = ({ target }) => navigator.clipboard.writeText(command).then(() => { target.textContent = "Copied"; }, () => {});
	return el("p", { class: "command" }, el("code", {}, command), navigator.clipboard && el("button", { type: "button", onclick }, "Copy"));
}
