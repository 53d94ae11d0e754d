// The stock of an event: a row of seats, or a bar if there are too many. A ticket without a seat is a person
// who stands.

import { t } from "../words.js";
import { box, group, icon, picture } from "./draw.js";

export const STATES = /** @type {const} */ (["sold", "held", "available", "oversold"]);
const COLOURS = { sold: "ben", held: "gold", available: "edge", oversold: "bad" };
const WIDTH = 560;
const HEIGHT = 84;
const SEAT_WIDTH = 92;
const SEATS_MAX = 20;

/** @type {(stock: Record<(typeof STATES)[number] | "capacity", number>) => SVGElement} */
export function drawStock({ capacity, sold, held, available, oversold }) {
  const counts = { sold: Math.min(sold, capacity), held, available: Math.max(available, 0), oversold };
  const all = Object.values(counts).reduce((sum, count) => sum + count);
  const each = Math.min(WIDTH / all, SEAT_WIDTH);
  const scale = each / SEAT_WIDTH;
  let right = 0;
  const parts = STATES.map((state) => {
    const left = right;
    right += counts[state] * each;
    if (all > SEATS_MAX) return box(left, 18, right - left, 48, COLOURS[state], 0);
    const places = Array.from({ length: counts[state] }, (_, at) => left + (at + 0.5) * each);
    const y = (HEIGHT / 2) * (1 + scale);
    return group(
      COLOURS[state],
      ...places.flatMap((x) =>
        state === "oversold"
          ? [icon("person", x, y, 1.8 * scale)]
          : [
              icon("seat", x, y, scale),
              state === "sold" && icon("person", x, y - 28 * scale, 1.1 * scale, "white"),
            ],
      ),
    );
  });
  return picture(
    t(
      "{0} sold, {1} on hold, {2} available, {3} oversold, of {4} seats",
      sold,
      held,
      available,
      oversold,
      capacity,
    ),
    parts,
    [0, 0, WIDTH, HEIGHT],
  );
}
