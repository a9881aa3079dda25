// Requests to the HTTP API of the agent that has served this page.

const root = new URL("..", import.meta.url);
const stored = "kith.token";

/** APIError is a reply with a status of 400 or more. */
export class APIError extends Error {
	constructor(status, text) {
		super(text);
		this.status = status;
	}
}

/** address is where the agent serves the API. */
export const address = root.host;

/** useToken stores the token for further requests, until the tab is closed. */
export function useToken(token) {
	sessionStorage.setItem(stored, token);
}

/** decode returns a part of the page's address as text. People type addresses too, so a "%" that encodes nothing stays. */
export function decode(part) {
	return part.replace(/(%[\da-f]{2})+/gi, (encoded) => {
		try {
			return decodeURIComponent(encoded);
		} catch { // not UTF-8
			return encoded;
		}
	});
}

/** takeToken stores a token from the fragment of the page's address, and removes it from there. It returns whether there was one. */
export function takeToken() {
	const [, token] = location.hash.match(/^#token=(.*)$/) ?? [];
	if (token === undefined) {
		return false;
	}
	useToken(decode(token));
	history.replaceState(null, "", location.pathname);
	return true;
}

/** segment returns a name as one segment of a path. Browsers resolve the names "." and "..", however they are encoded. */
export function segment(name) {
	if (name === "." || name === "..") {
		throw new Error(`a browser cannot ask for the name “${name}”: use the command line`);
	}
	return encodeURIComponent(name);
}

async function send(path, { signal, ...options }, accept) {
	const headers = { Accept: accept };
	if (sessionStorage.getItem(stored)) {
		headers.Authorization = `Bearer ${sessionStorage.getItem(stored)}`;
	}
	const reply = await fetch(new URL(path, root), { ...options, headers, signal, redirect: "error" });
	if (!reply.ok) {
		const text = await reply.text();
		let message = text;
		try {
			message = JSON.parse(text).error;
		} catch { /* not an error of the API */ }
		throw new APIError(reply.status, message);
	}
	return reply;
}

/** call sends a request and returns the reply, which is JSON or empty. */
export async function call(path, { signal, timeout = 15_000, ...options } = {}) {
	const limits = [AbortSignal.timeout(timeout), signal].filter(Boolean);
	const reply = await send(path, { ...options, signal: AbortSignal.any(limits) }, "application/json");
	const text = await reply.text();
	return text && JSON.parse(text);
}

/** metrics returns the metrics of the agent's node, in the text format of Prometheus. */
export async function metrics(signal) {
	const reply = await send("metrics", { signal: AbortSignal.any([AbortSignal.timeout(15_000), signal]) }, "text/plain");
	return reply.text();
}

/** duration returns how long the agent took for the last request for a path, without the time that the request waited in the browser. */
export function duration(path) {
	const last = performance.getEntriesByName(new URL(path, root).href).at(-1);
	performance.clearResourceTimings(); // the browser keeps only a few
	return last && last.responseStart - last.requestStart;
}

/** silence is how long a stream may be silent. The agent sends something every 15 seconds. */
const silence = 25_000;

/** events yields the server-sent events of a stream, each with its name and its data, until the stream ends. */
export async function* events(path, signal) {
	const reply = await send(path, { signal }, "text/event-stream");
	const reader = reply.body.pipeThrough(new TextDecoderStream()).getReader();
	for (let rest = ""; ;) {
		const timer = setTimeout(() => reader.cancel(), silence);
		const { done, value } = await reader.read().finally(() => clearTimeout(timer));
		if (done) {
			return;
		}
		const blocks = (rest + value).split("\n\n");
		rest = blocks.pop();
		for (const block of blocks) {
			const [, name, data] = block.match(/^event: (.*)\ndata: (.*)$/m) ?? [];
			if (name) {
				yield { name, data: JSON.parse(data) };
			}
		}
	}
}
