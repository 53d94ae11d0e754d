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
import { describeWrongStock, readEvent } from "./catalog.js";
import { chosen, keepChoice, menu } from "./events.js";
import { onSubmit } from "./forms.js";
import { Order, drawOutcome, hasTooFewSeats, isOpen, whyRefused } from "./order.js";

/** @typedef {import("./order.js").Answer} Answer */

const ANSWERS_MAX = 40;
const REFRESH_MS = 400;
const TIMEOUT_MS = 3000;
const DOUBLE_CLICK_MS = 500;
/** This button is disabled until the order has been sent. */
const again = /** @type {HTMLButtonElement} */ (find("#buy-again"));
/** The order in the form. */
let order = new Order();
/** @type {Order | undefined} The order that was sent last. */
let shown;
let scrollTimer = 0;

export function start() {
  find("#buy .strategies").append(
    ...STRATEGIES.map(({ name, label }) =>
      make("option", { value: name, selected: name === "raft" }, t(label)),
    ),
  );
  beginOrder();
  resumeOrder();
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
  putInForm(new Order());
}

/** @param {Order} next */
function putInForm(next) {
  order = next;
  for (const [name, value] of Object.entries(order.fields)) {
    /** @type {HTMLInputElement} */ (find(`#buy [name=${name}]`)).value = value;
  }
  say(find("#key"), order.key);
  again.disabled = !order.sent;
}

/** Continues with the order from before a reload, unless the address names another event. */
function resumeOrder() {
  const stored = Order.recall();
  if (!stored || (chosen && chosen !== stored.eventId)) return;
  keepChoice(stored.eventId);
  putInForm(stored);
  for (const answer of order.answers) addAnswer(answer, order.key);
  if (order.isUnknown) sendRequest(order);
  show(order);
}

/** @param {Order | undefined} sent */
function show(sent) {
  shown = sent;
  (shown ?? order).store();
  fill(find("#ticket"), shown ? [drawOutcome(shown)] : []);
  say(find("#repeated"), shown?.explain() ?? "");
  find("#no-answers").hidden = Boolean(shown);
}

/** @param {Record<string, string>} fields `another` and `copies` come from the pressed button */
function send({ another, copies = "1", ...fields }) {
  if (!menu.value) return say(find("#event-notice"), t("Choose or create an event first."));
  if (another) beginOrder();
  again.disabled = false;
  keepChoice();
  audit.prefer(menu.value);
  order.eventId = menu.value;
  order.fields = fields;
  for (let sent = 0; sent < Number(copies); sent++) sendRequest(order);
  show(order);
  // The button must stay in its place for the second half of a double click.
  clearTimeout(scrollTimer);
  scrollTimer = setTimeout(scrollToOutcome, DOUBLE_CLICK_MS);
}

/** @param {Order} sent */
async function sendRequest(sent) {
  addAnswer(await sent.send(), sent.key);
  show(shown);
}

/** On a narrow screen, the outcome is below the form. */
function scrollToOutcome() {
  const outcome = find("#outcome");
  if (outcome.getBoundingClientRect().top > innerHeight / 2) outcome.scrollIntoView();
}

/** @type {(answer: Answer, key: string) => void} */
function addAnswer(answer, key) {
  const { status, strategy, body } = answer;
  const label = `${t("purchase key {0}", key.slice(0, 6))}… · ${strategy}`;
  const name = slug(answer);
  const bought = answer.replayed ? t("the same purchase") : t("bought");
  const rejected = hasTooFewSeats(answer) ? t("not enough seats") : ifEnglish(name);
  const heading = [status || t("no answer"), status === 201 ? bought : rejected].filter(Boolean).join(" · ");
  find("#answers").prepend(
    make(
      "li",
      {
        "data-look": status === 201 ? "good" : isOpen(answer) ? "unsure" : "bad",
        "data-bought": status === 201 && body.id,
      },
      make("b", { class: "status", title: name }, heading),
      make("small", {}, label),
      answer.replayed ? make("b", {}, t("replayed")) : make("small", {}, ms(answer.ms)),
      make("p", {}, describe(answer)),
    ),
  );
  find("#answers").children[ANSWERS_MAX]?.remove();
}

/** @type {(answer: Answer) => string} */
function describe(answer) {
  const { ok, status, body, servedBy } = answer;
  // The list keeps its answers, so this one must stay true when the shop is back.
  if (status === 0) return t("The result is not known. Press “Buy” to send the same order again.");
  if (status === 202) {
    return t("Not finished yet. The shop continues. Press “Buy” to ask for the result.");
  }
  if (slug({ body }) === "purchase-in-progress") {
    return t("Another request with this key was still running, so this one has bought nothing.");
  }
  if (!ok) return whyRefused(answer);
  const waited = body.timings && t("{0} ms waiting for locks", body.timings.lock_wait_ms.toFixed(1));
  const queuedMs = body.timings?.admission_wait_ms;
  const queued = queuedMs >= 1 && t("{0} ms in the admission queue", queuedMs.toFixed(1));
  return [
    `${t("Tickets")}: ${body.tickets?.length ?? 0}`,
    body.amount && money(body.amount),
    queued,
    waited,
    servedBy,
  ]
    .filter(Boolean)
    .join(" · ");
}

/** Also reads the purchase again, because the shop can complete or cancel it after its answer. */
async function refresh() {
  const asked = shown;
  const id = asked?.purchaseId;
  const purchase = id ? await ask("GET", `/v1/purchases/${id}`, { timeoutMs: TIMEOUT_MS }) : undefined;
  const { ok, body: event } = await readEvent(menu.value, TIMEOUT_MS);
  find("#stock").hidden = !ok || event.id !== menu.value;
  if (ok) showStock(event);
  if (!asked || asked !== shown) return;
  // The stored order is older than the shop's databases.
  if (purchase?.status === 404 && asked.isDecided) return clear();
  asked.reading = ok && purchase?.ok ? { purchase: purchase.body, event } : undefined;
  if (asked.reading?.purchase.status === "cancelled") markCancelled(asked.reading.purchase.id);
  show(asked);
}

/** @param {string} purchaseId The shop's stored answer stays 201, but the list must not show a success. */
function markCancelled(purchaseId) {
  for (const row of document.querySelectorAll(`#answers [data-bought="${purchaseId}"]`)) {
    row.setAttribute("data-look", "unsure");
    say(find(".status", row), `201 · ${t("bought, then cancelled")}`);
  }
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
  const wrong = describeWrongStock(event);
  const why = t(
    "Unprotected purchases overwrote each other’s count. A lock cannot repair that later. “Oversold” counts only the tickets beyond {0}.",
    event.capacity,
  );
  say(find("#wrong-stock"), wrong && `${wrong} ${why}`);
}
