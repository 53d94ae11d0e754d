// Sends requests to the front door.

import { tabStorage } from "./storage.js";
import { explain, t } from "./words.js";

let signedIn = signIn();
// A link that is pasted into an open page does not load the page again.
addEventListener("hashchange", () => {
  signedIn = Promise.all([signedIn, signIn()]);
});

/** Reads the presenter's link, which ends with the token or with a code that the front door exchanges once for the token. */
async function signIn() {
  const [, kind, secret] = /^#(token|code)=(.+)/.exec(location.hash) ?? [];
  if (!secret) return;
  // The room can see the address bar.
  history.replaceState(null, "", location.pathname + location.search);
  if (kind === "token") return tabStorage.setItem("presenter-token", secret);
  const answer = await fetch("/v1/sign-in", { method: "POST", headers: { authorization: `Bearer ${secret}` } })
    .then((response) => response.json())
    .catch(() => null);
  if (answer?.token) tabStorage.setItem("presenter-token", answer.token);
  else askForToken(null, t("This link is used or too old."));
}

/** Sends a request and returns the answer. Without an answer, it returns the status 0 and does not throw. */
export async function ask(method, path, request = {}) {
  const { body, headers, timeoutMs, mayPrompt = true } = request;
  await signedIn;
  const token = tabStorage.getItem("presenter-token");
  const began = performance.now();
  const took = () => performance.now() - began;
  // `AbortSignal.timeout` needs iOS 16.
  const deadline = new AbortController();
  const timer = timeoutMs && setTimeout(() => deadline.abort(), timeoutMs);
  try {
    const response = await fetch(path, {
      method,
      headers: { ...(body === undefined ? {} : { "content-type": "application/json" }), ...(token && { authorization: `Bearer ${token}` }), ...headers },
      body: body === undefined ? undefined : JSON.stringify(body),
      cache: "no-store",
      signal: deadline.signal,
    });
    const text = await response.text();
    const answer = parse(text);
    // A proxy has cut the body short, or has replaced it with an HTML page.
    if (response.ok && answer === null && (text || response.status === 201)) throw new Error("the response is unreadable");
    if (response.status === 401 && mayPrompt && askForToken(token)) return ask(method, path, request);
    return {
      ok: response.ok,
      status: response.status,
      body: answer,
      replayed: response.headers.get("idempotent-replayed") === "true",
      servedBy: response.headers.get("served-by"),
      retryAfterMs: 1000 * Number(response.headers.get("retry-after")) || 0,
      ms: took(),
      words: response.ok ? "" : explain(slug({ body: answer }), response.status, answer),
    };
  } catch {
    return { ok: false, status: 0, body: null, replayed: false, servedBy: null, retryAfterMs: 0, ms: took(), words: t("No answer. Is the shop still running?") };
  } finally {
    clearTimeout(timer);
  }
}

/** Asks for the presenter's token, except if another request has just done so. Returns whether there is a new token. */
function askForToken(used, why = t("This needs the presenter's token.")) {
  if (tabStorage.getItem("presenter-token") === used) {
    const where = t("The shop has printed it at its start, or has read it from PRESENTER_TOKEN. Behind a tunnel or proxy, start the shop with --public-url. On Kubernetes, see helm status. Under Docker Compose:");
    const words = `${why} ${where} docker compose exec boxoffice cat /secrets/presenter`;
    const entered = prompt(`${words}\n\n${t("Presenter's token:")}`)?.trim();
    if (!entered) return false;
    tabStorage.setItem("presenter-token", entered);
  }
  return tabStorage.getItem("presenter-token") !== used;
}

function parse(text) {
  try {
    // An amount may have more digits than a number keeps.
    return JSON.parse(text, (name, value, read) => (name === "amount_minor" && value > Number.MAX_SAFE_INTEGER && read ? BigInt(read.source) : value));
  } catch {
    return null;
  }
}

/** Returns the name of an error, for example `sold-out`. */
export const slug = (answer) => answer.body?.type?.split("/").pop() ?? "";

/** Creates a random key. `crypto.randomUUID` does not work over HTTP from another machine. */
export function freshKey() {
  const bytes = crypto.getRandomValues(new Uint8Array(12));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
