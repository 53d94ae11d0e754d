// The view "Buy": sends purchases by hand, with any card and strategy. Shows the ticket, the event's
// seats, and each response with the current state of its purchase.

import { ask, slug } from "../api.js";
import { make, ms, say } from "../dom.js";
import { STATES, drawStock } from "../pictures/stock.js";
import { money } from "../price.js";
import { STRATEGIES } from "../strategy-list.js";
import { fill, find, whileShown } from "../view.js";
import { t } from "../words.js";
import * as audit from "./audit.js";
import { describeWrongStock, readEvent } from "./catalog.js";
import { chosen, keepChoice, menu, refresh as refreshMenu } from "./events.js";
import { onSubmit, readName } from "./forms.js";
import { succeeded } from "./notice.js";
import { Order, drawOutcome, hasTooFewSeats, isOpen, whyRefused } from "./order.js";

/** @typedef {import("./order.js").ShopResponse} ShopResponse */

const ORDERS_MAX = 20;
const BUYER_BYTES_MAX = 128;
const REFRESH_MS = 400;
const TIMEOUT_MS = 3000;
const DOUBLE_CLICK_MS = 500;
/** @type {Record<string, string[] | undefined>} The colour and the words for a purchase's status. */
const STATUSES = {
  pending: ["unsure", t("in progress")],
  completed: ["good", t("bought")],
  rejected: ["bad", t("no ticket")],
  cancelled: ["unsure", t("bought, then cancelled")],
  // The shop counts a purchase as rejected if it was cancelled before it got tickets.
  stopped: ["unsure", t("cancelled")],
};
const form = /** @type {HTMLFormElement} */ (find("#buy"));
/** The orders that this tab has sent, the oldest first. */
let orders = Order.recall();
/** @type {Order[]} These stay in sight, because they were unresolved when the event was chosen. */
let carried = [];
/** The next new order. The form shows its key before it is sent. */
let draft = new Order();
/** @type {Map<ShopResponse, HTMLElement>} A row stays in place, because a replaced button loses clicks. */
const rows = new Map();
let refreshes = 0;
let scrollTimer = 0;

export function start() {
  find("#buy .strategies").append(
    ...STRATEGIES.map(({ name, label }) =>
      make("option", { value: name, selected: name === "raft" }, t(label)),
    ),
  );
  resume();
  form.addEventListener("input", draw);
  menu.addEventListener("change", () => {
    find("#stock").hidden = true;
    carried = orders.filter((order) => order.isUnresolved);
    draw();
  });
  onSubmit("#buy", send);
  // All tabs of a browser share one stream, so it cannot have the stock of this tab's event.
  whileShown(find("#sale"), REFRESH_MS, async () => menu.value && refresh());
}

/** Removes the ticket and the responses, but no unresolved order. The last order stays with those. */
export function clear() {
  const kept = orders.filter((order) => order.isUnresolved || order === orders.at(-1));
  orders = kept.some((order) => order.isUnresolved) ? kept : [];
  draw();
}

const shownOrders = () => orders.filter((order) => order.eventId === chosen || carried.includes(order));

/** The outcome is that of the very last order if it is in sight, or else of the event's last one. */
const lastOrder = () =>
  shownOrders()
    .filter((order) => order === orders.at(-1) || order.eventId === chosen)
    .at(-1);

/** Continues with the order from before a reload, unless the address names another event. */
function resume() {
  carried = orders.filter((order) => order.isUnresolved);
  const last = orders.filter(({ eventId }) => !chosen || eventId === chosen).at(-1);
  if (last) putInForm(last);
  if (last?.isUnknown) sendRequest(last);
  draw();
}

/** @param {Order} order */
function putInForm({ eventId, fields }) {
  for (const [name, value] of Object.entries(fields)) form[name].value = value;
  menu.value = eventId;
  keepChoice(eventId);
}

/** @type {(order: Order) => boolean} */
const isInForm = ({ eventId, fields }) =>
  eventId === chosen && Object.entries(fields).every(([name, value]) => form[name].value === value);

/**
 * Returns the order that "Buy" sends. A changed form is a new order, but only once the last one is resolved:
 * until then, a new key or another buyer could charge twice.
 */
function orderToSend() {
  const last = lastOrder();
  return last && (last.isUnresolved || isInForm(last)) ? last : draft;
}

/** @param {Record<string, string>} fields `another` and `copies` come from the pressed button */
function send({ another, copies = "1", ...fields }) {
  const order = another ? draft : orderToSend();
  if (order === draft) {
    if (!menu.value) return say(find("#event-notice"), t("Choose or create an event first."));
    const buyer = readName(form.buyer, BUYER_BYTES_MAX);
    if (!buyer) return;
    Object.assign(draft, { eventId: menu.value, fields: { ...fields, buyer } });
    orders = [...orders, draft].slice(-ORDERS_MAX);
    draft = new Order();
  }
  putInForm(order);
  if (!menu.value) refreshMenu();
  audit.prefer(order.eventId);
  for (let sent = 0; sent < Number(copies); sent++) sendRequest(order);
  // The button must stay in its place for the second half of a double click.
  clearTimeout(scrollTimer);
  scrollTimer = setTimeout(scrollToOutcome, DOUBLE_CLICK_MS);
}

/** @param {Order} order */
function sendRequest(order) {
  order.send().then(draw);
  draw();
}

/** @type {(order: Order, id: string) => Promise<void>} */
async function cancel(order, id) {
  const response = await ask("POST", `/v1/purchases/${id}/cancel`);
  if (succeeded(response)) await readPurchase(order, id);
  draw();
}

