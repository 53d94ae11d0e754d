// The card statements of the buyers of a round, from the card gateway's ledger. A card with more than one
// charge is red.

import { money } from "../price.js";
import { nameOf, t } from "../words.js";
import { box, group, icon, moved } from "./draw.js";
import { fitted } from "./fit.js";
import { drawHalf } from "./half.js";

/**
 * @typedef {import("../price.js").Money} Money
 * @typedef {{ buyer: string, charges: Money[] }} Statement
 *
 * @typedef {object} Cards
 * @property {string} title
 * @property {string} [eventId]
 * @property {number} buyers the first 16 are drawn
 * @property {Statement[]} [statements] missing if they are not known
 * @property {number} [doubleCharged] the audit's number
 * @property {import("./half.js").Look} [look]
 * @property {string} [cause] why the result is unknown
 * @property {import("./half.js").Size} [size]
 */

const COLUMNS = 4;
const ROWS = 4;
const GAP = 8;
const ANY_RUN = "0".repeat(12);

/** @type {(cards: Cards) => SVGElement} */
export function drawCards({ title, eventId, buyers, statements, doubleCharged, look = "", cause, size }) {
  const charges = new Map(statements?.map(({ buyer, charges }) => [nameOf(buyer), charges]));
  const names = Array.from({ length: Math.min(buyers, COLUMNS * ROWS) }, (_, at) =>
    nameOf(`burst-${at}-${ANY_RUN}`),
  );
  const nothing = !eventId || !look ? "" : statements ? t("no charge") : "?";
  // If buyers could not pay, a 0 does not show that they would pay once.
  const count = look === "unsure" ? undefined : doubleCharged;
  const hasThird = count && statements?.some(({ charges }) => charges.length > 2);
  const finding = hasThird ? t("Extra charges: {0}", count) : findingOf(look, buyers, count);
  return drawHalf({ title, eventId, look, finding, cause, count, field: "double_charged", size }, (room) => {
    const width = (room.width + GAP) / COLUMNS - GAP;
    const height = (room.height + GAP) / ROWS - GAP;
    return names.map((name, at) =>
      moved(
        (at % COLUMNS) * (width + GAP),
        Math.floor(at / COLUMNS) * (height + GAP),
        drawCard(name, charges.get(name) ?? [], { width, height, nothing, isKept: look === "good" }),
      ),
    );
  });
}

/** @type {(look: string, buyers: number, twice?: number) => string} */
function findingOf(look, buyers, twice) {
  if (twice) return t("{0} of {1} cards charged twice", twice, buyers);
  return t(
    look === "good"
      ? "No card is charged twice"
      : look === "bad"
        ? "A promise is broken"
        : "Each buyer clicks twice…",
  );
}

/**
 * @param {string} name
 * @param {Money[]} charges
 * @param {{ width: number, height: number, nothing: string, isKept: boolean }} how `nothing` is written on a
 *   card without charges
 */
function drawCard(name, charges, { width, height, nothing, isKept }) {
  const isTwice = charges.length > 1;
  const paper = isTwice
    ? "bad"
    : !charges.length
      ? "stroke thin dashed edge"
      : isKept
        ? "good-pale dim"
        : "well";
  const lines = charges.length > 2 ? [money(charges[0]), `${charges.length}×`] : charges.map(money);
  /** @type {(line: number) => number} */
  const baseline = (line) => height / 2 + 7 + (line - 1) * 0.29 * height;
  return group(
    isTwice ? "bank-card twice white" : `bank-card ${charges.length ? "ink" : "soft"}`,
    box(0, 0, width, height, paper, 12),
    fitted(10, baseline(0), width - 52, 20, "bold", name),
    icon(
      "card",
      width - 24,
      baseline(0) - 7,
      0.28,
      isTwice ? "" : isKept && charges.length ? "good" : "grey",
    ),
    ...lines.map((words, at) =>
      fitted(width - 10, baseline(at + 1), width - 14, 20, at ? "charge end bold" : "charge end", words),
    ),
    isTwice && icon("no", 18, baseline(2) - 7, 0.75),
    isKept && charges.length === 1 && icon("yes", 19, baseline(1) - 7, 0.75, "good"),
    !charges.length && nothing && fitted(width - 10, baseline(1), width - 14, 20, "end", nothing),
  );
}
