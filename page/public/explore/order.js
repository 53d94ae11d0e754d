// An order of the view "Buy": its purchase key, what the shop has answered to it, and its ticket.
//
// The key belongs to the order, and not to a click. That is why the shop can recognize a double click.

import { ask, freshKey, slug } from "../api.js";
import { make } from "../dom.js";
import { money } from "../price.js";
import { judgeSeat } from "../verdicts.js";
import { t } from "../words.js";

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
 * @typedef {import("../phone/sale.js").Completed & { status: string, tickets: object[] }} Purchase
 */

/** These charge strategies make one purchase of two requests, however those overlap. */
const SAFE = ["raft", "unique"];

/** @type {(answer: Answer) => boolean} Whether the purchase may still succeed. */
export const isOpen = (answer) =>
  [0, 202].includes(answer.status) || answer.status >= 500 || slug(answer) === "purchase-in-progress";

export class Order {
  key = freshKey();
  sent = 0;
  /** @type {Answer[]} */
  answers = [];

  /** Whether the shop has sold or refused. An answer such as 401 says nothing about an earlier try. */
  get isDecided() {
    return this.answers.some((answer) => [201, 402, 409].includes(answer.status) && !isOpen(answer));
  }

  /** @returns {string[]} More than one only without a lock on the key. */
  get purchaseIds() {
    return [...new Set(this.answers.filter(({ ok }) => ok).map(({ body }) => body.id))];
  }

  /** @type {(body: object, strategy: string) => Promise<Answer>} */
  async send(body, strategy) {
    this.sent++;
    const headers = { "idempotency-key": this.key, "lock-strategy": strategy };
    const answer = await ask("POST", "/v1/purchases", { headers, body });
    this.answers.push(answer);
    return answer;
  }

  /** Says what the shop has made of several requests with this key, as soon as all have an answer. */
  explain() {
    const { sent, answers, purchaseIds } = this;
    if (sent < 2 || answers.length < sent) return "";
    if (purchaseIds.length > 1) {
      return t(
        "{0} requests, {1} purchases: without a shared lock, several read that the key was new.",
        sent,
        purchaseIds.length,
      );
    }
    const bought = answers.find(({ ok }) => ok);
    if (!bought) return answers.at(-1)?.replayed ? t("The shop repeats its first answer to this order.") : "";
    const once = t(
      "{0} requests, one purchase: they had the same purchase key, so the shop sold only once.",
      sent,
    );
    return SAFE.includes(bought.body.charge_strategy)
      ? once
      : `${once} ${t("This strategy does not promise it.")}`;
  }
}

/**
 * Draws a ticket like that of a phone.
 * @param {Purchase} purchase
 * @param {import("./catalog.js").Event} event as it was read after the purchase
 * @returns {HTMLElement}
 */
export function drawTicket({ status, buyer, amount, tickets, timings }, event) {
  if (status !== "completed") {
    return make("p", {}, t(status === "pending" ? "Buying…" : "Your purchase was cancelled."));
  }
  // This view does not know the other buyers' seats. So the ticket is green only while the stock adds up.
  const room = { event, read_at: "", is_protected: true, counted: 0, repeated: [] };
  const { look, number } = judgeSeat(room, { available_read: timings?.available_read });
  const seat = number ? t("Seat {0}", number) : t("Your seat");
  const isOne = tickets.length === 1;
  const alone = isOne ? t("The seat is yours alone.") : t("The seats are yours alone.");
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
    make("p", {}, look === "good" ? alone : t("It may have been sold again.")),
  );
}
