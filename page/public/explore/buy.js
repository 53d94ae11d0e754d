// The view "Buy": sends purchases by hand, with any card and strategy. Shows the ticket, the event's
// seats, and each answer.

import { ask, slug } from "../api.js";
import { make, ms, say } from "../dom.js";
import { STATES, drawStock } from "../pictures/stock.js";
import { money } from "../price.js";
import { STRATEGIES } from "../strategy-list.js";
import { fill, find, whileShown } from "../view.js";
import { ifEnglish, t } from "../words.js";
import * as audit from "./audit.js";
import { readEvent } from "./catalog.js";
import { keepChoice, menu } from "./events.js";
import { onSubmit } from "./forms.js";
import { Order, drawTicket, isOpen } from "./order.js";

/** @typedef {import("./order.js").Answer} Answer */

const ANSWERS_MAX = 40;
const REFRESH_MS = 400;
const TIMEOUT_MS = 3000;
/** This button is disabled until the order has been sent. */
const again = /** @type {HTMLButtonElement} */ (find("#buy-again"));
/** The order in the form. */
let order = new Order();
/** @type {Order | undefined} The order that was sent last. */
let shown;

export function start() {
  find("#buy .strategies").append(
    ...STRATEGIES.map(({ name, label }) =>
      make("option", { value: name, selected: name === "raft" }, t(label)),
    ),
  );
  beginOrder();
  for (const field of document.querySelectorAll("#events, #buy [name]:not(.strategies)")) {
    field.addEventListener("change", beginOrder);
  }
  // A stored answer must not pass for that of another strategy. But an open order keeps its key, because a
  // new one could charge twice.
  find("#buy .strategies").addEventListener("change", () => order.isDecided && beginOrder());
  menu.addEventListener("change", () => {
    find("#stock").hidden = true;
    clear();
  });
  onSubmit("#buy", send);
  // All tabs of a browser share one stream, so it cannot have the stock of this tab's event.
  whileShown(find("#sale"), REFRESH_MS, async () => menu.value && refresh());
}

/** Removes the ticket and the answers. */
export function clear() {
  if (order.isDecided) beginOrder();
  show(undefined);
  find("#answers").replaceChildren();
}

function beginOrder() {
  order = new Order();
  say(find("#key"), order.key);
  again.disabled = true;
}

/** @param {Order | undefined} sent */
function show(sent) {
  if (sent !== shown) fill(find("#ticket"), []);
  shown = sent;
  say(find("#repeated"), shown?.explain() ?? "");
}

/** @param {Record<string, string>} fields `another` and `copies` come from the pressed button */
function send({ buyer, quantity, card, strategy, another, copies = "1" }) {
  if (!menu.value) return say(find("#event-notice"), t("Choose or create an event first."));
  if (another) beginOrder();
  again.disabled = false;
  keepChoice();
  audit.prefer(menu.value);
  const body = { buyer, card, items: [{ event_id: menu.value, quantity: Number(quantity) }] };
  const label = `${t("purchase key {0}", order.key.slice(0, 6))}… · ${strategy}`;
  for (let sent = 0; sent < Number(copies); sent++) {
    order.send(body, strategy).then((answer) => {
      addAnswer(answer, label);
      show(shown);
    });
  }
  show(order);
}

/** @type {(answer: Answer, label: string) => void} */
function addAnswer(answer, label) {
  const { status } = answer;
  const name = slug(answer);
  const bought = answer.replayed ? t("the same purchase") : t("bought");
  const heading = [status || t("no answer"), status === 201 ? bought : ifEnglish(name)]
    .filter(Boolean)
    .join(" · ");
  find("#answers").prepend(
    make(
      "li",
      { "data-look": status === 201 ? "good" : isOpen(answer) ? "unsure" : "bad" },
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
  if (status === 0) return t("The result is not known. Press “Buy” to send the same order again.");
  if (status === 202) {
    return t("Not finished yet. The shop continues. Press “Buy” to ask for the result.");
  }
  if (slug({ body }) === "purchase-in-progress") {
    return t("Another request with this key was still running, so this one has bought nothing.");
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

/** Also reads the purchase again, because the shop can complete or cancel it after its answer. */
async function refresh() {
  const asked = shown;
  const id = asked?.purchaseIds[0];
  const purchase = id ? await ask("GET", `/v1/purchases/${id}`, { timeoutMs: TIMEOUT_MS }) : undefined;
  const { ok, body: event } = await readEvent(menu.value, TIMEOUT_MS);
  find("#stock").hidden = !ok || event.id !== menu.value;
  fill(find("#ticket"), ok && purchase?.ok && asked === shown ? [drawTicket(purchase.body, event)] : []);
  if (ok) showStock(event);
}

/** @param {import("./catalog.js").Event} event */
function showStock(event) {
  say(
    find("#stock-words"),
    `${t("{0} of {1} left", Math.max(event.available, 0), event.capacity)} · ${money(event.price)}`,
  );
  fill(find("#stock-picture"), [drawStock(event)]);
  for (const state of STATES) say(find(`#stock-${state}`), String(event[state]));
  find("#stock-oversold").dataset.look = event.oversold ? "bad" : "";
}
