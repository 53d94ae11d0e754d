// The view "Buy": sends purchases by hand, with any card and strategy. Shows each answer, and the event's
// seats.

import { ask, freshKey, slug } from "../api.js";
import { make, ms, say } from "../dom.js";
import { STATES, drawStock } from "../pictures/stock.js";
import { money } from "../price.js";
import { STRATEGIES } from "../strategy-list.js";
import { fill, find, whileShown } from "../view.js";
import { ifEnglish, t } from "../words.js";
import { menu } from "./events.js";
import { onSubmit } from "./forms.js";

/**
 * @typedef {{
 *   ok: boolean,
 *   status: number,
 *   body: any,
 *   words: string,
 *   ms: number,
 *   replayed: boolean,
 *   servedBy: string | null,
 * }} Answer
 */

const ANSWERS_MAX = 40;
const REFRESH_MS = 400;
const TIMEOUT_MS = 3000;
/** This button is disabled until the key has been sent. */
const again = /** @type {HTMLButtonElement} */ (find("#buy-again"));
let key = "";

export function start() {
  find("#buy .strategies").append(
    ...STRATEGIES.map(({ name, label }) =>
      make("option", { value: name, selected: name === "raft" }, t(label)),
    ),
  );
  renewKey();
  find("#new-key").addEventListener("click", renewKey);
  // A key belongs to one request, so a changed request needs a new key. The strategy is only a header.
  for (const field of document.querySelectorAll("#events, #buy [name]:not(.strategies)")) {
    field.addEventListener("change", renewKey);
  }
  menu.addEventListener("change", () => {
    find("#stock").hidden = true;
  });
  onSubmit("#buy", send);
  // All tabs of a browser share one stream, so it cannot have the stock of this tab's event.
  whileShown(find("#sale"), REFRESH_MS, async () => menu.value && readStock());
}

function renewKey() {
  key = freshKey();
  say(find("#key"), key);
  again.disabled = true;
}

/** @param {Record<string, string>} fields `repeat` and `copies` come from the pressed button */
function send({ buyer, quantity, card, strategy, repeat, copies = "1" }) {
  if (!menu.value) return say(find("#event-notice"), t("Choose or create an event first."));
  if (!repeat && !again.disabled) renewKey();
  again.disabled = false;
  const headers = { "idempotency-key": key, "lock-strategy": strategy };
  const body = { buyer, card, items: [{ event_id: menu.value, quantity: Number(quantity) }] };
  const label = `${t("purchase key {0}", key.slice(0, 6))}… · ${strategy}`;
  for (let sent = 0; sent < Number(copies); sent++) {
    ask("POST", "/v1/purchases", { headers, body }).then((answer) => addAnswer(answer, label));
  }
}

/** @type {(answer: Answer, label: string) => void} */
function addAnswer(answer, label) {
  const { status } = answer;
  const name = slug(answer);
  const isOpen = [0, 202, 503].includes(status) || name === "purchase-in-progress";
  const heading = [status || t("no answer"), status === 201 ? t("bought") : ifEnglish(name)]
    .filter(Boolean)
    .join(" · ");
  find("#answers").prepend(
    make(
      "li",
      { "data-look": status === 201 ? "good" : isOpen ? "unsure" : "bad" },
      make("b", { class: "status", title: name }, heading),
      make("small", {}, label),
      answer.replayed ? make("b", {}, t("replayed")) : make("small", {}, ms(answer.ms)),
      make("p", {}, describe(answer)),
    ),
  );
  find("#answers").children[ANSWERS_MAX]?.remove();
}

/** @type {(answer: Answer) => string} */
function describe({ ok, status, words, body, servedBy }) {
  // The list keeps its answers, so this one must stay true when the shop is back.
  if (status === 0) return t("The result is not known. Send the same request again.");
  if (status === 202) {
    return t(
      "Not finished yet. The shop continues. Send it again with the same purchase key to see the result.",
    );
  }
  if (!ok) return words;
  const waited = body.timings && t("{0} ms waiting for locks", body.timings.lock_wait_ms.toFixed(1));
  return [
    `${t("Tickets")}: ${body.tickets?.length ?? 0}`,
    body.amount && money(body.amount),
    waited,
    servedBy,
  ]
    .filter(Boolean)
    .join(" · ");
}

async function readStock() {
  const { ok, body: event } = await ask("GET", `/v1/events/${menu.value}`, { timeoutMs: TIMEOUT_MS });
  find("#stock").hidden = !ok || event.id !== menu.value;
  if (!ok) return;
  say(
    find("#stock-words"),
    `${t("{0} of {1} left", Math.max(event.available, 0), event.capacity)} · ${money(event.price)}`,
  );
  fill(find("#stock-picture"), [drawStock(event)]);
  for (const state of STATES) say(find(`#stock-${state}`), String(event[state]));
  find("#stock-oversold").dataset.look = event.oversold ? "bad" : "";
}
