// The beat in which the phones race for one seat, without and with the lock.

import { freshKey } from "../../api.js";
import { look } from "../../dom.js";
import { invitation } from "../../invitation.js";
import { drawPair } from "../../pictures/pair.js";
import { drawHall } from "../../pictures/hall.js";
import { drawInvitationHalf } from "../../pictures/titles.js";
import { isComplete } from "../../verdicts.js";
import { t } from "../../words.js";
import { feed } from "../feed.js";
import { expect } from "../shop.js";

/**
 * @typedef {import("../shop.js").Shop} Shop
 * @typedef {import("../shop.js").Audit} Audit
 * @typedef {{ eventId?: string, isCounted?: boolean, sold?: number, soldOut?: number, verdict?: string }} Side
 */

const DELAYED = "inventory.critical-section";
const UNTESTED = "race not reproduced";
const ALONE = "Only one phone was fast enough. Count down, and tap together.";

/**
 * The box office takes the strategy from the event's id.
 * @type {(shop: Shop, strategy: string) => Promise<Side>}
 */
async function open(shop, strategy) {
  const eventId = `room-${strategy}-${freshKey()}`;
  // Fingers are slower than programs. Both sales get the same pause between the read and the write.
  await shop.arm(DELAYED, { effect: "delay=2s", scope: eventId });
  await shop.createEvent(1, eventId);
  return { eventId };
}

/** @type {(shop: Shop, side?: Side) => Promise<Audit>} */
async function count(shop, side) {
  expect(side?.eventId);
  await shop.until(
    async () => (await shop.call("GET", `/v1/events/${side.eventId}`)).sold,
    "No phone has bought the seat.",
  );
  const audit = await shop.audit(side.eventId);
  await note(shop, side, audit);
  side.isCounted = true;
  return audit;
}

/** @type {(shop: Shop, side: Side, audit: Audit) => Promise<void>} */
async function note(shop, side, audit) {
  Object.assign(side, {
    sold: audit.sold,
    soldOut: audit.purchases.sold_out,
    verdict: await shop.verdict(audit),
  });
}

/** @type {(side: Side | undefined, hall: { hasLock: boolean, isInterrupted: boolean }) => SVGElement} */
function hall({ eventId, isCounted, sold, soldOut, verdict } = {}, { hasLock, isInterrupted }) {
  const title = t(hasLock ? "With the lock" : "Without the lock");
  const sale = { title, eventId, capacity: 1, sales: feed.salesOf(eventId) };
  if (!isCounted && !(eventId && isInterrupted)) return drawHall(sale);
  const shown = look(verdict).replace("plain", "unsure");
  const cause = verdict === UNTESTED ? t("Race not reproduced") : undefined;
  return drawHall({ ...sale, sold, soldOut, look: shown, cause, isSafe: isCounted && sold === 1 });
}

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
      await count(shop, safe);
      expect(safe?.verdict !== UNTESTED, ALONE);
      expect(safe?.verdict === "pass");
    },
  ],
  retryFrom: (frame) => frame - (frame % 2),
  check: async (shop, facts) =>
    Object.values(facts).some(({ isCounted }) => !isCounted) && shop.expectArmed(DELAYED),
  // A sale stays open after its count, and a phone that was offline sends its order late.
  async reread(shop, facts, isInterrupted) {
    for (const side of Object.values(facts).filter(({ isCounted }) => isCounted || isInterrupted)) {
      const audit = await shop.call("GET", `/v1/audit/${side.eventId}`);
      if (isComplete(audit)) await note(shop, side, audit);
    }
  },
  draw: ({ weak, safe }, _, isInterrupted) =>
    drawPair(
      hall(weak, { hasLock: false, isInterrupted }),
      !weak?.isCounted && !safe && invitation.isReachable
        ? drawInvitationHalf(invitation, feed.audience.phones)
        : hall(safe, { hasLock: true, isInterrupted }),
    ),
};