/** On a narrow screen, the outcome is below the form. */
function scrollToOutcome() {
  const outcome = find("#outcome");
  if (outcome.getBoundingClientRect().top > innerHeight / 2) outcome.scrollIntoView();
}

/** Draws the orders, and stores them for a reload. */
function draw() {
  Order.store(orders);
  const shown = shownOrders();
  const last = lastOrder();
  say(find("#key"), orderToSend().key);
  find("#buy-again").toggleAttribute("disabled", !last);
  fill(find("#ticket"), last ? [drawOutcome(last)] : []);
  const warning = t("Until this order has a result, “Buy” repeats it without your changes.");
  say(find("#repeated"), last?.isUnresolved && !isInForm(last) ? warning : (last?.explain() ?? ""));
  find("#no-responses").hidden = Boolean(last);
  for (const order of shown) for (const response of order.responses) drawRow(order, response);
  for (const [response, row] of rows) {
    if (shown.some(({ responses }) => responses.includes(response))) continue;
    row.remove();
    rows.delete(response);
  }
}

/** @type {(order: Order, response: ShopResponse) => void} A stored response stays 201, so the record decides. */
function drawRow(order, response) {
  const row = rows.get(response) ?? make("li");
  if (!rows.has(response)) find("#responses").prepend(row);
  rows.set(response, row);
  // The other requests of an order can tell what has become of an open one.
  const id =
    response.body?.id ?? (isOpen(response) && !order.mayHaveUnseenPurchase ? order.purchaseId : undefined);
  const status = id && (order.purchases[id]?.status ?? (response.status === 201 ? "completed" : "pending"));
  const rejected = hasTooFewSeats(response) ? t("not enough seats") : t("no ticket");
  const isStopped = (order.purchases[id]?.reason ?? slug(response)) === "purchase-cancelled";
  const withoutRecord = isOpen(response) ? ["unsure"] : ["bad", rejected];
  const [look, state] = STATUSES[isStopped ? "stopped" : status] ?? withoutRecord;
  const isRepeated = status === "completed" && (response.replayed || !response.ok);
  const heading = [response.status || t("no answer"), isRepeated ? t("the same purchase") : state];
  const canCancel = status === "completed" || status === "pending";
  const canRetry = isOpen(response) && order.isUnknown && order !== lastOrder();
  row.dataset.look = look;
  fill(row, [
    make("b", { class: "status", title: slug(response) }, heading.filter(Boolean).join(" · ")),
    make("small", {}, `${t("purchase key {0}", order.key.slice(0, 6))}… · ${order.fields.strategy}`),
    response.replayed ? make("b", {}, t("replayed")) : make("small", {}, ms(response.ms)),
    make("p", {}, describe(order, response)),
    ...(id
      ? [make("small", { class: "id" }, t("Purchase id"), " ", make("code", { translate: "no" }, id))]
      : []),
    ...(canCancel ? [rowButton(t("Cancel"), () => cancel(order, id))] : []),
    ...(canRetry ? [rowButton(t("Send again"), () => sendRequest(order))] : []),
  ]);
}

/** @type {(label: string, action: () => void) => HTMLElement} */
function rowButton(label, action) {
  const button = make("button", { type: "button" }, label);
  button.addEventListener("click", () => {
    // The button is about to disappear, and would take the keyboard's focus with it.
    find("#responses").focus({ preventScroll: true });
    action();
  });
  return button;
}

/** @type {(order: Order, response: ShopResponse) => string} */
function describe(order, response) {
  const { ok, status, body, servedBy } = response;
  if (status === 0) return t(order.isUnknown ? "The result is not known." : "This request got no response.");
  if (status === 202) return t("The purchase was still in progress when the shop responded.");
  if (slug({ body }) === "purchase-in-progress") {
    return t("Another request with this key was still running, so this one has bought nothing.");
  }
  if (!ok || !body) return whyRefused(response);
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

/**
 * Also reads the purchases, because the shop can complete or cancel them after its response. The earlier ones
 * take turns, so that a long list sends no more requests than a short one.
 */
async function refresh() {
  const last = lastOrder();
  const all = shownOrders().flatMap((order) => order.changeableIds.map((id) => ({ order, id })));
  const earlier = all.filter(({ id }) => id !== last?.purchaseId);
  const turn = earlier[refreshes++ % earlier.length];
  const due = all.filter((it) => it === turn || !earlier.includes(it));
  await Promise.all(due.map(({ order, id }) => readPurchase(order, id)));
  const purchase = last?.purchase;
  const stock = await readEvent(menu.value, TIMEOUT_MS);
  find("#stock").hidden = !stock.ok || stock.body.id !== menu.value;
  if (stock.ok) showStock(stock.body);
  if (last && purchase) {
    const { ok, body: event } =
      last.eventId === stock.body?.id ? stock : await readEvent(last.eventId, TIMEOUT_MS);
    last.reading = ok ? { purchase, event } : undefined;
  }
  draw();
}

/** @type {(order: Order, id: string) => Promise<void>} */
async function readPurchase(order, id) {
  const response = await ask("GET", `/v1/purchases/${id}`, { timeoutMs: TIMEOUT_MS });
  // A slow read must not undo a cancellation that a later one has seen.
  if (response.body?.id === id && order.changeableIds.includes(id)) order.purchases[id] = response.body;
  // The shop's databases are newer than this order, and so than the ones before it.
  if (slug(response) === "purchase-not-found" && !order.isUnresolved) {
    orders = orders.slice(orders.indexOf(order) + 1);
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
