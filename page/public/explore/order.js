// An order of the view "Buy": its purchase key, the shop's responses to it, and its ticket.
//
// The key belongs to the order, and not to a click. That is why the shop can recognize a double click.
// The tab stores its orders, because a new key after a reload would charge the card again.

import { ask, freshKey, slug } from "../api.js";
import { make } from "../dom.js";
import { money } from "../price.js";
import { tabStorage } from "../storage.js";
import { STRATEGIES } from "../strategy-list.js";
import { judgeSeat } from "../verdicts.js";
import { explain, t } from "../words.js";

/**
 * @typedef {{
 *   ok: boolean,
 *   status: number,
 *   body: any,
 *   ms: number,
 *   replayed: boolean,
 *   retryAfterMs: number,
 *   servedBy: string | null,
 * }} ShopResponse
 * @typedef {import("../phone/sale.js").Completed & {
 *   id: string,
 *   status: string,
 *   reason?: string,
 *   tickets: object[],
 * }} Purchase
 * @typedef {import("./catalog.js").Event} Event
 */

/** These charge strategies make one purchase of two requests, however those overlap. */
const SAFE = ["raft", "unique"];
const STORED = "orders";

/**
 * Whether the shop guarantees that it did nothing, by the rule of `Problem::failure` in Rust. A proxy's
 * response has no slug, and guarantees nothing.
 * @param {ShopResponse} response
 */
function didNothing(response) {
  const isUnknown =
    !slug(response) || slug(response).endsWith("-unknown") || response.body.outcome === "unknown";
  return response.status === 503 && response.retryAfterMs > 0 && !isUnknown;
}

/** @type {(response: ShopResponse) => boolean} Whether this request may have bought, or may still buy. */
export const isOpen = (response) =>
  (response.status !== 201 && !slug(response)) ||
  (response.status >= 500 && !didNothing(response)) ||
  slug(response) === "purchase-in-progress";

/** @type {(response: ShopResponse) => boolean} A response such as 401 says nothing about an earlier try. */
const decides = (response) => [201, 402, 409, 422].includes(response.status) && !isOpen(response);

/** @type {(response: ShopResponse) => boolean} The shop also says `sold-out` if a smaller order would succeed. */
export const hasTooFewSeats = (response) =>
  slug(response) === "sold-out" && response.body.lines?.[0]?.available > 0;

/** @type {(response: ShopResponse) => string} */
export function whyRefused(response) {
  if (!hasTooFewSeats(response)) return explain(slug(response), response.status, response.body);
  const [{ requested, available }] = response.body.lines;
  return available === 1
    ? t("You asked for {0} seats, but only 1 was free.", requested)
    : t("You asked for {0} seats, but only {1} were free.", requested, available);
}

export class Order {
  key = freshKey();
  eventId = "";
  /** @type {Record<string, string>} The form. Every request of this order sends the same. */
  fields = {};
  sent = 0;
  /** The requests that are in progress. */
  waiting = 0;
  /** @type {ShopResponse[]} */
  responses = [];
  /** @type {Record<string, Purchase | undefined>} The shop's records, by id, as they were last read. */
  purchases = {};
  /** @type {{ purchase: Purchase, event: Event } | undefined} The event was read after the purchase. */
  reading;

  /** @returns {Order[]} The orders that this tab has sent before the page was loaded. */
  static recall() {
    /** @type {object[]} */
    const stored = JSON.parse(tabStorage.getItem(STORED) ?? "[]", (_, value) =>
      value?.bigint ? BigInt(value.bigint) : value,
    );
    return stored.map((order) => Object.assign(new Order(), order));
  }

  /** @param {Order[]} orders */
  static store(orders) {
    const lasting = orders.map((order) => ({ ...order, waiting: 0, reading: undefined }));
    const text = JSON.stringify(lasting, (_, value) =>
      typeof value === "bigint" ? { bigint: String(value) } : value,
    );
    tabStorage.setItem(STORED, text);
  }

  /** Whether the shop may have sold, or may still sell, without the page knowing it. */
  get isUnresolved() {
    if (!this.purchaseId) return this.isUnknown;
    return !this.responses.some(decides) && (this.purchase?.status ?? "pending") === "pending";
  }

  /** Whether only another request can tell what the shop has done. */
  get isUnknown() {
    const { sent, responses, purchaseId } = this;
    // A reload loses the responses to the requests in progress.
    return !purchaseId && !responses.some(decides) && (responses.length < sent || responses.some(isOpen));
  }

  /** @returns {string | undefined} The response "in progress" also names the purchase. */
  get purchaseId() {
    const open = this.responses.some(decides) ? [] : this.responses.filter(isOpen);
    return this.purchaseIds[0] ?? open.map(({ body }) => body?.purchase_id).find(Boolean);
  }

  get purchase() {
    return this.purchases[this.purchaseId ?? ""];
  }

  /** @returns {string[]} The purchases whose status can still change. */
  get changeableIds() {
    const ids = this.purchaseIds.length ? this.purchaseIds : [this.purchaseId ?? []].flat();
    return ids.filter((id) => !["cancelled", "rejected"].includes(this.purchases[id]?.status ?? ""));
  }

  /** @returns {string[]} More than one only without a lock on the key. */
  get purchaseIds() {
    return [...new Set(this.responses.flatMap(({ body }) => body?.id ?? []))];
  }

