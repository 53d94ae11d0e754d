// The page for one buyer on a phone. Each form has one Idempotency-Key, so a form that is sent twice buys once.

import { ask, freshKey, slug } from "./api.js";
import { byId, say } from "./dom.js";
import { whileShown } from "./view.js";
import * as vote from "./vote.js";
import { t, translate } from "./words.js";

const REFRESH_MS = 2000;
const RETRY_MS = 1000;
let event = null;
/** The last answer about this phone's purchase of the event, if there is one. */
let answer = null;
let isBuying = false;

/** The order of this phone for an event. It is stored before it is sent, so that a reload finds its result. */
const orderOf = (eventId) => JSON.parse(localStorage.getItem(`order ${eventId}`));
const saveOrder = (eventId, order) => localStorage.setItem(`order ${eventId}`, JSON.stringify(order));

/** Reads the newest sale for phones, and this phone's purchase. */
async function refresh() {
  let found = await ask("GET", "/v1/events?limit=100");
  let newest = found.body?.events?.find(({ id }) => id.startsWith("room-"));
  // Many newer events may have pushed the sale out of the list.
  if (found.ok && !newest && localStorage.getItem("room")) {
    found = await ask("GET", `/v1/events/${localStorage.getItem("room")}`);
    if (found.ok) newest = found.body;
  }
  if (!found.ok && found.status !== 404) return say(byId("sale"), t(found.words));
  if (newest?.id !== event?.id) answer = null;
  event = newest;
  localStorage.setItem("room", event?.id ?? "");
  const order = event && orderOf(event.id);
  if (order?.id) {
    const purchase = await ask("GET", `/v1/purchases/${order.id}`);
    if (purchase.ok || !answer) answer = purchase;
  } else if (order) send(event.id, order);
  show();
}

function show() {
  const { capacity, sold, oversold } = event ?? {};
  const stock = t("Seats: {0}. Sold: {1}.", capacity, sold) + (oversold ? ` ${t("Oversold")}: ${oversold}.` : "");
  say(byId("sale"), event ? stock : t("The sale has not started yet."));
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
    return [timings.available_read ? t("You have seat {0}.", event.capacity - timings.available_read + 1) : t("You have a ticket."), "good", false];
  }
  if (status) return [t("Your purchase was cancelled."), "bad", hasSeats];
  if (answer && slug(answer) !== "sold-out") return [t(answer.words), "bad", !orderOf(event.id)];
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
vote.start();
byId("buy").elements.buyer.value = localStorage.getItem("buyer") ?? "";
byId("buy").addEventListener("submit", buy);
whileShown(document.body, REFRESH_MS, refresh);
