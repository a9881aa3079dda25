const $ = (selector) => document.querySelector(selector);

const notes = new Map(); // by number: an event and a reload can bring the same note, in either order
let user = "";
let events; // the open stream
let retry; // the timer for the next one

function showUser(name) {
  if (name !== user) notes.clear();
  user = name;
  $("#user").textContent = name;
  $("#visitor").hidden = name !== "";
  $("main").hidden = name === "";
  showNotes([]);
}

function showNotes(added) {
  for (const note of added) notes.set(note.number, note.text);
  const newestFirst = [...notes].sort(([a], [b]) => b - a);
  $("#notes").replaceChildren(
    ...newestFirst.map(([, text]) => Object.assign(document.createElement("li"), { textContent: text })),
  );
}

// reload fetches the state, and returns whether the user is signed in. Only status 401 is a sign-out.
async function reload() {
  const reply = await fetch("api/notes");
  if (!reply.ok && reply.status !== 401) throw new Error(reply.statusText);

  const notebook = reply.ok ? await reply.json() : { user: "" };
  showUser(notebook.user);
  showNotes(notebook.notes ?? []);
  $("#status").textContent = events?.readyState === EventSource.OPEN ? "Live" : "";
  return reply.ok;
}

async function connect() {
  try {
    if (!(await reload())) return;
  } catch {
    return reconnect();
  }

  events?.close();
  events = new EventSource("api/events");
  events.addEventListener("note", (event) => showNotes([JSON.parse(event.data)]));
  events.addEventListener("reload", () => reload().catch(reconnect));
  events.addEventListener("error", reconnect); // by itself, EventSource gives up after a status such as 503
}

function reconnect() {
  events?.close();
  $("#status").textContent = "Not connected. Trying again…";
  clearTimeout(retry);
  retry = setTimeout(connect, 1000 + 1000 * Math.random()); // not all browsers at once
}

document.addEventListener("submit", async (event) => {
  event.preventDefault();
  const form = event.target;
  try {
    const reply = await fetch(event.submitter.formAction, { method: "POST", body: new URLSearchParams(new FormData(form)) });
    $("#error").textContent = reply.ok ? "" : await reply.text();
    if (!reply.ok) return;
  } catch (error) {
    $("#error").textContent = error.message;
    return;
  }

  form.reset();
  if (!form.elements.text) connect(); // the user has signed in or out
});

if (!isSecureContext) $("#error").textContent = "Signing in needs HTTPS.";
connect();
