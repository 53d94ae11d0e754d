// This phone's purchase in one sale to the room.
//
// An order has one purchase key (the header Idempotency-Key), and is stored before it is sent. So a second
// tap, a second tab, a reload and a lost reply all repeat the same order, and the phone buys once.

import { ask, freshKey, slug } from "../api.js";
import { sleep } from "../view.js";
import { needsRetry, read, recall, remember } from "./device.js";

/**
 * @typedef {{ buyer: string, key: string, id?: string, isSoldOut?: boolean }} Order `id` is that of the
 *   purchase, once the shop has named it
 */

const RETRY_MIN_MS = 1000;
/**
 * Longer than the box office's default timeout of 100 seconds. A phone that gave up earlier would lose its
 * place in the admission queue.
 */
const TIMEOUT_MS = 115_000;

/** @type {(reply: import("./device.js").Reply) => boolean} Whether to send the order again with its key. */
const isUndecided = (reply) =>
  needsRetry(reply) || reply.status === 202 || slug(reply) === "purchase-in-progress";

export class Purchase {
  /** @type {import("./device.js").Reply | undefined} The shop's last response about the purchase. */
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
   * @param {boolean} hasSeats whether the last reading of the room had a free seat
   */
  async refresh(hasSeats) {
    const { order } = this;
    if (order?.isSoldOut) {
      // The room is cached, and may be older than the refusal. The event is not.
      const isFree = hasSeats && (await read(`/v1/events/${this.eventId}`)).body?.available > 0;
      // The shop stores a refusal under its purchase key, so the next try needs a new one.
      if (isFree && order.key === this.order?.key) this.order = null;
      return;
    }
    if (order && !order.id) this.send(order);
    if (!order?.id) return;
    const reply = await read(`/v1/purchases/${order.id}`);
    if (order.id !== this.order?.id) return;
    this.failure = reply.words;
    if (reply.ok || !this.reply?.ok) this.reply = reply;
  }

  /** @param {Order} order */
  async send({ buyer, key, id }) {
    if (this.isSending) return;
    const body = { buyer, items: [{ event_id: this.eventId, quantity: 1 }], card: "card_ok" };
    const post = () =>
      ask("POST", "/v1/purchases", {
        headers: { "idempotency-key": key },
        body,
        timeoutMs: TIMEOUT_MS,
      });
    this.order = { buyer, key, id };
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
    // A sold-out order is kept until a seat is free, so that the audit counts this buyer once.
    if (slug(reply) === "sold-out") this.order = { buyer, key, isSoldOut: true };
    else this.order = reply.ok ? { buyer, key, id: reply.body.id } : null;
    this.reply = reply;
    this.isSending = false;
    this.isBackingOff = false;
    this.onChange();
    this.onOutcome();
  }
}
