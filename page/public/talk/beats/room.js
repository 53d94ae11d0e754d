// The beat in which the phones race for one seat, without and with the lock.

import { freshKey } from "../../api.js";
import { drawPair } from "../../pictures/pair.js";
import { drawHall } from "../../pictures/hall.js";
import { t } from "../../words.js";
import { feed } from "../feed.js";
import { expect } from "../shop.js";

/**
 * @typedef {import("../shop.js").Shop} Shop
 * @typedef {{ eventId?: string, sold?: number, soldOut?: number, look?: "good" | "bad" }} Side
 */

const DELAYED = "inventory.critical-section";
const ALONE = "Only one phone was fast enough. Count down, and tap together.";

/**
 * The front door takes the strategy from the event's id.
 * @type {(shop: Shop, strategy: string) => Promise<Side>}
 */
async function open(shop, strategy) {
  const eventId = `room-${strategy}-${freshKey()}`;
  // Fingers are slower than programs. Both sales get the same pause between the read and the write.
  await shop.arm(DELAYED, { effect: "delay=2s", scope: eventId });
  await shop.createEvent(1, eventId);
  return { eventId };
}

/** @type {(shop: Shop, side?: Side) => Promise<import("../shop.js").Audit>} */
async function count(shop, side) {
  expect(side?.eventId);
  await shop.until(
    async () => (await shop.call("GET", `/v1/events/${side.eventId}`)).sold,
    "No phone has bought the seat.",
  );
  const audit = await shop.audit(side.eventId);
  Object.assign(side, {
    sold: audit.sold,
    soldOut: audit.purchases.sold_out,
    look: audit.verdict === "pass" ? "good" : "bad",
  });
  return audit;
}

/** @type {(title: string, side?: Side) => SVGElement} */
const hall = (title, side) => drawHall({ ...side, title, capacity: 1, sales: feed.salesOf(side?.eventId) });

/** @type {import("./index.js").Play<{ weak?: Side, safe?: Side }>} */
export const room = {
  place: "inventory",
  phonesMin: 2,
  moves: [
    async (shop, facts) => {
      facts.weak = await open(shop, "none");
    },
    async (shop, { weak }) => expect((await count(shop, weak)).oversold, ALONE),
    async (shop, facts) => {
      facts.safe = await open(shop, "raft-unfenced");
    },
    async (shop, { safe }) => {
      const { verdict, purchases } = await count(shop, safe);
      expect(verdict === "pass");
      expect(purchases.sold_out, ALONE);
    },
  ],
  retryFrom: (frame) => frame - (frame % 2),
  check: async (shop, facts) => Object.values(facts).some(({ sold }) => !sold) && shop.expectArmed(DELAYED),
  draw: ({ weak, safe }) => drawPair(hall(t("Without the lock"), weak), hall(t("With the lock"), safe)),
};
