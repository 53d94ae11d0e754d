// One half of a comparison: a frame with a title, a large number, and what this number means. The hall and
// the card statements are drawn into it.

import { t } from "../words.js";
import { audited, box, group, icon, moved, shape, text, widthOf } from "./draw.js";
import { fitted } from "./fit.js";

/**
 * @typedef {"" | "good" | "unsure" | "bad"} Look empty while there is no verdict
 * @typedef {{ width: number, height: number }} Size
 *
 * @typedef {object} Half
 * @property {string} title
 * @property {string} [eventId] without it, the frame is dashed: nothing has run yet
 * @property {Look} look
 * @property {string} finding the verdict in words
 * @property {string} [cause] why the result is unknown
 * @property {number} [count] the large number, if it is known
 * @property {string} [unit] what it counts, where no heading says so
 * @property {string} [field] the field of the audit, if the number is from there
 * @property {Size} [size]
 */

/** Two halves fill a slide. */
export const HALF = { width: 564, height: 490 };
const MARGIN = 24;
const HEAD = 108;
const FOOT = 18;
const COLOURS = { "": "soft", "good": "good", "unsure": "ochre", "bad": "bad" };

/**
 * @param {Half} half
 * @param {(room: Size) => import("./draw.js").Child[]} drawContent draws below the title, with its own corner
 *   at (0, 0)
 * @returns {SVGElement}
 */
export function drawHalf(
  { title, eventId, look, finding, cause, count, unit, field, size: { width, height } = HALF },
  drawContent,
) {
  const digits = String(count ?? "?");
  const large = `${digits.length > 3 ? "t64" : "t88"} bold end`;
  const number = text(width - 28, unit ? 76 : 88, `count ${large} ${COLOURS[look]}`, digits);
  const free = width - 76 - Math.max(widthOf(digits, large), widthOf(unit ?? "", "t20"));
  const indent = look ? 28 : 0;
  const words = !eventId
    ? t("Not run yet")
    : look === "unsure"
      ? (cause ?? t("The result is unknown"))
      : finding;
  return shape(
    "g",
    { "class": "half", "data-look": look },
    box(0, 0, width, height, eventId ? "outline thin edge" : "stroke thin dashed grey", 20),
    fitted(32, 50, free, 32, "title bold", title),
    group(
      COLOURS[look],
      look === "unsure"
        ? text(41, 86, "t24 bold middle", "?")
        : look && icon(look === "good" ? "yes" : "no", 41, 78),
      fitted(32 + indent, 86, free - indent, 24, "finding bold", words),
    ),
    eventId && field && count !== undefined ? audited(eventId, field, number) : number,
    unit && text(width - 28, 99, "unit t20 end soft", unit),
    moved(MARGIN, HEAD, ...drawContent({ width: width - 2 * MARGIN, height: height - HEAD - FOOT })),
  );
}

/** @type {(half: SVGElement) => string} Says what a drawn half shows, for a screen reader. */
export function describeHalf(half) {
  const [title, count, unit, finding] = [".title", ".count", ".unit", ".finding"].map(
    (part) => half.querySelector(part)?.textContent,
  );
  return `${title}: ${unit ? `${count} ${unit}` : count}. ${finding}.`;
}
