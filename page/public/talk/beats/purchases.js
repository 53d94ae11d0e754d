// The beats in which Ana buys alone.

import { drawPair } from "../../pictures/pair.js";
import { drawMap } from "../../pictures/map.js";
import { drawRetry } from "../../pictures/retry.js";
import { isComplete } from "../../verdicts.js";
import { feed } from "../feed.js";
import { expect } from "../shop.js";

/**
 * @typedef {import("../shop.js").Shop} Shop
 * @typedef {import("../../pictures/retry.js").Payment} Payment
 * @typedef {{ fresh?: Payment, stable?: Payment }} Payments
 */

/** @type {import("./index.js").Play<{ bought?: import("../../pictures/map.js").Bought }>} */
export const purchase = {
  moves: [
    async (shop, facts) => {
      const headers = { "lock-strategy": "none", "charge-strategy": "none" };
      const eventId = await shop.createSale("purchase", 1, headers);
      const { timings } = await shop.buy("Ana", eventId, headers);
      const { verdict, sold, charged } = await shop.audit(eventId);
      expect(verdict === "pass" && sold === 1);
      facts.bought = { eventId, sold, charged, ms: timings.total_ms };
    },
  ],
  draw: ({ bought }) => drawMap(feed.topology, bought),
};

/** @type {(shop: Shop, payment: Payment) => Promise<import("../../price.js").Money[]>} */
async function readCharges(shop, payment) {
  const { statements } = await shop.call("GET", `/v1/audit/${payment.eventId}/statements`);
  return (payment.charges = statements[0]?.charges ?? []);
}

/**
 * Buys with all locks, and with the test card whose first reply the card gateway always loses. Returns the
 * number of charges.
 * @type {(shop: Shop, facts: Payments, key: keyof Payments) => Promise<number>}
 */
async function payWith(shop, facts, key) {
  const headers = { "lock-strategy": "raft", "charge-strategy": "raft", "payment-key": key };
  facts[key] = undefined;
  /** @type {Payment} */
  const payment = (facts[key] = { eventId: await shop.createSale("lost-reply", 1, headers) });
  await shop.buy("Ana", payment.eventId, headers, "card_lost_reply");
  const audit = await shop.audit(payment.eventId);
  const { length } = await readCharges(shop, payment);
  // The notes describe two calls to the card gateway.
  expect(length === audit.double_charged + 1 && (length === 2 || (await shop.verdict(audit)) === "pass"));
  payment.isJudged = true;
  return length;
}

/** @type {import("./index.js").Play<Payments>} */
export const lostReply = {
  place: "billing",
  moves: [
    async (shop, facts, reveal) => {
      const charges = await payWith(shop, facts, "fresh");
      await reveal(charges - 1);
      expect(charges === 2);
    },
    async (shop, facts) => expect((await payWith(shop, facts, "stable")) === 1),
  ],
  retryFrom: (frame) => frame,
  async reread(shop, { fresh, stable }) {
    for (const payment of [fresh, stable]) {
      if (!payment || payment.isJudged) continue;
      if (isComplete(await shop.call("GET", `/v1/audit/${payment.eventId}`))) {
        await readCharges(shop, payment);
      }
    }
  },
  draw({ fresh, stable }, _, isInterrupted) {
    /** @param {Payment} [payment] */
    const unlessRunning = (payment) => (payment?.isJudged || isInterrupted ? payment : undefined);
    return drawPair(drawRetry("fresh", unlessRunning(fresh)), drawRetry("stable", unlessRunning(stable)));
  },
};
