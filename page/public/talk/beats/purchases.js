// The beats in which Ana buys alone.

import { drawPair } from "../../pictures/pair.js";
import { drawMap } from "../../pictures/map.js";
import { drawRetry } from "../../pictures/retry.js";
import { feed } from "../feed.js";
import { expect } from "../shop.js";

/** @typedef {import("../../pictures/retry.js").Payment} Payment */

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

/**
 * Buys with all locks, and with the test card whose first reply the card gateway always loses.
 * @param {import("../shop.js").Shop} shop
 * @param {"fresh" | "stable"} key
 * @returns {Promise<Payment>}
 */
async function payWith(shop, key) {
  const headers = { "lock-strategy": "raft", "charge-strategy": "raft", "payment-key": key };
  const eventId = await shop.createSale("lost-reply", 1, headers);
  await shop.buy("Ana", eventId, headers, "card_lost_reply");
  const { verdict, double_charged: extra } = await shop.audit(eventId);
  const {
    statements: [{ charges }],
  } = await shop.call("GET", `/v1/audit/${eventId}/statements`);
  // The picture has two calls to the card gateway.
  expect(charges.length === extra + 1 && (extra === 1 || verdict === "pass"));
  return { eventId, charges };
}

/** @type {import("./index.js").Play<{ fresh?: Payment, stable?: Payment }>} */
export const lostReply = {
  place: "billing",
  moves: [
    async (shop, facts, reveal) => {
      facts.fresh = await payWith(shop, "fresh");
      await reveal(facts.fresh.charges.length - 1);
      expect(facts.fresh.charges.length === 2);
    },
    async (shop, facts) => {
      facts.stable = await payWith(shop, "stable");
      expect(facts.stable.charges.length === 1);
    },
  ],
  retryFrom: (frame) => frame,
  draw: ({ fresh, stable }) => drawPair(drawRetry("fresh", fresh), drawRetry("stable", stable)),
};
