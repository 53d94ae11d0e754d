// The table of isolation levels: how many tickets two buyers got for one seat, with three kinds of code.
// It is the only picture whose numbers do not come from the running shop, and it says so.

import { t } from "../words.js";
import { box, group, icon, line, moved, picture, text } from "./draw.js";
import { fitted } from "./fit.js";

const LEFT = 64;
const FIRST_CELL = 568;
const TOP = 232;
const WIDTH = 208;
const HEIGHT = 106;
const GAP = 12;
/** What each kind of code does, and an outline of its SQL. */
const KINDS = /** @type {const} */ ([
  ["counter", "Read a counter, then write it", "select available …; update …"],
  ["count", "Count the tickets, then add one", "select count(*) …; insert …"],
  ["statement", "Count and add in one statement", "insert … where (select count(*) …) < 1"],
]);

/** @param {number} level */
const leftOf = (level) => FIRST_CELL + level * (WIDTH + GAP);

/**
 * @param {string[]} levels the default comes first
 * @param {Record<typeof KINDS[number][0], number[]>} tickets
 */
export function drawIsolation(levels, tickets) {
  const title = t("Tickets for 1 seat and 2 buyers");
  const source = t("Not live: measured on PostgreSQL by lab 13");
  const rows = KINDS.map(
    ([kind, words]) =>
      `${t(words)}: ${levels.map((level, at) => `${level} ${tickets[kind][at]}`).join(", ")}`,
  );
  return picture([title, source, ...rows].join(". "), [
    fitted(LEFT, 186, FIRST_CELL - LEFT - GAP, 28, "bold", title),
    text(LEFT, 216, "t24 soft", t("each buyer inside a transaction")),
    text(leftOf(1) + WIDTH / 2, 144, "t24 soft middle", t("isolation level")),
    line(`M${FIRST_CELL} 156H${leftOf(2) + WIDTH}`, "thin edge"),
    ...levels.map((level, at) =>
      moved(
        leftOf(at) + WIDTH / 2,
        0,
        text(0, 186, "t24 bold middle level", level),
        text(0, 216, "t24 soft middle", [t("the default"), t("stricter"), t("the strictest")][at]),
      ),
    ),
    ...KINDS.map(([kind, words, sql], row) =>
      moved(
        0,
        TOP + row * (HEIGHT + GAP),
        box(LEFT, 0, FIRST_CELL - LEFT - GAP, HEIGHT, "well"),
        text(LEFT + 16, 46, "t28 bold", t(words)),
        text(LEFT + 16, 82, "t20 soft code", sql),
        ...tickets[kind].map((sold, at) => moved(leftOf(at), 0, drawCell(sold))),
      ),
    ),
    text(LEFT, 610, "t24 bold source", source),
    text(1216, 610, "t24 soft end", t("Error 40001: the other buyer must retry")),
  ]);
}

/** @param {number} sold */
function drawCell(sold) {
  const isOversold = sold > 1;
  return group(
    "",
    box(0, 0, WIDTH, HEIGHT, isOversold ? "bad" : "good"),
    group(
      "white",
      icon("ticket", WIDTH / 2 + 20, 40, 0.85),
      text(WIDTH / 2 - 32, 56, "t46 bold middle tickets", String(sold)),
      text(WIDTH / 2, 90, "t24 middle", isOversold ? t("sold twice") : t("with error 40001")),
    ),
  );
}
