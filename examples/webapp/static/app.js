const $ = (selector) => document.querySelector(selector);

const notes = new Map(); // by number: an event can repeat a note that the state has
let events; // the open stream
let retry; // the timer for the next one

// showState replaces all that the page shows. Without a user, it asks for a sign-in.
function showState(state) {
  $("#user").textContent = state.user ?? "";
  $("#visitor").hidden = Boolean(state.user);
  $("main").hidden = !state.user;
  showBoard(state.board ?? "");
  notes.clear();
  showNotes(state.notes ?? []);
}

function showBoard(text) {
  $("#board").textContent = text;
}

function showNotes(added) {
  for (const note of added) notes.set(note.number, note.text);
  const newestFirst = [...notes].sort(([a], [b]) => b - a);
  $("#notes").replaceChildren(
    ...newestFirst.map(([, text]) => Object.assign(document.createElement("li"), { textContent: text })),
  );
}

// A replica of kith 0.11.0 sends "reload" without the state.
const fetchState = async () => (await fetch("api/notes")).json();

// connect opens a stream that continues after the event with the ID last, or begins with the state.
function connect(last = "") {
  events?.close();
  clearTimeout(retry);
  events = new EventSource("api/events?lastEventId=" + last);

  const on = (name, handle) =>
    events.addEventListener(name, (event) => {
      last = event.lastEventId;
      handle(event.data);
    });
  on("reload", async (data) => showState(data ? JSON.parse(data) : await fetchState()));
  on("note", (data) => showNotes([JSON.parse(data)]));
  on("board", showBoard);
  on("heartbeat", () => {}); // only keeps last current
  on("denied", () => {
    events.close();
    showState({});
    $("#status").textContent = "";
  });

  events.onopen = () => ($("#status").textContent = "Live");
  events.onerror = () => {
    $("#status").textContent = "Not connected. Trying again…";
    // An EventSource reconnects by itself, except after a status such as 503.
    if (events.readyState === EventSource.CLOSED) retry = setTimeout(connect, 2000 + 3000 * Math.random(), last);
  };
}

document.addEventListener("submit", async (event) => {
  event.preventDefault();
  const form = event.target;
  const action = event.submitter.getAttribute("formaction");
  try {
    const reply = await fetch(action, { method: "POST", body: new URLSearchParams(new FormData(form)) });
    $("#error").textContent = reply.ok ? "" : await reply.text();
    if (!reply.ok) return;
  } catch (error) {
    $("#error").textContent = error.message;
    return;
  }

  form.reset();
  if (action.startsWith("sign-")) connect(); // the user has changed
});

if (!isSecureContext) $("#error").textContent = "Signing in needs HTTPS.";
connect();
