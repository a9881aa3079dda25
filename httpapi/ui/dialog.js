// The question before an action that changes something.
import { el } from "./dom.js";

/** confirm shows what an action will do, and does it if the user agrees. */
export function confirm({ title, text, label, act, done }) {
	const problem = el("p", { role: "alert", class: "problem" });
	const agree = el("button", { type: "button", class: "primary", async onclick() {
		agree.disabled = true;
		try {
			await act();
			dialog.close();
			done();
		} catch (error) {
			problem.textContent = error.message;
			agree.disabled = false;
		}
	} }, label);
	const dialog = el("dialog", { "aria-labelledby": "question" }, el("h2", { id: "question" }, title), text, problem,
		el("p", { class: "buttons" }, el("button", { type: "button", onclick: () => dialog.close() }, "Cancel"), agree));
	dialog.addEventListener("close", () => dialog.remove());
	document.body.append(dialog);
	dialog.showModal();
}
