// The browser's side of kith's package live. An ES module without dependencies.

// Two heartbeats, which are 15 s apart, and a margin.
const silence = 35_000;

// A page reconnects after one to three times these, so that the pages of a replica do not return together.
const reconnectDelay = 500;
const failureDelay = 1500;

/**
 * connect follows the stream at url until it is closed or denied. It reconnects when the stream ends,
 * fails or falls silent, and continues after the last event.
 *
 * @param {string | URL} url
 * @param {Record<string, (data: string) => void>} handlers By the name of the event: "reload", "denied",
 *     your own names, and "message" for events without a name.
 * @param {object} [options]
 * @param {(connected: boolean) => void} [options.onStatus] Called when the first attempt has succeeded
 *     or failed, and at each change.
 * @param {boolean} [options.withCredentials] Sends cookies to another origin too.
 * @returns {{close: () => void}} After close, no function is called any more.
 */
export function connect(url, handlers, { onStatus = () => {}, withCredentials = false } = {}) {
  for (const [name, handler] of Object.entries(handlers)) {
    if (name === "open" || name === "error") throw new TypeError(`live: there is no event "${name}": use onStatus`);
    if (typeof handler !== "function") throw new TypeError(`live: the handler of "${name}" is not a function`);
  }

  const target = new URL(new Request(url).url); // resolved as fetch does
  let source, timer, connected, closed;
  let firstSilence = silence; // how long the first event may take

  function after(ms, action) {
    clearTimeout(timer);
    timer = setTimeout(action, ms);
  }

  function report(now) {
    if (now !== connected) onStatus((connected = now));
  }

  function close() {
    closed = true;
    clearTimeout(timer);
    source.close();
  }

  // An EventSource would give up after an error such as a balancer's 503, so each attempt gets a new one.
  function reconnect() {
    source.close();
    after((connected ? reconnectDelay : failureDelay) * (1 + 2 * Math.random()), open);
    report(false);
  }

  // Only an event shows that the stream works: a replica that is behind answers 200 too.
  function received(event) {
    target.searchParams.set("lastEventId", event.lastEventId);
    firstSilence = silence;
    after(silence, reconnect);
    report(true);
  }

  function open() {
    source = new EventSource(target, { withCredentials });
    source.onerror = reconnect;
    after(firstSilence, () => {
      if (source.readyState === EventSource.OPEN) firstSilence *= 2; // a large state may be on its way
      reconnect();
    });

    // Separate listeners, so that an exception in one does not skip the other.
    for (const name of new Set(["reload", "heartbeat", ...Object.keys(handlers)])) {
      if (name !== "denied") source.addEventListener(name, received);
    }
    for (const [name, handler] of Object.entries(handlers)) {
      source.addEventListener(name, (event) => closed || handler(event.data));
    }
    source.addEventListener("denied", close);
  }

  open();
  return { close };
}