  /** Whether a request without a result may have made a second purchase, which the page cannot see. */
  get mayHaveUnseenPurchase() {
    const lost = this.responses.filter(
      (response) => isOpen(response) && !response.body?.id && !response.body?.purchase_id,
    );
    const isUnsafe = this.responses.some(({ body }) => body?.id && !SAFE.includes(body.charge_strategy));
    return isUnsafe && (lost.length > 0 || this.responses.length < this.sent);
  }

  async send() {
    const { buyer, quantity, card, strategy } = this.fields;
    const body = { buyer, card, items: [{ event_id: this.eventId, quantity: Number(quantity) }] };
    const headers = { "idempotency-key": this.key, "lock-strategy": strategy };
    this.sent++;
    this.waiting++;
    this.responses.push(await ask("POST", "/v1/purchases", { headers, body }));
    this.waiting--;
  }

  /** Says what the shop has made of several requests with this key, as soon as all have a response. */
  explain() {
    const { sent, responses, purchaseIds } = this;
    if (sent < 2 || this.waiting) return "";
    if (purchaseIds.length > 1) {
      return t(
        "{0} requests, {1} purchases: without a distributed lock, several read that the key was new.",
        sent,
        purchaseIds.length,
      );
    }
    if (this.mayHaveUnseenPurchase) {
      return t(
        "A response was lost, and this strategy can buy more than once. The audit counts the charges.",
      );
    }
    const bought = responses.find(({ body }) => body?.id);
    if (!bought) {
      return responses.at(-1)?.replayed ? t("The shop repeats its first response to this order.") : "";
    }
    const once = t(
      "{0} requests, one purchase: they had the same purchase key, so the shop processed it only once.",
      sent,
    );
    return SAFE.includes(bought.body.charge_strategy)
      ? once
      : `${once} ${t("This strategy does not promise it.")}`;
  }
}

/** @type {(order: Order) => HTMLElement} Draws the ticket, or says why there is none. */
export function drawOutcome(order) {
  const { reading, fields } = order;
  if (reading?.purchase.status === "completed") {
    const isProtected = STRATEGIES.some(({ name, isSafe }) => name === fields.strategy && isSafe);
    return drawTicket(reading.purchase, reading.event, isProtected);
  }
  const [headline, ...reasons] = whyNoTicket(order);
  return make("div", {}, make("h3", {}, headline), make("p", {}, reasons.join(" ")));
}

/** @type {(order: Order) => string[]} Returns a headline, and the sentences below it. */
function whyNoTicket({ reading, responses, waiting, purchaseId, isUnknown }) {
  if (reading?.purchase.status === "cancelled") {
    return [
      t("Your purchase was cancelled."),
      reading.purchase.reason === "payment-voided"
        ? t(
            "The shop responded “bought” when the money was reserved on the card. That reservation expired, so no money was taken.",
          )
        : t("The shop keeps none of your money."),
      reading.event.resell_cancelled ? "" : t("This event still counts cancelled seats as sold."),
    ];
  }
  if (reading?.purchase.status === "rejected") {
    return sentencesOf(explain(reading.purchase.reason ?? "purchase-refused"));
  }
  const response = responses.find(decides) ?? (waiting ? undefined : responses.at(-1));
  if (!response || purchaseId) return [t("Waiting for the shop…")];
  if (isUnknown) {
    return [t("No ticket yet"), t("The result is not known. Press “Buy” to send the same order again.")];
  }
  if (didNothing(response)) {
    return [t("No ticket"), t("The shop did not take the order, and charged nothing.")];
  }
  if (hasTooFewSeats(response)) {
    return [t("Not enough seats"), whyRefused(response), t("Order fewer tickets.")];
  }
  return sentencesOf(whyRefused(response));
}

/** @param {string} text */
const sentencesOf = (text) => text.split(/(?<=\.) /);

/**
 * Draws a ticket like that of a phone.
 * @type {(purchase: Purchase, event: Event, isProtected: boolean) => HTMLElement}
 */
function drawTicket({ buyer, amount, tickets, timings }, event, isProtected) {
  // This view does not know the other buyers' seats. So the ticket is green only while the stock adds up.
  const room = { event, read_at: "", is_protected: true, counted: 0, repeated: [] };
  const { look, number } = judgeSeat(room, { available_read: timings?.available_read });
  // A number read from a wrong stock may repeat, which would put the blame on a protected purchase.
  const showsNumber = number && (look === "good" || !isProtected);
  const seat = showsNumber ? t("Seat {0}", number) : t("Your seat");
  const isOne = tickets.length === 1;
  const alone = isOne ? t("The seat is yours alone.") : t("The seats are yours alone.");
  const doubt = isProtected
    ? t("This purchase was protected. Others made the seat count wrong.")
    : t("Without protection, another ticket may have the same seat.");
  return make(
    "div",
    { "class": "ticket", "data-look": look },
    make(
      "p",
      {},
      make("span", {}, t("Your ticket · {0}", money(amount))),
      make("b", {}, isOne ? seat : t("{0} seats", tickets.length)),
      make("span", { translate: "no" }, buyer),
    ),
    make("p", {}, look === "good" ? alone : doubt),
  );
}
