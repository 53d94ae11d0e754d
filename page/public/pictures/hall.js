// The hall: which buyers got which seat. This file finds that out and says what it means; `hall-seats.js`
// draws the seats.
//
// A purchase reads how many seats are free, and takes the seat with this number. So two purchases that read
// the same number took the same seat. A ticket whose read is not known stands beside the seats, unless the
// strategy or the audit rules out a shared seat.

import { seatOf } from "../verdicts.js";
import { nameOf, t } from "../words.js";
import { group, moved, paragraph } from "./draw.js";
import { drawHalf } from "./half.js";
import { LARGE_SEATS_MAX, drawCrowd, drawGrid, drawNames, drawPiles } from "./hall-seats.js";

/**
 * @typedef {{ buyer: string, tickets: number, available_read?: number | null }} Sale
 * @typedef {import("./half.js").Size} Size
 * @typedef {{ count: number, colour: string, words: string }} Standing people who are drawn above the seats
 *
 * @typedef {object} Hall
 * @property {string} title
 * @property {string} [unit] labels the large number
 * @property {number} capacity at most 1000
 * @property {string} [eventId]
 * @property {Sale[]} [sales] of this event, without repeats
 * @property {boolean} [isSafe] whether the strategy or the stock rules out a shared seat
 * @property {number} [sold] the audit's number; without it, the sales are counted
 * @property {number} [soldOut] the buyers who were told "sold out"
 * @property {import("./half.js").Look} [look]
 * @property {string} [cause] why the result is unknown
 * @property {Size} [size]
 */

const LABEL_WIDTH = 176;
/** A crowd needs this height for its label of two lines. */
const CROWD_HEIGHT_MIN = 60;

/** @type {(hall: Hall) => SVGElement} */
export function drawHall({
  title,
  unit,
  capacity,
  eventId,
  sales = [],
  isSafe = false,
  sold,
  soldOut = 0,
  look: verdict = "",
  cause,
  size,
}) {
  const seen = sales.reduce((sum, { tickets }) => sum + tickets, 0);
  // Anyone can still buy after the audit.
  const count = Math.max(sold ?? 0, seen);
  const missing = { buyer: "", tickets: count - seen };
  const seats = seatBuyers(capacity, [...sales, missing], isSafe || verdict === "good");
  const shared = seats.filter((buyers) => buyers.length > 1);
  const look = count > capacity || shared.length ? "bad" : verdict;

  const isLarge = capacity <= LARGE_SEATS_MAX;
  const unplaced = count - seats.flat().length;
  const sharing = isLarge ? 0 : shared.flat().length;
  const standing = [
    {
      count: soldOut,
      colour: "grey",
      words: t(soldOut === 1 ? "1 is told “sold out”" : "{0} are told “sold out”", soldOut),
    },
    { count: unplaced, colour: "ochre", words: t("{0} sold, seat not known", unplaced) },
    { count: sharing, colour: "bad", words: t("{0} must share a seat", sharing) },
  ].filter(({ count }) => count > 0);
  const drawSeats = !isLarge ? drawGrid : eventId?.startsWith("room-") && seen ? drawNames : drawPiles;

  // The sales that were seen before an interruption can prove damage, but they are not the shop's count.
  const isCounted = eventId && (sold !== undefined || verdict !== "unsure");
  const hasGaps = unplaced > 0 || Boolean(eventId && !isCounted);
  const number = { count: isCounted ? count : undefined, field: sold === undefined ? undefined : "sold" };
  return drawHalf(
    {
      title,
      unit,
      eventId,
      look,
      finding: isCounted ? findingOf(look, count, capacity, shared.length) : t("A promise is broken"),
      cause,
      ...number,
      size,
    },
    ({ width, height }) => {
      // Piles and names need the height more than a crowd does.
      const share =
        (drawSeats === drawNames && capacity > 1) || (isLarge && shared.length) ? 0.22 : isLarge ? 0.45 : 0.3;
      const each = Math.max(CROWD_HEIGHT_MIN, (share * height) / Math.max(standing.length, 1));
      const top = each * standing.length;
      return [
        ...standing.map((people, at) => moved(0, at * each, drawStanding(people, { width, height: each }))),
        capacity > 0 &&
          moved(
            0,
            top,
            ...drawSeats(seats, { width, height: height - top }, { isKept: look === "good", hasGaps }),
          ),
      ];
    },
  );
}

/**
 * Returns the names of the buyers of each seat, without those whose seat is not known.
 * @param {number} capacity
 * @param {Sale[]} sales
 * @param {boolean} isSafe then two purchases read the same number only if a seat became free again between
 *   them
 * @returns {string[][]}
 */
export function seatBuyers(capacity, sales, isSafe) {
  /** @type {string[][]} */
  const seats = Array.from({ length: capacity }, () => []);
  for (const { buyer, tickets, available_read: read } of sales) {
    for (let ticket = 0; ticket < tickets; ticket++) {
      const wanted = read ? seats[seatOf(capacity, read) - 1 + ticket] : undefined;
      // If no seat is sold twice, any free one will do, as for `atomic`, which reads no number.
      const free = isSafe && wanted?.length !== 0 ? seats.find((buyers) => !buyers.length) : undefined;
      const seat = free ?? wanted;
      seat?.push(nameOf(buyer));
    }
  }
  return seats;
}

/** @type {(look: string, sold: number, capacity: number, shared: number) => string} */
function findingOf(look, sold, capacity, shared) {
  if (sold > capacity) {
    return t(sold === capacity + 1 ? "1 ticket too many" : "{0} tickets too many", sold - capacity);
  }
  if (shared) return t(shared === 1 ? "1 seat has several buyers" : "{0} seats have several buyers", shared);
  if (look === "good") return t(sold ? "One ticket per seat" : "No ticket was sold");
  return t(look === "bad" ? "A promise is broken" : "Tickets sold so far");
}

/** @type {(people: Standing, room: Size) => SVGElement} */
function drawStanding({ count, colour, words }, { width, height }) {
  const look = `${count > 99 ? "t20" : "t24"} ${colour === "grey" ? "soft" : colour}`;
  const label = paragraph(
    0,
    0,
    LABEL_WIDTH - 16,
    look,
    words.replace(/“.*”/, (quote) => quote.replaceAll(" ", "\u00a0")),
  );
  return group(
    "standing",
    group(colour, drawCrowd(count, { width: width - LABEL_WIDTH - 8, height: height - 10 })),
    moved(width - LABEL_WIDTH + 12, height / 2 + 21 - 14 * label.childElementCount, label),
  );
}
