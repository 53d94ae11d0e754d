// Finds what can hide a race, and what else a user should know beside the verdict.
import { isCart } from './carts.js';
import { BODY, HEADERS, SEATS, SOLD_TEXT, URLS } from './settings.js';
import { soldOutTest } from './shapes.js';
import { buyersOf, ofKind } from './tickets.js';

/** @import { Reading } from './shapes.js' */

/**
 * Returns the responses that may come from a rate limiter. nginx's responds with 503 by default.
 * @param {Reading[]} readings
 */
export function throttledIn(readings) {
  return readings.filter(
    ({ status, isNamed, step }) => !isNamed && (status === 429 || (status === 503 && step !== 'lossy')),
  );
}

/**
 * Whether a rate limit kept this buyer out of the rush.
 * @param {import('./response.js').PurchaseResponse} response
 */
export function missedRush({ step, status, isNamed }) {
  return step === 'rush' && status === 429 && !isNamed;
}

/**
 * Whether all buyers may be one user, whose "already registered" would look like "sold out". With more seats,
 * such a shop sells too few tickets to pass.
 * @param {{prepare?: unknown}} shop
 */
export function mayHitUserLimit(shop) {
  const headers = Object.entries(HEADERS).filter(([name]) => !name.endsWith('idempotency-key'));
  const requestsDiffer = shop.prepare || /{(buyer|key)}/.test([URLS, BODY, headers].join());
  return SEATS === 1 && !requestsDiffer;
}

/**
 * Whether the user's text for a sale may also match a rejection, such as "booked on the waiting list".
 * @param {Reading[]} readings
 */
export function mayMatchRejections(readings) {
  const matches = ofKind(readings, 'sale', 'order').filter(({ isNamed }) => isNamed);
  const shapes = new Set(matches.filter((response) => !isCart(response)).map(({ shape }) => shape));
  return Boolean(SOLD_TEXT) && shapes.size > 1 && !ofKind(readings, 'refusal').some(soldOutTest(readings));
}

/**
 * Counts the buyers who got "sold out", although a purchase that was sent afterwards got the seat.
 * @param {Reading[]} readings in the order of the run
 * @param {boolean} hasNamedSeats
 */
export function refusedBeforeSale(readings, hasNamedSeats) {
  const isSoldOut = soldOutTest(readings);
  // The other copy of a double click may have got the ticket.
  const holders = new Set(ofKind(readings, 'sale').map(({ buyer }) => buyer.number));
  /** @type {Map<number, Reading>} */
  const lastSales = new Map();
  const refused = [];
  for (const response of ofKind(readings, 'sale', 'refusal').reverse()) {
    // With named seats, only a later sale of the same seat shows that it was free.
    const seat = hasNamedSeats ? response.buyer.seat : 0;
    const lastSale = lastSales.get(seat);
    if (response.kind === 'sale' && !lastSale) lastSales.set(seat, response);
    const isBeforeSale = lastSale && lastSale.batch !== response.batch;
    // A cart may not fit where a later buyer does, and a lost reply is another reason for a rejection.
    const hasOwnReason = isCart(response) || response.step === 'lossy';
    if (isBeforeSale && !hasOwnReason && !holders.has(response.buyer.number) && isSoldOut(response)) {
      refused.push(response);
    }
  }
  return buyersOf(refused);
}
