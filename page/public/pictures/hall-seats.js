// Draws the seats of the hall in one of three ways: with piles of buyers, with the buyers' names, or as a
// grid of many seats.
//
// Each figure is one buyer, so the figures shrink until all of them fit. Each drawing has its corner at (0,
// 0).

import { t } from "../words.js";
import { group, icon, moved, paragraph, shape, text, widthOf } from "./draw.js";
import { listNames } from "./fit.js";

/**
 * @typedef {import("./half.js").Size} Size
 * @typedef {object} Evidence
 * @property {boolean} isKept the audit has found one ticket per seat
 * @property {boolean} hasGaps some sales are missing, so a seat without a buyer may be sold
 * @typedef {(seats: string[][], room: Size, evidence: Evidence) => SVGElement[]} DrawSeats
 */

/** Up to this number of seats, there is room for piles and names. */
export const LARGE_SEATS_MAX = 10;
const ROW_MAX = 5;
const NOTE = { width: 190, height: 56 };
const TOOLTIP_NAMES_MAX = 30;
/** The room that an icon needs at scale 1, with the gap to the next one. */
const SEAT = { width: 92, height: 92 };
const PERSON = { width: 37, height: 48 };

/** @type {DrawSeats} One or two rows. The buyers of a shared seat are piled up on it. */
export function drawPiles(seats, { width, height }, evidence) {
  const rows = inRows(seats, seats.length > ROW_MAX ? Math.ceil(seats.length / 2) : ROW_MAX);
  const cell = width / rows[0].length;
  const tallest = rows.map((row) => Math.max(...row.map(({ length }) => (length > 1 ? length : 0))));
  // The piles get up to half of the height.
  const forSeats = height * Math.max(0.52, 1 - 0.15 * Math.sqrt(sum(tallest)));
  const scale = Math.min(1.8, cell / 103, forSeats / rows.length / SEAT.height);
  const pileWidth = Math.min(cell - 16, 380);
  /** @type {(scale: number) => number[]} */
  const pileHeights = (scale) => tallest.map((count) => heightOf(count, PERSON, scale, pileWidth));
  const small = shrink(
    0.8 * scale,
    (small) => sum(pileHeights(small)) <= height - rows.length * scale * SEAT.height,
  );
  const heights = pileHeights(small).map((pile) => pile + scale * SEAT.height);

  const drawn = rows.flatMap((row, at) =>
    row.map((buyers, column) =>
      moved(
        (column + 0.5) * cell,
        height - sum(heights.slice(at + 1)),
        drawSeat(buyers, scale, cell, evidence),
        buyers.length > 1 &&
          moved(0, -84 * scale, group("pile bad", ...drawPeople(buyers.length, small, pileWidth))),
      ),
    ),
  );

  // Often all buyers are on the first seats. Then there is room to say what the piles mean.
  const last = rows[0].map(({ length }) => length > 1).lastIndexOf(true);
  const left = cell * (last + 1) + 12;
  const [pile] = pileHeights(small);
  if (width - left >= NOTE.width && pile >= NOTE.height && !evidence.hasGaps) {
    const foot = height - sum(heights.slice(1)) - scale * SEAT.height;
    const isOnlyPile = seats.filter(({ length }) => length > 1).length === 1;
    const words = isOnlyPile ? "{0} buyers got the same seat" : "Up to {0} buyers got the same seat";
    drawn.push(paragraph(left, foot - pile / 2 - 6, NOTE.width, "t24 bad", t(words, Math.max(...tallest))));
  }
  return drawn;
}

/**
 * The sold seats with the names beside them. The free seats share one row, which leaves more room for names.
 * @type {DrawSeats}
 */
export function drawNames(seats, { width, height }, evidence) {
  if (seats.length === 1) return drawLastSeat(seats, { width, height }, evidence);
  const sold = seats.filter(({ length }) => length);
  const free = seats.filter(({ length }) => !length);
  const freeScale = free.length ? Math.min(0.6, height / 6 / SEAT.height) : 0;
  const above = height - freeScale * SEAT.height;
  const rows = inRows(sold, sold.length > Math.min(ROW_MAX, above / 44) ? 2 : 1);
  const cell = width / rows[0].length;
  const scale = Math.min(1.5, cell / 380, above / (rows.length + 0.3) / SEAT.height);
  const seatWidth = Math.max(scale * SEAT.width, 48);
  // The height that the seats leave goes to the rows with many names.
  const needs = rows.map((row) => Math.max(...row.map(({ length }) => length)));
  const heights = needs.map(
    (need) => scale * SEAT.height + ((above - rows.length * scale * SEAT.height) * need) / sum(needs),
  );

  const named = rows.flatMap((row, at) =>
    row.map((buyers, column) => {
      const room = { width: cell - seatWidth - 14, height: heights[at] - 4, largest: cell < width ? 24 : 32 };
      return moved(
        column * cell,
        sum(heights.slice(0, at)) + heights[at] / 2,
        moved(seatWidth / 2, 41 * scale, drawSeat(buyers, scale, seatWidth, evidence)),
        moved(seatWidth + 8, 0, listBuyers(buyers, room)),
      );
    }),
  );
  return [
    ...named,
    ...free.map((none, at) =>
      moved((at + 0.5) * freeScale * SEAT.width, height, drawSeat(none, freeScale, 0, evidence)),
    ),
  ];
}

