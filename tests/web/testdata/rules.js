// See TestLiveScriptRules.
import { connect } from "/live.js";

let timer; // the script has at most one
let source; // the latest one
window.setTimeout = (action, ms) => (timer = { action, ms });
window.clearTimeout = () => (timer = undefined);
window.EventSource = class extends EventTarget {
  static OPEN = 1;
  readyState = 0;

  constructor(url, options) {
    super();
    source = Object.assign(this, options, { query: url.search });
  }

  close() {
    this.readyState = 2;
  }
};

const send = (name, lastEventId) => source.dispatchEvent(new MessageEvent(name, { data: "x", lastEventId }));

function want(what, got, wanted) {
  if (String(got) !== String(wanted)) throw new Error(`${what}: got ${got}, want ${wanted}`);
}

// expire lets the stream fall silent, and the next one begin.
function expire() {
  timer.action();
  want("the state of a silent stream", source.readyState, 2);
  timer.action();
}

const calls = [];
const stream = connect("events?room=7", { message: (data) => calls.push(data) }, { onStatus: (s) => calls.push(s), withCredentials: true });
want("withCredentials", source.withCredentials, true);

expire();
want("the wait after a server without an answer", timer.ms, 35_000);
for (const ms of [70_000, 140_000]) {
  source.readyState = EventSource.OPEN;
  expire();
  want("the wait for a large state", timer.ms, ms);
}

send("reload", "1");
send("message", "2");
send("heartbeat", "3");
want("the wait for a heartbeat", timer.ms, 35_000);
expire();
want("the next wait", timer.ms, 35_000);
want("the query", source.query, "?room=7&lastEventId=3");

stream.close();
want("the timer and the state after close", [timer, source.readyState], [undefined, 2]);
want("the calls", calls, [false, true, "x", false]);

for (const handlers of [{ error() {} }, { order: undefined }]) {
  let thrown;
  try {
    connect("events", handlers);
  } catch (error) {
    thrown = error.name;
  }
  want("the error for bad handlers", thrown, "TypeError");
}
document.body.append("passed");
