// The status page: what it asks the agent, when, and where it shows the replies.
import { APIError, call, decode, duration, events, takeToken, useToken } from "./api.js";
import { clock, el, mark, name, show } from "./dom.js";
import { forwarding } from "./forwarding.js";
import { health, isOld, oldNotice, verdict } from "./health.js";
import { jobs } from "./jobs.js";
import { latency, observe, observeCheckups, record } from "./latency.js";
import { groups, locks } from "./locks.js";
import { nodes as overview } from "./nodes.js";
import { functions, keys, scheduled, timeline } from "./sections.js";
import { shards } from "./shards.js";
import { empty } from "./table.js";

/**
 * A section has a title, and the functions load(context) and view(data, context). The count on its tab comes from count(state), or from
 * total(data) if it needs a request. replicated sections show the replicated state, and those with prefix have a field for one.
 * The page puts a view into a card, unless the section hasCards.
 */
const sections = { nodes: overview, locks, groups, shards, jobs, keys, scheduled, functions, forwarding, latency, timeline };

const interval = 5_000; // of the requests that the agent answers alone
const examineEvery = { ok: 60_000, otherwise: 15_000 }; // all nodes try all ports of each other
const recallEvery = 30_000; // what the agent's node notices comes at once
const countEvery = 60_000; // and only if the state has changed
const firstRows = 50;

/**
 * state is what the page knows. lost is why the agent does not answer, updated when it last did. noticed is when the stream last had an event,
 * and recalled when the page last asked for all of them. confirmed is when a majority last confirmed a read, and unconfirmed whether the
 * latest one has failed. totals has the counts of sections, which the page last asked for at the time and the revision in counted.
 * attended is whether the visitor has used the page since then.
 */
const state = { events: [], lost: "", updated: undefined, noticed: 0, recalled: 0, totals: {}, counted: { time: 0 } };
const pages = new Map(); // the lists of sections, which keep their prefix and rows while a detail is open
let current; // the page that is shown: {id, section, arg, prefix, shown, data, error}
let running; // ends everything when the page is hidden

const element = (id) => document.getElementById(id);
const pause = (ms, signal) => new Promise((resolve) => {
	const timer = setTimeout(resolve, ms);
	signal.addEventListener("abort", () => { clearTimeout(timer); resolve(); }, { once: true });
});

/** allow returns a time limit in milliseconds that leaves nodes with busy processors the time for a read. */
function allow(limit) {
	const { consensus = {} } = state.status ?? {};
	const delays = [consensus, ...consensus.members ?? []].map((node) => node.scheduling_delay_ns ?? 0);
	return limit + Math.round(6 * Math.max(...delays) / 1e6);
}

/** refresh asks for everything on the first screen that the agent answers alone. */
async function refresh(signal) {
	const ask = (path) => call(path, { signal, timeout: allow(state.lost ? 3 * interval : interval) });
	const known = !state.lost && state.index; // it changes only with the token, or with a restart
	const [index, status, { nodes }, { peers }] = await Promise.all([known || ask(""), ask("status"), ask("nodes"), ask("explain")]);
	Object.assign(state, { index, status, nodes, peers, lost: "", updated: Date.now() });
	observe(state);
	const listed = nodes.filter((node) => !node.observer); // observers come and go all the time
	const codes = [...new Set([...status.findings ?? [], ...status.notices ?? []].map((finding) => finding.code))];
	const condition = JSON.stringify([status.consensus.leader, codes, listed.map((node) => [node.name, node.status, node.unreachable])]);
	if (condition !== state.condition) { // the last examination is out of date
		Object.assign(state, { condition, diagnosis: undefined });
	}
	if (!state.diagnosis) {
		examine();
	}
	draw();
	if (state.recalled <= state.noticed || Date.now() - state.recalled > recallEvery) {
		recall(signal);
	}
	if (!current.loading && isDue(current)) {
		load();
	}
	confirm(signal);
	countAll(signal);
}

/** isDue reports whether a page needs new data. One whose requests scan all jobs waits for a change of the state, or for a minute. */
function isDue({ section, loaded, error }) {
	return !section.scans || !loaded || error || loaded.revision !== state.status.consensus.revision || Date.now() - loaded.time > countEvery;
}

/** countAll updates the counts of the tabs that are not shown. That scans all jobs, so a page that nobody uses drops outdated counts instead. */
function countAll(signal) {
	const { revision } = state.status.consensus;
	if (revision === state.counted.revision || Date.now() - state.counted.time < countEvery) {
		return;
	}

	const hidden = Object.entries(sections).filter(([, each]) => each.total && each !== current.section);
	if (!state.attended) {
		hidden.forEach(([id]) => delete state.totals[id]);
		return;
	}

	Object.assign(state, { counted: { revision, time: Date.now() }, attended: false });
	for (const [id, section] of hidden) {
		section.load({ shown: firstRows, signal }).then((data) => {
			state.totals[id] = section.total(data);
			draw();
		}, () => Object.assign(state, { counted: { time: state.counted.time }, attended: true }));
	}
}

