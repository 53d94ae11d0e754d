// Adds up the tickets that a run has sold. The responses give a lowest and a highest number: "Oversold" must
// be true of the lowest, and "No oversell" of the highest. With a count, they must agree with it.
import { isCart, seatsOf, seatsOfBuyers } from './carts.js';
import { isLost, isSuccess } from './response.js';
import { provenSharedSeat } from './seats.js';
import { REFUSED_TEXT, SEATS, SOLD_TEXT, TEMPLATE, setting } from './settings.js';
import { lastOf } from './shapes.js';
import { amount } from './text.js';
import { buyersOf, ofKind } from './tickets.js';

/**
 * @import { Count } from './notes.js'
 * @import { Reading } from './shapes.js'
 * @import { Shop } from './verdict.js'
 * @typedef {object} Tickets
 * @property {number} least
 * @property {number} most
 * @property {{least: number, most: number}} purchases those that have tickets
 * @property {number} secondTickets
 * @property {{seat: string | number, buyers: number}} [sharedSeat]
 * @property {string} [conflict] how the count and the responses disagree
 * @property {string} [doubt]
 */

export const CHECK_STOCK = __ENV.ROUND
  ? 'Check that the reset restores the seats and clears all caches. Also check'
  : 'Reset the stock, and check';
const CHECK_SEATS =
  `${CHECK_STOCK} ${setting('SEATS')}.` +
  (TEMPLATE.includes('{buyer}') ? '' : ' If each user may buy only once, use {buyer} in the request.');
export const TELL_APART = SOLD_TEXT
  ? `Compare ${setting('SOLD_TEXT')} with the examples above, or identify rejections with ${setting('REFUSED_TEXT', 'TEXT')}.`
  : `Identify sales with ${setting('SOLD_TEXT', 'TEXT')}, or rejections with ${setting('REFUSED_TEXT', 'TEXT')}.`;
export const SEVERAL_SEATS = 'If a purchase is for several seats, replace their number with {quantity}.';

/**
 * @param {Count} count
 * @param {Reading[]} readings
 * @param {Reading[]} early
 * @param {Shop} shop
 * @returns {Tickets}
 */
export function byCount({ before, after, secondTickets, isLate }, readings, early, shop) {
  const tickets = after - before;
  const sales = ofKind(readings, 'sale');
  const sure = seatsOf(sales) + secondTickets;
  // `secondTickets` has the seats that repeats took.
  const isRepeat = (/** @type {Reading} */ { step, kind }) =>
    step === 'cart repeat' || (step === 'replay' && kind === 'same ticket');
  const later = readings.filter(
    (response) => response.kind !== 'refusal' && !early.includes(response) && !isRepeat(response),
  );
  const possible = buyersOf(early) + secondTickets + seatsOf(later);
  const purchases = {
    least: sales.length + secondTickets,
    most: Math.min(buyersOf(early) + secondTickets + purchasesIn(later), Math.max(tickets, sure)),
  };
  // The count must show that all unclear responses have a ticket, or none. An error that the last buyer also
  // gets is ignored.
  const last = lastOf(readings)?.buyer.number;
  const errors = readings
    .filter((response) => isLost(response) && response.buyer.number === last)
    .map(({ shape }) => shape);
  const unclear = ofKind(readings, 'unknown').filter(({ shape }) => !errors.includes(shape));
  // A shop may fill the last cart in part. More missing seats could hide an oversell.
  const isLastCartShort = tickets === sure - 1 && !unclear.length && isCart(sales.at(-1) ?? readings[0]);
  const agrees =
    tickets === sure ||
    isLastCartShort ||
    (tickets <= possible && tickets >= seatsOfBuyers([...sales, ...unclear]) + secondTickets);
  const conflict = agrees
    ? ''
    : `The ticket count and the responses disagree: ${amount(tickets, 'ticket')}, but ${amount(sales.length, 'sale')}` +
      (sales.some(isCart) ? ` that asked for ${seatsOf(sales)} seats` : '') +
      (unclear.length ? ` and ${buyersOf(unclear)} unclear.` : '.');
  if (tickets > possible) {
    return {
      least: sales.length,
      most: tickets,
      purchases,
      secondTickets: 0,
      conflict,
      doubt:
        tickets > SEATS ? 'Unless the count includes a waiting list, that is an oversell.' : SEVERAL_SEATS,
    };
  }
  let doubt;
  if (tickets < 0) doubt = 'The count went down. It must be the number of tickets, not of free seats.';
  else if (tickets < SEATS) {
    doubt =
      `The count rose by only ${tickets}. ${sure > tickets ? 'Check that it counts these tickets.' : CHECK_SEATS}` +
      (isLate || ofKind(readings, 'order').length
        ? ` For a slow queue, add ${setting('COUNT_WAIT', '10')}.`
        : '');
  } else if (!agrees) {
    if (isLate) {
      doubt = `Tickets appeared after the responses. If your shop queues its orders, add ${setting('QUEUED')}.`;
    } else if (unclear.length) doubt = aboutUnknown(unclear);
    else doubt = 'See docs/your-service.md#count-the-tickets.';
  }
  const sharedSeat = agrees ? (provenSharedSeat(sales) ?? sharedSeatOf(sales, shop)) : undefined;
  const most = isLastCartShort ? tickets : Math.max(tickets, sure);
  return { least: tickets, most, purchases, secondTickets, sharedSeat, conflict, doubt };
}