/** @type {DrawSeats} A single seat has room for both: its pile, and the names. */
function drawLastSeat([buyers], { width, height }, evidence) {
  const left = width / 3;
  const beside = buyers.length > 5 ? height : Math.min(height, 1.7 * SEAT.height);
  const names = listBuyers(buyers, { width: width - left - 20, height: beside, largest: 32 });
  return [
    ...drawPiles([buyers], { width: left, height }, evidence),
    moved(left + 16, height - beside / 2, names),
  ];
}

/** @type {(buyers: string[], room: Size & { largest: number }) => SVGElement} */
const listBuyers = (buyers, room) =>
  group("names", ...listNames(buyers, room, buyers.length > 1 ? "bad" : "bold"));

/** @type {DrawSeats} */
export function drawGrid(seats, { width, height }, evidence) {
  const scale = shrink(1, (scale) => heightOf(seats.length, SEAT, scale, width) <= height);
  const rowCount = Math.ceil(seats.length / perRow(SEAT, scale, width));
  const rows = inRows(seats, Math.ceil(seats.length / rowCount));
  const cell = width / rows[0].length;
  return rows.flatMap((row, at) =>
    row.map((buyers, column) =>
      moved(
        (column + 0.5) * cell,
        height - (rows.length - 1 - at) * scale * SEAT.height,
        drawSeat(buyers, scale, cell, evidence),
      ),
    ),
  );
}

/**
 * People who stand at the right of the room, next to their label.
 * @type {(count: number, room: Size) => SVGElement}
 */
export function drawCrowd(count, { width, height }) {
  const scale = shrink(count > 20 ? 0.49 : 0.8, (scale) => heightOf(count, PERSON, scale, width) <= height);
  const middle = width - Math.min(width, count * scale * PERSON.width) / 2;
  return moved(
    middle + 8,
    (height + heightOf(count, PERSON, scale, width)) / 2,
    ...drawPeople(count, scale, width),
  );
}

/**
 * A seat that stands on (0, 0).
 * @type {(buyers: string[], scale: number, width: number, evidence: Evidence) => SVGElement}
 */
function drawSeat(buyers, scale, width, { isKept, hasGaps }) {
  const hasText = scale >= 0.3;
  if (!buyers.length) {
    return group(
      "seat",
      icon("seat", 0, 0, scale, "edge"),
      hasGaps && hasText && text(0, 7 - 52 * scale, "t20 bold middle soft", "?"),
    );
  }
  const tooltip = shape(
    "title",
    {},
    buyers.slice(0, TOOLTIP_NAMES_MAX).join(", "),
    buyers.length > TOOLTIP_NAMES_MAX && "…",
  );
  if (buyers.length === 1) {
    const person = icon("person", 0, -28 * scale, 1.14 * scale, isKept ? "good" : "soft");
    return group("seat taken", tooltip, icon("seat", 0, 0, scale, isKept ? "good-pale" : "edge"), person);
  }
  const times = `${buyers.length}×`;
  const size =
    [46, 32, 28, 24].find((size) => size <= 30 * scale && widthOf(times, `t${size} bold`) <= 56 * scale) ??
    20;
  const label =
    hasText && [times, String(buyers.length)].find((words) => widthOf(words, `t${size} bold`) <= width - 4);
  return group(
    "seat shared",
    tooltip,
    icon("seat", 0, 0, scale, label ? "bad-pale" : "bad"),
    label && text(0, 0.35 * size - 52 * scale, `times t${size} bold middle bad`, label),
  );
}

/**
 * Rows of people. The lowest has its middle at (0, 0).
 * @type {(count: number, scale: number, width: number) => SVGElement[]}
 */
function drawPeople(count, scale, width) {
  return inRows(Array.from({ length: count }), perRow(PERSON, scale, width)).flatMap((row, at) =>
    row.map((_, column) =>
      icon(
        "person",
        (column - (row.length - 1) / 2) * scale * PERSON.width,
        -at * scale * PERSON.height,
        scale,
      ),
    ),
  );
}

/** @type {(scale: number, fits: (scale: number) => boolean) => number} Reduces a scale until it fits. */
function shrink(scale, fits) {
  while (scale > 0.01 && !fits(scale)) scale *= 0.98;
  return scale;
}

/** @type {(item: Size, scale: number, width: number) => number} */
const perRow = (item, scale, width) => Math.max(1, Math.floor(width / (scale * item.width)));

/** @type {(count: number, item: Size, scale: number, width: number) => number} */
const heightOf = (count, item, scale, width) =>
  Math.ceil(count / perRow(item, scale, width)) * scale * item.height;

/** @type {<T>(items: T[], length: number) => T[][]} */
const inRows = (items, length) =>
  Array.from({ length: Math.ceil(items.length / length) }, (_, at) =>
    items.slice(at * length, (at + 1) * length),
  );

/** @type {(numbers: number[]) => number} */
const sum = (numbers) => numbers.reduce((all, number) => all + number, 0);
