// The page for one buyer on a phone. Each form has one Idempotency-Key, so a form that is sent twice buys once.

import { ask, freshKey, slug } from "./api.js";
import { byId, say } from "./dom.js";
import { explainRefusals } from "./forms.js";
import { judgeSeat } from "./verdicts.js";
import { whileShown } from "./view.js";
import * as vote from "./vote.js";
import { t, translate } from "./words.js";

const REFRESH_MS = 2000;
const RETRY_MS = 1000;
const TIMEOUT_MS = 5000;
/** The last reading of the room, its event, and why the reading after it has failed. */
let room = null;
let event = null;
let failure = "";
/** The last answer about this phone's purchase of the event, if there is one. */
let answer = null;
let isBuying = false;

/** The order of this phone for an event. It is stored before it is sent, so that a reload finds its result. */
const orderOf = (eventId) => JSON.parse(localStorage.getItem(`order ${eventId}`));
const saveOrder = (eventId, order) => localStorage.setItem(`order ${eventId}`, JSON.stringify(order));

/** Reads the newest sale for phones, and this phone's purchase. */
async function refresh() {
  const found = await ask("GET", "/v1/room", { timeoutMs: TIMEOUT_MS });
  failure = found.words;
  if (!found.ok) return show();
  // A front door that restarts forgets that the stage was cleared.
  if (found.body.cleared_at) localStorage.setItem("cleared", found.body.cleared_at);
  const isCleared = Date.parse(found.body.event?.created_at) < Date.parse(localStorage.getItem("cleared"));
  const newest = isCleared ? null : found.body.event;
  if (newest?.id !== event?.id) answer = null;
  [room, event] = [found.body, newest];
  const order = event && orderOf(event.id);
  if (order?.id) {
    const purchase = await ask("GET", `/v1/purchases/${order.id}`, { timeoutMs: TIMEOUT_MS });
    if (newest.id !== event?.id) return;
    failure = purchase.words;
    if (purchase.ok || !answer?.ok) answer = purchase;
  } else if (order) send(event.id, order);
  show();
}

function show() {
  const { capacity, sold, oversold } = event ?? {};
  const stock = t("Seats: {0}. Sold: {1}.", capacity, sold) + (oversold ? ` ${t("Oversold")}: ${oversold}.` : "");
  say(byId("sale"), failure || (event ? stock : t("The sale has not started yet.")));
  const [words, look, canBuy] = event ? state() : ["", "", false];
  byId("buy").hidden = !canBuy;
  byId("answer").className = look;
  say(byId("answer"), words);
}

/** Returns what to tell the buyer, its colour, and whether the form is of use. */
function state() {
  const { status, timings } = answer?.ok ? answer.body : {};
  const hasSeats = event.available > 0;
  if (isBuying || status === "pending") return [t("Buying…"), "", false];
  if (status === "completed") {
    const { look, number, times } = judgeSeat(room, timings);
    if (look === "bad") return [t("You have seat {0}, but it was sold {1} times.", number, times), look, false];
    const seat = number ? t("You have seat {0}.", number) : t("You have a ticket.");
    if (look === "unsure") return [`${seat} ${t("It may have been sold again.")}`, look, false];
    return [seat, failure ? "" : look, false];
  }
  if (status) return [t("Your purchase was cancelled."), "bad", hasSeats];
  if (answer && slug(answer) !== "sold-out") return [answer.words, "bad", hasSeats && !orderOf(event.id)];
  if (hasSeats) return ["", "", true];
  return [t(event.held ? "All seats are reserved. One may become free again." : "Sold out. You have paid nothing."), "bad", false];
}

function buy(submit) {
  submit.preventDefault();
  const buyer = byId("buy").elements.buyer.value.trim();
  localStorage.setItem("buyer", buyer);
  // Another tab may have sent an order.
  const earlier = answer?.body?.status === "cancelled" ? null : orderOf(event.id);
  send(event.id, earlier ?? { buyer, key: freshKey() });
}

async function send(eventId, order) {
  if (isBuying) return;
  const request = { headers: { "idempotency-key": order.key }, body: { buyer: order.buyer, items: [{ event_id: eventId, quantity: 1 }], card: "card_ok" } };
  saveOrder(eventId, order);
  isBuying = true;
  show();
  let last = await ask("POST", "/v1/purchases", request);
  while ([0, 202].includes(last.status) || last.status >= 500 || slug(last) === "purchase-in-progress") {
    await new Promise((wake) => setTimeout(wake, RETRY_MS));
    last = await ask("POST", "/v1/purchases", request);
  }
  // A refusal is stored under its key. If a seat becomes free, the next try needs a new one.
  saveOrder(eventId, last.ok ? { ...order, id: last.body.id } : null);
  if (eventId === event?.id) answer = last;
  isBuying = false;
  if (last.ok) show();
  refresh();
}

translate();
explainRefusals();
vote.start();
byId("buy").elements.buyer.value = localStorage.getItem("buyer") ?? "";
byId("buy").addEventListener("submit", buy);
whileShown(document.body, REFRESH_MS, refresh);