/** confirm finds out whether the agent's copy of the state is current, which takes three seconds if it is not. */
async function confirm(signal) {
	if (state.confirming) {
		return;
	}
	state.confirming = true;
	try {
		const confirmedRead = `data?limit=1&timeout=${allow(3_000) / 1000}s`; // unlike /readyz, it does not depend on conditions of the program
		await call(confirmedRead, { signal, timeout: allow(15_000) });
		Object.assign(state, { confirmed: Date.now(), unconfirmed: false });
		record("reads", "", duration(confirmedRead));
	} catch (error) {
		state.unconfirmed ||= error instanceof APIError; // refresh notices an agent that does not answer
	}
	state.confirming = false;
	draw();
}

/** recall asks all nodes what has happened, which takes two seconds if one does not answer. */
async function recall(signal) {
	if (state.recalling) {
		return;
	}
	state.recalling = true;
	const recalled = Date.now();
	await call("events", { signal }).then(({ events: happened }) => Object.assign(state, { events: happened, recalled }), () => {}); // refresh fails, too
	state.recalling = false;
	draw();
}

/** examine has the nodes examine themselves and their connections, which takes some seconds if a port does not answer. A fleet needs all to ask each one. */
async function examine(all = false) {
	const { signal } = running;
	const { condition } = state;
	if (state.examining === condition) {
		return;
	}
	state.examining = condition;
	draw();
	try {
		const diagnosis = await call(all ? "doctor?all=true" : "doctor", { signal, timeout: allow(15_000) });
		if (condition === state.condition && state.status) {
			state.diagnosis = { ...diagnosis, time: Date.now() };
			observeCheckups(state);
		}
	} catch { /* the agent does not answer: refresh notices that, too */ }
	if (state.examining === condition) {
		state.examining = undefined;
	}
	draw();
}

/** follow keeps the page up to date until signal ends. The stream shows at once when something happens, or the agent ends. */
async function follow(signal) {
	while (!signal.aborted) {
		const round = new AbortController();
		const end = AbortSignal.any([signal, round.signal]);
		try {
			await refresh(end);
			await Promise.race([listen(end), poll(end)]);
		} catch (error) {
			if (signal.aborted) {
				return;
			}
			if (error instanceof APIError && error.status === 401) {
				askToken(error);
				return;
			}
			state.lost = explain(error);
			draw();
		} finally {
			round.abort();
		}
		await pause(2_000, signal);
	}
}

/** explain returns why a request has failed. Browsers do not say why they could not connect. */
function explain(error) {
	return { TimeoutError: "there was no reply in time", TypeError: "there is no connection" }[error.name] ?? error.message;
}

async function poll(signal) {
	while (!signal.aborted) {
		await pause(interval, signal);
		await refresh(signal);
		const { diagnosis } = state;
		if (diagnosis && Date.now() - diagnosis.time > (diagnosis.healthy ? examineEvery.ok : examineEvery.otherwise)) {
			examine();
		}
	}
}

async function listen(signal) {
	for await (const { name: kind, data } of events("events?since=0", signal)) {
		if (kind === "end") {
			throw new Error(data.reason);
		}
		state.noticed = Date.now();
		await refresh(signal);
		await pause(500, signal); // events come in groups
	}
	throw new Error("the connection has ended");
}

/** load asks for the data of the section that is shown. Only the last of several replies counts. */
async function load() {
	const shown = current;
	const turn = ++shown.turn;
	Object.assign(shown, { loading: true, loaded: { revision: state.status.consensus.revision, time: Date.now() } });
	const result = await shown.section.load({ ...shown, signal: running.signal }).then((data) => ({ data, ready: true, error: undefined }), (error) => ({ error }));
	if (turn !== shown.turn) {
		return;
	}
	shown.loading = false;
	if (shown === current && !running.signal.aborted) {
		Object.assign(shown, result);
		if (shown.section.total && !result.error) {
			state.totals[shown.id] = shown.section.total(result.data);
		}
		draw();
	}
}

