// The beats in which many buyers come at the same moment. No delay helps these races, so one may fail to
// happen.

import { drawCards } from "../../pictures/cards.js";
import { drawGuess, drawMutexes } from "../../pictures/crowd.js";
import { drawPair } from "../../pictures/pair.js";
import { drawHall } from "../../pictures/hall.js";
import { LOCK_ALONE } from "../../strategies.js";
import { lookOf } from "../../verdicts.js";
import { t } from "../../words.js";
import { feed } from "../feed.js";
import { expect } from "../shop.js";

/**
 * @typedef {import("../shop.js").Shop} Shop
 * @typedef {import("../../verdicts.js").Result & { sold_out: number }} Result
 * @typedef {{
 *   eventId?: string,
 *   result?: Result,
 *   statements?: import("../../pictures/cards.js").Statement[],
 * }} Side one half of a picture
 * @typedef {{ weak?: Side, safe?: Side }} Facts
 */

const SALE = { capacity: 10, buyers: 100, charge_strategy: "none" };
/** There is a seat for every click, so that "sold out" prevents no charge. */
const CLICKS = { strategy: "raft", buyers: 16, clicks: 2, capacity: 32 };
const NO_RACE = "The race did no harm this time. It depends on timing, and that is why tests miss it.";
const ONE_MUTEX =
  "With one instance of inventory, a mutex is enough. Start a second instance, and try again.";

/** Counts the instances of inventory that run. */
function countInventories() {
  const instances = feed.topology?.services.find(({ name }) => name === "inventory")?.instances ?? [];
  return instances.filter(({ health }) => health !== "down").length;
}

/**
 * Runs a round to its end, and notes its progress in `side`.
 * @param {Shop} shop
 * @param {Side} side
 * @param {object} request
 * @returns {Promise<Result>}
 */
async function play(shop, side, request) {
  // The round of a beat that the presenter has left may still run.
  const { id, event_id: eventId } = await shop.startRound(request);
  side.eventId = eventId;
  const { result } = await shop.until(async () => {
    const round = await shop.call("GET", `/v1/rounds/${id}`);
    return round.status !== "running" && round;
  });
  expect(result, "The round could not finish.");
  const { verdict, capacity, sold, sold_out, oversold, double_charged, unserved } = result;
  side.result = { verdict, capacity, sold, sold_out, oversold, double_charged, unserved };
  expect(
    lookOf(result) !== "unsure",
    "Some buyers or records are without an answer, so the result is unknown.",
  );
  return result;
}

/** @type {(shop: Shop, side: Side, strategy: string) => Promise<Result>} */
async function clickTwice(shop, side, strategy) {
  const result = await play(shop, side, { ...CLICKS, charge_strategy: strategy });
  side.statements = (await shop.call("GET", `/v1/audit/${side.eventId}/statements`)).statements;
  return result;
}

/** @type {(title: string, side?: Side) => SVGElement} */
const hall = (title, { eventId, result } = {}) =>
  drawHall({
    title,
    eventId,
    capacity: SALE.capacity,
    sales: feed.salesOf(eventId),
    sold: result?.sold,
    soldOut: result?.sold_out,
    look: lookOf(result),
  });

/** @type {(title: string, side?: Side) => SVGElement} */
const cards = (title, { eventId, result, statements } = {}) =>
  drawCards({
    title,
    eventId,
    statements,
    buyers: CLICKS.buyers,
    doubleCharged: result?.double_charged,
    look: lookOf(result),
  });

/** @type {import("./index.js").Play<{}>} */
export const guess = {
  place: "inventory",
  moves: [],
  draw: (_, { options = [] }) => drawGuess(SALE, options),
};

/** @type {import("./index.js").Play<Facts>} */
export const oversold = {
  place: "inventory",
  moves: [
    async (shop, facts, reveal) => {
      const { sold } = await play(shop, (facts.weak = {}), { ...SALE, strategy: "none" });
      await reveal([10, 20, Infinity].findIndex((most) => sold <= most));
      expect(sold > SALE.capacity, NO_RACE);
    },
    async (shop, facts) =>
      expect((await play(shop, (facts.safe = {}), { ...SALE, strategy: LOCK_ALONE })).verdict === "pass"),
  ],
  retryFrom: (frame) => frame,
  draw: ({ weak, safe }) => drawPair(hall(t("Without the lock"), weak), hall(t("With the lock"), safe)),
};

/** @type {import("./index.js").Play<Facts>} */
export const mutex = {
  place: "inventory",
  moves: [
    async (shop, facts, reveal) => {
      const { oversold } = await play(shop, (facts.weak = {}), { ...SALE, strategy: "process" });
      await reveal(oversold ? 1 : 0);
      expect(oversold, countInventories() === 1 ? ONE_MUTEX : NO_RACE);
    },
  ],
  retryFrom: (frame) => frame,
  draw: ({ weak }) =>
    drawPair(drawMutexes(countInventories(), Boolean(weak?.result?.oversold)), hall(t("With a mutex"), weak)),
};

/** @type {import("./index.js").Play<Facts>} */
export const doubleClick = {
  place: "checkout",
  moves: [
    async (shop, facts, reveal) => {
      const { double_charged: twice } = await clickTwice(shop, (facts.weak = {}), "none");
      await reveal(twice ? 1 : 0);
      expect(twice, NO_RACE);
    },
    async (shop, facts) => expect((await clickTwice(shop, (facts.safe = {}), LOCK_ALONE)).verdict === "pass"),
  ],
  retryFrom: (frame) => frame,
  draw: ({ weak, safe }) => drawPair(cards(t("Without the lock"), weak), cards(t("With the lock"), safe)),
};