/** @param {Reading[]} readings @param {boolean} isSoldOut @param {Shop} shop @returns {Tickets} */
export function byResponses(readings, isSoldOut, shop) {
  const sure = ofKind(readings, 'sale', 'second ticket');
  const possible = [...sure, ...ofKind(readings, 'order', 'unclear repeat', 'unknown')];
  const most = seatsOf(possible);
  const mayOversell = most > SEATS || Boolean(sharedSeatOf(possible, shop));
  const doubt = doubtOf(readings, most, mayOversell, isSoldOut);
  // A shop may fill a cart in part, so a sale proves only one seat.
  const least = sure.length + (doubt ? 0 : ofKind(readings, 'unclear repeat').length);
  return {
    least,
    most,
    purchases: { least, most: purchasesIn(possible) },
    // If the shop is sold out with fewer buyers than seats, the repeats have taken the others.
    secondTickets: doubt ? seatsOf(ofKind(readings, 'second ticket')) : most - seatsOfBuyers(possible),
    sharedSeat: provenSharedSeat(sure) ?? sharedSeatOf(sure, shop),
    doubt,
  };
}

/** An error after a lost payment reply counts only through `undecidedIn`. @param {Reading[]} responses */
function purchasesIn(responses) {
  return responses.filter((response) => response.step !== 'lossy' || !isLost(response)).length;
}

/**
 * Counts the buyers who lost a payment reply and got no ticket, but whose seat stayed held. The shop may
 * be holding it until it learns the payment's outcome.
 * @param {Reading[]} readings
 */
export function undecidedIn(readings) {
  const lossy = readings.filter(({ step }) => step === 'lossy');
  const unsold = SEATS - seatsOf(ofKind(readings, 'sale', 'second ticket'));
  return Math.max(0, Math.min(buyersOf(lossy) - buyersOf(lossy.filter(isSuccess)), unsold));
}

/**
 * Says why the responses do not rule out an oversell, and what to try.
 * @param {Reading[]} readings @param {number} most @param {boolean} mayOversell @param {boolean} isSoldOut
 */
function doubtOf(readings, most, mayOversell, isSoldOut) {
  const unknown = ofKind(readings, 'unknown');
  if (unknown.some(isLost)) return aboutUnknown(unknown);
  if (mayOversell && ofKind(readings, 'order').length) return 'The shop may decide later who gets a ticket.';
  if (!isSoldOut) return `The shop never seemed to sell out. ${TELL_APART}`;
  // The last sale may have the text of a refusal, too.
  const advice = REFUSED_TEXT && !SOLD_TEXT ? TELL_APART : CHECK_SEATS;
  if (most < SEATS) {
    return `The responses show only ${amount(most, 'ticket')} for ${amount(SEATS, 'seat')}. ${advice}`;
  }
  if (!mayOversell) return undefined;
  if (unknown.length) return aboutUnknown(unknown);
  const wanted = seatsOf(ofKind(readings, 'sale', 'second ticket'));
  if (wanted > SEATS) {
    return (
      `The shop accepted a cart that was larger than the stock: its sales asked for ${wanted} of ${SEATS} seats. ` +
      'Unless it fills carts in part, that is an oversell.'
    );
  }
  return `No id shows whether a repeated purchase took a seat. Reset the stock, and add ${setting('TWICE', '0')}.`;
}

/** @param {Reading[]} readings */
export function aboutUnknown(readings) {
  const lost = buyersOf(readings.filter(isLost));
  return lost
    ? `${amount(lost, 'purchase')} had an unknown outcome, and may have created a ticket.`
    : `Some responses could not be classified. ${TELL_APART}`;
}

/**
 * Returns a seat that the buyers of several responses have chosen.
 * @param {Reading[]} sales
 * @param {Shop} shop
 */
function sharedSeatOf(sales, { hasNamedSeats }) {
  const seats = sales.map(({ buyer }) => buyer.seat).sort((a, b) => a - b);
  const shared = seats.find((seat, at) => seat === seats[at + 1]);
  if (!hasNamedSeats || !shared) return undefined;
  return { seat: shared, buyers: seats.filter((seat) => seat === shared).length };
}
