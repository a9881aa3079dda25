import { connect } from "./live.js";
import { post } from "./post.js";

const $ = (selector) => document.querySelector(selector);
const copyOf = (template) => $(template).content.cloneNode(true);

const sessionEnded = "Your session has expired, or was ended in another window. Sign in again.";
const restarted = "The program has restarted, and has forgotten all accounts. Sign up again.";
const otherTabs = new BroadcastChannel("session");

let stream;
let run; // a promise of currentRun, from when the user came
let user; // undefined until the first answer, and "" for a visitor
let notes = new Map(); // by number: an event can repeat a note that the state has

// The user and the stream.

// listen opens a stream, which begins with the state.
function listen() {
  stream?.close();
  let interrupted = false;
  const recovered = () => interrupted && error?.outage && showError();

  stream = connect("api/events", {
    reload: (data) => showState(JSON.parse(data)),
    note: (data) => changeNotes(JSON.parse(data), true),
    deleted: (data) => changeNotes(JSON.parse(data), false),
    board: (text) => ($("#board").textContent = text),
    async denied() {
      recovered();
      const wasSignedIn = Boolean(user);
      showVisitor("");
      if (wasSignedIn) showReason(await run !== await currentRun() ? restarted : sessionEnded);
    },
  }, {
    onStatus(connected) {
      $("#status").textContent = connected ? "Live" : "Not connected. Trying again…";
      if (connected) recovered();
      interrupted = !connected;
    },
  });
}

// setUser removes all that belongs to the former user. New fields have no history to undo, either.
function setUser(name) {
  if (name === user) return;
  showError();
  user = name;
  if (user) run = currentRun();
  notes.clear();

  $("main").replaceChildren(copyOf("#notebook"));
  $("#visitor").replaceChildren(copyOf("#sign-in"));
  $("#user").textContent = user;
  $("main").hidden = !user;
  $("#visitor").hidden = Boolean(user);
}

function showVisitor(reason) {
  stream.close();
  setUser("");
  showReason(reason);
  $("#status").textContent = "";
}

function showReason(reason) {
  $("#reason").textContent = isSecureContext ? reason : "Signing in needs HTTPS.";
}

// currentRun identifies this run of the program if it forgets all accounts when it stops, as with -local.
async function currentRun() {
  if (!document.documentElement.hasAttribute("data-temporary")) return undefined;
  const reply = await fetch(".", { method: "HEAD", cache: "no-store" }).catch(() => undefined);
  return reply?.headers.get("Webapp-Run");
}

// sessionChanged follows a sign-in or a sign-out in any tab. It does not wait for the stream, which may be down.
function sessionChanged(signedIn) {
  user = undefined; // also removes a password that was typed here
  showVisitor(signedIn ? "" : "You have signed out.");
  if (signedIn) listen();
}
otherTabs.onmessage = (event) => sessionChanged(event.data);

// Tabs at other ports share the cookie, but not the channel. So a tab also checks when it gets the focus.
addEventListener("focus", async () => {
  const before = user;
  const reply = await fetch("api/notes", { cache: "no-store" }).catch(() => undefined);
  const now = reply?.ok ? (await reply.json()).user : reply?.status === 401 ? "" : before;
  if (user !== before || now === before) return;
  if (now) sessionChanged(true);
  else listen();
});

// The notes.

function showState(state) {
  setUser(state.user);
  $("#board").textContent = state.board;
  notes = new Map(state.notes?.map((note) => [note.number, note]));
  showNotes();
}

function changeNotes(note, exists) {
  if (exists) notes.set(note.number, note);
  else notes.delete(note.number);
  showNotes();
}

function showNotes() {
  const newestFirst = [...notes.values()].sort((a, b) => b.number - a.number);
  $("#notes").replaceChildren(...newestFirst.map((note) => {
    const item = copyOf("#note");
    item.querySelector("span").textContent = note.text;
    item.querySelector("[name=number]").value = note.number;
    item.querySelector("[name=id]").value = note.id ?? "";
    return item;
  }));
}

// The forms.

let error; // the failure that the page shows; see post

// showError shows a failure until it is out of date. Without one, it removes the current one.
function showError(failure) {
  error = failure;
  $("#error").textContent = failure?.message ?? "";
  if (failure?.seconds) setTimeout(() => error === failure && showError(), 1000 * failure.seconds);
}

const unsent = new WeakMap(); // by form: a note keeps its ID until it is saved, so that a retry saves it once

document.addEventListener("submit", async (event) => {
  event.preventDefault();
  const { target: form, submitter: button } = event;
  const action = button.getAttribute("formaction");
  const fields = new URLSearchParams(new FormData(form));
  fields.set("user", user); // the cookie may be another user's by now
  const draft = form.querySelector(".draft");
  const text = draft?.value;
  if (action === "api/notes") {
    if (unsent.get(form)?.text !== text) unsent.set(form, { text, id: crypto.randomUUID() });
    fields.set("id", unsent.get(form).id);
  }

  const sender = user;
  const buttons = form.querySelectorAll("button");
  showError();
  buttons.forEach((each) => (each.disabled = true));
  const failure = await post(action, fields);
  buttons.forEach((each) => (each.disabled = false));

  if (!failure && action.startsWith("sign-")) {
    const signedIn = !action.startsWith("sign-out");
    otherTabs.postMessage(signedIn);
    sessionChanged(signedIn);
  } else if (!failure) {
    unsent.delete(form);
    if (draft?.value.startsWith(text)) draft.value = draft.value.slice(text.length); // keeps what was typed meanwhile
  } else if (user === sender) {
    showError(failure);
    // A new stream finds out that a user's session has ended, or that a visitor's server is back.
    if (user ? failure.status === 401 : failure.outage) listen();
  }
});

// Enter sends a draft. Line breaks that are pasted stay.
document.addEventListener("beforeinput", (event) => {
  if (event.inputType !== "insertLineBreak" || !event.target.matches(".draft")) return;
  event.preventDefault();
  event.target.form.querySelector("button").click();
});

// The second half of a double click would hit whatever has taken the button's place.
document.addEventListener("click", (event) => event.detail > 1 && event.target.matches("button") && event.preventDefault());

listen();