/** navigate shows the section that the fragment of the address names. */
function navigate(event) {
	if (takeToken()) {
		Object.assign(state, { index: undefined, status: undefined });
		start();
	}
	const [, section, , arg] = location.hash.match(/^#([a-z]+)(\/(.*))?$/) ?? [];
	const id = Object.hasOwn(sections, section) ? section : "nodes";
	const fresh = { id, section: sections[id], arg: arg ? decode(arg) : undefined, prefix: "", shown: firstRows, turn: 0 };
	current = arg ? fresh : pages.get(id) ?? fresh;
	if (!arg) {
		pages.set(id, current);
	}
	element("prefix")?.remove(); // show would keep the field, and its text
	if (state.status) {
		draw();
		load();
	}
	if (event && state.status) {
		element("title").focus({ preventScroll: true });
		scrollTo(0, 0);
	}
}

function drawBar(index) {
	const { lost, updated } = state;
	show(element("top"), el("img", { src: "ui/icon.svg", alt: "" }), el("strong", {}, "kith"), index && [
		el("span", { class: "cluster" }, el("span", { class: "wide" }, "cluster "), name(index.cluster)),
		el("span", { class: "live" }, lost ? `connection lost, last data from ${clock(updated)}` : `live, ${clock(updated)}`),
	]);
	document.body.classList.toggle("lost", Boolean(lost));
}

function draw() {
	if (state.asking) { // for the token
		return;
	}
	const { status, index, lost } = state;
	drawBar(index);

	const { level, text } = lost || status ? verdict(state) : { level: "", text: ["Asking the agent …"] };
	element("health").className = level || "unknown";
	show(element("verdict"), el("h1", {}, level ? mark(level, text, ".") : text));
	document.title = `${element("verdict").textContent} ${index?.cluster ?? ""} – kith`;

	const isOverview = current.section === overview && current.arg === undefined;
	show(element("findings"), (lost || status) && health(state, isOverview ? 3 : 1));
	if (status) {
		drawTabs();
		drawSection(isOverview);
	}
}

const compact = new Intl.NumberFormat("en", { notation: "compact" });

function drawTabs() {
	show(element("sections"), el("ul", {}, Object.entries(sections).map(([id, section]) => {
		const n = section.count?.(state) ?? state.totals[id];
		const count = Boolean(n) && (typeof n === "number" ? compact.format(n) : n);
		return el("li", {}, el("a", { href: `#${id}`, "aria-current": id === current.id && "page", "data-count": count }, section.title));
	})));
}

function drawSection(isOverview) {
	const { id, section, arg, prefix, data, error, ready } = current;

	// If the agent refuses a request, the page says why. If it does not answer, the page keeps what it has.
	const refused = error instanceof APIError && !state.lost;
	const old = Boolean(state.lost || error && ready && !refused || (section.replicated || arg !== undefined) && isOld(state));
	element("details").classList.toggle("old", old);

	const context = {
		...current, state, old, readOnly: state.index.read_only || old || isOld(state), refresh: again, examine,
		more() {
			current.shown *= 4;
			load();
		},
	};
	const field = section.prefix && arg === undefined && el("p", { class: "fields" }, el("label", { for: "prefix" }, "Prefix"),
		el("input", { id: "prefix", type: "search", value: prefix, autocomplete: "off", spellcheck: "false", oninput(event) {
			Object.assign(current, { prefix: event.target.value, shown: firstRows });
			load();
		} }));
	const shows = ready && !refused;
	const content = shows ? section.view(data, context) : error ? el("p", { class: "problem" }, `This cannot be loaded: ${explain(error)}.`) : empty("Loading …");

	show(element("details"),
		el("h2", { id: "title", tabindex: -1, class: isOverview && "hidden" }, arg === undefined ? section.title : [el("a", { href: `#${id}` }, section.title), " › ", name(arg)]),
		el("div", {}, old && !isOverview && oldNotice(state)),
		el("div", { class: !(shows && section.hasCards) && "card" }, field, content));
}

const again = () => refresh(running.signal).catch(() => {}); // follow notices, too

function askToken(error) {
	Object.assign(state, { asking: true, lost: "", index: undefined, status: undefined });
	document.title = "kith";
	drawBar();
	element("health").className = "unknown";
	const input = el("input", { id: "token", type: "password", autocomplete: "off", required: true });
	show(element("verdict"), el("h1", {}, "This page needs a token."));
	for (const id of ["findings", "sections", "details"]) {
		show(element(id));
	}
	element("findings").replaceChildren(el("form", { onsubmit(event) {
		event.preventDefault();
		useToken(input.value.trim());
		start();
	} },
	el("p", {}, "Run ", el("code", {}, "kith ui"), " on the machine of the agent, as the user that runs it, and open the address that it prints. Or enter the token: it is in the file ",
		el("code", {}, "http.token"), " in the state directory of the agent, and changes when the agent starts."),
	el("p", { class: "fields" }, el("label", { for: "token" }, "Token"), input, el("button", { class: "primary" }, "Continue")),
	sessionStorage.length > 0 && el("p", { class: "problem", role: "alert" }, error.message)));
	input.focus();
}

/** start begins to follow the cluster, unless the page is hidden. */
function start() {
	running?.abort();
	running = new AbortController();
	Object.assign(state, { asking: false, attended: true });
	if (!document.hidden) {
		follow(running.signal);
	}
}

takeToken();
navigate();
draw();
start();
window.addEventListener("hashchange", navigate);
document.addEventListener("redraw", draw);
document.addEventListener("visibilitychange", start);
for (const use of ["pointermove", "pointerdown", "keydown"]) {
	document.addEventListener(use, () => { state.attended = true; });
}
