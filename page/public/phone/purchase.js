// This phone's purchase in one sale to the room.
//
// An order has one purchase key (the header Idempotency-Key), and is stored before it is sent. So a second
// tap, a second tab, a reload and a lost reply all repeat the same order, and the phone buys once.

import { ask, freshKey, slug } from "../api.js";
import { sleep } from "../view.js";
import { needsRetry, read, recall, remember } from "./device.js";

/**
 * @typedef {{ buyer: string, key: string, id?: string }} Order `id` is that of the purchase, once the shop
 *   has named it
 */

const RETRY_MIN_MS = 1000;
/**
 * Longer than the front door's default timeout of 100 seconds. A phone that gave up earlier would lose its
 * place in the admission queue.
 */
const TIMEOUT_MS = 115_000;

/**
 * Whether the order must be sent again with its key. An error without a slug comes from a proxy or a tunnel,
 * and says nothing about an earlier attempt whose reply was lost.
 * @param {import("./device.js").Reply} reply
 */
function isUndecided(reply) {
  const isFromProxy = !reply.ok && !slug(reply);
  return needsRetry(reply) || isFromProxy || reply.status === 202 || slug(reply) === "purchase-in-progress";
}

export class Purchase {
  /** @type {import("./device.js").Reply | undefined} The shop's last answer about the purchase. */
  reply;
  /** Why the last reading has failed. */
  failure = "";
  isSending = false;
  /** Whether the shop has rejected the last attempt, and asked for a later one. */
  isBackingOff = false;

  /**
   * @param {string} eventId
   * @param {() => void} onChange
   * @param {() => unknown} onOutcome is called when the shop has accepted or refused an order
   */
  constructor(eventId, onChange, onOutcome) {
    this.eventId = eventId;
    this.onChange = onChange;
    this.onOutcome = onOutcome;
  }

  /** @returns {Order | null} */
  get order() {
    return recall(`order ${this.eventId}`);
  }

  set order(order) {
    remember(`order ${this.eventId}`, order);
  }

  /** @param {string} buyer */
  buy(buyer) {
    // Another tab may have sent an order.
    const { status, id } = this.reply?.body ?? {};
    const earlier = status === "cancelled" && id === this.order?.id ? null : this.order;
    this.send(earlier ?? { buyer, key: freshKey() });
  }

  /**
   * Reads the purchase again, because it can be cancelled later. Repeats an order whose outcome is unknown.
   */
  async refresh() {
    const { order } = this;
    if (order && !order.id) this.send(order);
    if (!order?.id) return;
    const reply = await read(`/v1/purchases/${order.id}`);
    if (order.id !== this.order?.id) return;
    this.failure = reply.words;
    if (reply.ok || !this.reply?.ok) this.reply = reply;
  }

  /** @param {Order} order */
  async send(order) {
    if (this.isSending) return;
    const body = { buyer: order.buyer, items: [{ event_id: this.eventId, quantity: 1 }], card: "card_ok" };
    const post = () =>
      ask("POST", "/v1/purchases", {
        headers: { "idempotency-key": order.key },
        body,
        timeoutMs: TIMEOUT_MS,
      });
    this.order = order;
    this.isSending = true;
    this.failure = "";
    this.onChange();
    let reply = await post();
    while (isUndecided(reply)) {
      this.isBackingOff = needsRetry(reply) && reply.retryAfterMs > 0;
      this.onChange();
      await sleep(Math.max(reply.retryAfterMs, RETRY_MIN_MS));
      reply = await post();
    }
    // A refusal is stored under its purchase key. If a seat becomes free, the next try needs a new one.
    this.order = reply.ok ? { ...order, id: reply.body.id } : null;
    this.reply = reply;
    this.isSending = false;
    this.isBackingOff = false;
    if (reply.ok) this.onChange();
    this.onOutcome();
  }
}
