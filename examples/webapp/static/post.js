// A replica that has lost power never answers.
const timeout = 20_000;

// post sends a form. It returns nothing, or a failure: a message for the user, the status of the
// reply, whether the cause is an outage, and for how many seconds a limit refuses the user.
export async function post(url, fields) {
  try {
    const reply = await fetch(url, { method: "POST", body: fields, signal: AbortSignal.timeout(timeout) });
    return reply.ok ? undefined : { status: reply.status, ...await explain(reply) };
  } catch {
    return { message: "The server does not answer. Check your connection, and try again.", outage: true };
  }
}

async function explain(reply) {
  if (reply.status >= 500) { // the body may be a balancer's page
    return { message: "The service is unavailable. Try again shortly.", outage: true };
  }

  const seconds = Number(reply.headers.get("Retry-After"));
  if (reply.status === 429 && seconds > 0) {
    const wait = seconds > 90 ? [Math.ceil(seconds / 60), "minute"] : [seconds, "second"];
    return { message: `Too many attempts. Try again ${new Intl.RelativeTimeFormat("en").format(...wait)}.`, seconds };
  }
  return { message: await reply.text() };
}
