// The beats in which many buyers come at the same moment. No delay helps these races, so one may fail to
// happen.

import { drawCards } from "../../pictures/cards.js";
import { drawGuess, drawMutexes } from "../../pictures/crowd.js";
import { drawPair } from "../../pictures/pair.js";
import { drawHall } from "../../pictures/hall.js";
import { LOCK_ALONE } from "../../strategies.js";
import { isComplete, lookOf } from "../../verdicts.js";
import { t } from "../../words.js";
import { feed } from "../feed.js";
import { INTERRUPTED, expect } from "../shop.js";

/**
 * @typedef {import("../shop.js").Shop} Shop
 * @typedef {import("../../verdicts.js").Result & { sold_out: number }} Result
 *
 * @typedef {object} Side one half of a picture
 * @property {string} [eventId]
 * @property {Result} [result]
 * @property {boolean} [isJudged] whether the round has ended with a verdict
 * @property {import("../../pictures/cards.js").Statement[]} [statements]
 *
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
    const round = await shop.call("GET", `/v1/rounds/${id}`).catch((error) => {
      // A restart or a cleared stage has removed it.
      expect(error.slug !== "not-found", INTERRUPTED);
      throw error;
    });
    return round.status !== "running" && round;
  });
  expect(result, "The round could not finish.");
  const { verdict, capacity, sold, sold_out, oversold, double_charged, unserved } = result;
  side.result = { verdict, capacity, sold, sold_out, oversold, double_charged, unserved };
  expect(
    lookOf(result) !== "unsure",
    "Some buyers or records are without a response, so the result is unknown.",
  );
  side.isJudged = true;
  return result;
}

/**
 * Reads the records of a round that has no verdict, because its purchases continue without the page. Records
 * can prove damage. But they also agree if every buyer got an error, so they prove no pass.
 * @type {(shop: Shop, side?: Side) => Promise<void>}
 */
async function recount(shop, side) {
  if (!side?.eventId || side.isJudged) return;
  /** @type {import("../shop.js").Audit} */
  const audit = await shop.call("GET", `/v1/audit/${side.eventId}`);
  // Without a service's records, the audit's figures are not counts.
  if (!isComplete(audit)) return;
  const { capacity, sold, oversold, double_charged, purchases } = audit;
  const verdict = audit.verdict === "fail" ? "fail" : "unknown";
  side.result = {
    verdict,
    capacity,
    sold,
    sold_out: purchases.sold_out,
    oversold,
    double_charged,
    unserved: 0,
  };
}

/** @type {(shop: Shop, facts: Facts) => Promise<void>} */
async function recountSides(shop, { weak, safe }) {
  for (const side of [weak, safe]) await recount(shop, side);
}

/** @type {(shop: Shop, side: Side) => Promise<void>} */
async function readStatements(shop, side) {
  side.statements = (await shop.call("GET", `/v1/audit/${side.eventId}/statements`)).statements;
}

/** @type {(side: Side, isInterrupted: boolean) => ReturnType<typeof lookOf>} */
const lookOfSide = ({ eventId, result }, isInterrupted) =>
  lookOf(result) || (eventId && isInterrupted ? "unsure" : "");

/** @type {(shop: Shop, side: Side, strategy: string) => Promise<Result>} */
async function clickTwice(shop, side, strategy) {
  const result = await play(shop, side, { ...CLICKS, charge_strategy: strategy });
  await readStatements(shop, side);
  return result;
}

/** @type {(title: string, side: Side | undefined, isInterrupted: boolean) => SVGElement} */
const hall = (title, { eventId, result } = {}, isInterrupted) =>
  drawHall({
    title,
    eventId,
    capacity: SALE.capacity,
    sales: feed.salesOf(eventId),
    sold: result?.sold,
    soldOut: result?.sold_out,
    look: lookOfSide({ eventId, result }, isInterrupted),
  });

/** @type {(title: string, side: Side | undefined, isInterrupted: boolean) => SVGElement} */
const cards = (title, { eventId, result, statements } = {}, isInterrupted) =>
  drawCards({
    title,
    eventId,
    statements,
    buyers: CLICKS.buyers,
    doubleCharged: result?.double_charged,
    look: lookOfSide({ eventId, result }, isInterrupted),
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
  reread: recountSides,
  draw: ({ weak, safe }, _, isInterrupted) =>
    drawPair(hall(t("Without the lock"), weak, isInterrupted), hall(t("With the lock"), safe, isInterrupted)),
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
  reread: recountSides,
  draw: ({ weak }, _, isInterrupted) =>
    drawPair(
      drawMutexes(countInventories(), Boolean(weak?.result?.oversold)),
      hall(t("With a mutex"), weak, isInterrupted),
    ),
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
  async reread(shop, facts, isInterrupted) {
    if (!isInterrupted) return;
    await recountSides(shop, facts);
    for (const side of [facts.weak, facts.safe]) if (side?.result) await readStatements(shop, side);
  },
  draw: ({ weak, safe }, _, isInterrupted) =>
    drawPair(
      cards(t("Without the lock"), weak, isInterrupted),
      cards(t("With the lock"), safe, isInterrupted),
    ),
};
