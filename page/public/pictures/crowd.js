// The buyers before a sale: all of them in front of the seats, or in the queue of each instance's mutex.

import { t } from "../words.js";
import { arrow, box, group, icon, line, moved, paragraph, picture, text } from "./draw.js";
import { HALF } from "./half.js";

/** @type {(count: number, draw: (at: number) => SVGElement) => SVGElement[]} */
const times = (count, draw) => Array.from({ length: count }, (_, at) => draw(at));

/** @type {(sale: { buyers: number, capacity: number }, options: string[]) => SVGElement} */
export function drawGuess({ buyers, capacity }, options) {
  const crowd = t("{0} buyers, all at once", buyers);
  const seats = t("{0} seats", capacity);
  return picture([crowd, seats, ...options].join(". "), [
    text(64, 186, "t32 bold", crowd),
    ...times(buyers, (at) =>
      icon("person", 75 + 26 * (at % 20), 248 + 34 * Math.floor(at / 20), 0.64, "soft dim"),
    ),
    arrow(620, 684, 304, "thick soft"),
    text(726, 186, "t32 bold", seats),
    ...times(capacity, (at) => icon("seat", 767 + 102 * (at % 5), 292 + 94 * Math.floor(at / 5), 1, "grey")),
    line("M64 450H1216", "thin edge"),
    // The room answers on its phones. In a frame, an option would look like a button.
    ...options.map((option, at) =>
      moved(64 + 408 * at, 544, text(0, 0, "t46 soft", `${"ABC"[at]})`), text(62, 0, "t46 bold", option)),
    ),
  ]);
}

/**
 * Draws one half of a slide: the instances of inventory, of which each has a mutex. It has room for two
 * boxes, so the second one stands for all further instances.
 * @param {number} instances
 * @param {boolean} hasRaced whether an oversell has shown that several buyers were inside at once
 */
export function drawMutexes(instances, hasRaced) {
  const look = hasRaced ? "bad" : "grey";
  const isMany = instances > 2;
  const finding = isMany
    ? t("Several let a buyer in at the same time")
    : t("Both let a buyer in at the same time");
  /** @param {number} at */
  const instance = (at) =>
    moved(
      at ? 414 : 150,
      0,
      box(-118, 78, 236, 216, "well"),
      text(
        0,
        114,
        "t24 bold middle",
        at && isMany ? t("{0} more", instances - 1) : t("instance {0}", at + 1),
      ),
      ...times(7, (place) => icon("person", 27 * (place - 3), 160, 0.64, "grey")),
      icon("lock", 0, 210, 2.2, "ochre"),
      text(0, 274, "t24 bold middle ochre", at && isMany ? t("one mutex each") : t("its own mutex")),
      line(
        at ? "M0 300v112q0 20-20 20h-22m11-10l-11 10 11 10" : "M0 300v112q0 20 20 20h22m-11-10l11 10-11 10",
        look,
      ),
      icon("person", at ? 40 : -40, 376, 1.2, look),
    );
  return group(
    "",
    box(0, 0, HALF.width, HALF.height, "outline thin edge", 20),
    text(32, 50, "title t32 bold", t("Instances of inventory: {0}", instances || "?")),
    ...times(Math.min(instances, 2), instance),
    hasRaced && paragraph(282, 338, 220, "finding t24 bold middle bad", finding),
    icon("database", 282, 428, 1, "grey"),
    text(282, 451, "t24 bold middle", t("seats")),
  );
}
