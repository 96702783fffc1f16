// Calls to the console's server. The token lives in sessionStorage, which other ports and tabs cannot read, and is sent in a header.

export const settings = { write: false };

/** After this silence, what the page shows is no longer presented as current. A stalled connection reports no error. */
export const STALE_MILLISECONDS = 15000;
const CALL_SECONDS = 120;
/** Shorter, because the user waits in a dialog. */
const WRITE_SECONDS = 30;
const WRITES = ["put", "delete", "delete-prefix"];

/** Dispatches "expired" when the server refuses the token. */
export const session = new EventTarget();

function silence(name) {
  const isInDoubt = WRITES.includes(name);
  const doubt = isInDoubt ? "; the change was sent and may still be applied" : "";
  return Object.assign(new Error(`the console does not respond; check that quorate console is still running${doubt}`), { isInDoubt });
}

async function post(name, parameters, signal) {
  let response;
  try {
    response = await fetch(`api/${name}`, {
      method: "POST",
      headers: { authorization: `Bearer ${sessionStorage.getItem("token")}`, "content-type": "application/json" },
      // Under the page's no-referrer policy, some browsers would send "Origin: null".
      referrerPolicy: "same-origin",
      body: JSON.stringify(parameters),
      signal,
    });
  } catch (error) {
    throw signal.aborted ? error : silence(name);
  }
  if (response.ok) return response;
  if (response.status === 401 && name !== "session") session.dispatchEvent(new Event("expired"));
  const body = await response.json().catch(() => ({}));
  const message = body.error ?? (response.status === 413 ? "the value is too large" : `HTTP status ${response.status}`);
  throw Object.assign(new Error(message), { status: response.status, isInDoubt: WRITES.includes(name) && response.status === 503 });
}

export async function call(name, parameters = {}, signal = new AbortController().signal) {
  const deadline = new AbortController();
  const timer = setTimeout(() => deadline.abort(silence(name)), (WRITES.includes(name) ? WRITE_SECONDS : CALL_SECONDS) * 1000);
  try {
    return await (await post(name, parameters, AbortSignal.any([signal, deadline.signal]))).json();
  } finally {
    clearTimeout(timer);
  }
}

/** Exchanges the secret in the URL, if there is one, and loads the settings. */
export async function signIn() {
  const secret = new URLSearchParams(location.hash.slice(1)).get("secret");
  if (secret) {
    history.replaceState(null, "", sessionStorage.getItem("wanted") || "#cluster");
    sessionStorage.removeItem("wanted");
    try {
      sessionStorage.setItem("token", (await call("session", { secret })).token);
    } catch (error) {
      // This tab may still have a token from the first use of the URL.
      if (error.status !== 401) throw error;
    }
  }
  Object.assign(settings, await call("settings"));
}

function isLate(promise) {
  let timer;
  const late = new Promise((resolve) => (timer = setTimeout(resolve, STALE_MILLISECONDS, true)));
  return Promise.race([late, promise.then(() => false)]).finally(() => clearTimeout(timer));
}

/** Yields batches of changes to `{ key }` or `{ prefix }` until the signal aborts; throws when the stream fails. */
export async function* changes(target, signal) {
  const reader = (await post("changes", target, signal)).body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const next = reader.read();
    // The server sends several batches a second, even without changes.
    if (await isLate(next)) yield { watching: false, count: 0, events: [] };
    const { done, value } = await next;
    if (done) throw new Error("the stream of changes was closed");
    const lines = (rest + value).split("\n");
    rest = lines.pop();
    for (const batch of lines.map((line) => JSON.parse(line))) {
      if (batch.error) throw new Error(batch.error);
      yield batch;
    }
  }
}

/** Runs `work` repeatedly, one run at a time, and skips runs while the tab is hidden. */
export async function repeat(milliseconds, work) {
  for (;;) {
    if (document.hidden) {
      await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
    }
    await work();
    await new Promise((resolve) => setTimeout(resolve, milliseconds));
  }
}
