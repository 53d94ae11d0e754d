// Step 4 of a run: buys the seats that the rush must not find. With more seats left, a few workers could sell
// them in full turns, so that no buyers meet at the last one.
import { buy, doubt, newBuyer, prepare, send, withRetries } from './buyer.js';
import { CART_SEATS, seatsForRush, seatsOfBuyers } from './carts.js';
import { TICKETS, stableCount } from './count.js';
import { countSecondTickets, untilAccepted } from './early.js';
import { isDeclined } from './response.js';
import { BUYERS, ROUND, SEATS, TWICE } from './settings.js';
import { likelySales } from './shapes.js';
import { measure, unknown } from './thresholds.js';
import { ofKind, readTickets } from './tickets.js';

/**
 * @import { PurchaseResponse } from './response.js'
 * @import { Shop, Start } from './run.js'
 */

/** `loadtest race --help` promises this, so that users know how many accounts to create. */
export const HIGHEST_BUYER = TWICE + BUYERS + SEATS + 1;
/** The crowd needs two seats, and the rush one. */
export const HAS_LONE_PURCHASE = SEATS >= TWICE + 4;
/** With named seats, this many of the buyers beyond the seats stay in the rush. Others can join the crowd. */
const RUSH_RESERVE = 8;
const RIVALS_PER_SEAT_MAX = 2;

/**
 * A crowd buys these seats at once, which shows a lost update. Lone buyers replace those that are refused.
 * @param {Shop} shop
 * @param {Start} start
 */
export function leaveLastSeats(shop, start) {
  const responses = shop.hasCarts && ROUND > 0 ? buyFirstCart(shop, start) : [];
  const goal = SEATS - seatsForRush(SEATS - start.taken, start.quantity);
  if (ROUND !== 2 && goal > 0) responses.push(...sendCrowd(shop, start, goal));
  while (!shop.hasNamedSeats && start.taken < goal) {
    const own = buy(shop, lateBuyer(start), 'crowd', start.hasKeys);
    responses.push(...own);
    const mayTryAnother = own.some(isDeclined) && start.alone < SEATS;
    if (addTaken(shop, start, own) < 1 && !mayTryAnother) break;
  }
  if (start.taken !== goal && !shop.hasNamedSeats) unknown.add(1);
  // Each VU gets a copy of `start`, so it keeps only one example.
  start.responses.push(...responses.splice(0, 1));
  if (!shop.hasCount) measure(responses, start.responses);
}

/** The first early buyer has used one of these numbers, and the highest seat. @param {Start} start */
export function lateBuyer(start, quantity = 1) {
  const turn = ++start.alone;
  const number = TWICE + BUYERS + Math.min(start.buyers, 1) + turn;
  // The check of a reset has no rush, so it continues with the numbers of those buyers.
  return newBuyer(number > HIGHEST_BUYER ? number - HIGHEST_BUYER : number, Math.min(turn, SEATS), {
    quantity,
  });
}

/** Guesses how many seats these responses took. @param {Start} start @param {PurchaseResponse[]} responses */
export function likelySeats(start, responses) {
  const { readings } = readTickets([...start.responses, ...responses]);
  const sales = new Set(likelySales(readings));
  return seatsOfBuyers(readings.slice(start.responses.length).filter((own) => sales.has(own)));
}

/**
 * The rush has carts only if the shop sells this one. If it limits an order's size, their rejection would
 * prove nothing. Its buyer repeats it, because a shop may handle carts in other code than single seats.
 * @param {Shop} shop
 * @param {Start} start
 */
function buyFirstCart(shop, start) {
  /** @type {import('./buyer.js').Prepared[]} */
  const purchases = [];
  const first = newBuyer(TWICE + ++start.crowd, 1, { quantity: CART_SEATS });
  const responses = untilAccepted(start, first, (buyer) => {
    purchases.unshift(prepare(shop, buyer));
    return withRetries(send([purchases[0]], 'crowd'), purchases[0], start.hasKeys);
  });
  const seats = addTaken(shop, start, responses);
  if (seats === CART_SEATS) {
    start.quantity = CART_SEATS;
    if (TWICE > 0 && !start.secondTickets) {
      responses.push(...repeatCart(shop, start, purchases[0], responses));
    }
  } else if (seats !== 0) {
    doubt(
      `A cart of ${CART_SEATS} seats raised the ticket count by ${seats}. Check that the shop reads the ` +
        'quantity, and that you count seats, as with sum(quantity), and not orders.',
    );
  }
  return responses;
}

/**
 * @param {Shop} shop @param {Start} start
 * @param {import('./buyer.js').Prepared} purchase @param {PurchaseResponse[]} earlier its responses so far
 */
function repeatCart(shop, start, purchase, earlier) {
  const responses = withRetries(send([purchase], 'cart repeat'), purchase, start.hasKeys);
  if (shop.hasCount) countSecondTickets(shop, start, start.buyers + CART_SEATS);
  else {
    const own = readTickets([...start.responses, ...earlier, ...responses]).readings.slice(-responses.length);
    if (ofKind(own, 'second ticket', 'unclear repeat').some(({ repeatsId }) => !repeatsId)) {
      start.secondTickets = CART_SEATS;
      start.taken += CART_SEATS;
    }
  }
  return responses;
}

/** @param {Shop} shop @param {Start} start @param {number} goal */
function sendCrowd(shop, start, goal) {
  const seats = ROUND > 0 ? goal - Math.max(start.buyers, start.taken) : 0;
  const spareBuyers = BUYERS - SEATS - RUSH_RESERVE;
  // Each contested seat is another chance to hit a short race.
  const hasProbe = shop.hasNamedSeats && HAS_LONE_PURCHASE && seats > 0 && spareBuyers > 1;
  const hasRivals = hasProbe && clearlyRejectsTakenSeat(shop, TWICE + ++start.crowd, start.hasKeys);
  const size = seats + (hasRivals ? Math.min(spareBuyers - 1, RIVALS_PER_SEAT_MAX * seats) : 0);
  // Requests for one seat are adjacent, so that they overlap even in a shop with few workers.
  const crowd = Array.from({ length: size }, (_, at) =>
    prepare(shop, newBuyer(TWICE + ++start.crowd, 2 + Math.floor((at * seats) / size))),
  );
  const responses = send(crowd, 'crowd', 'all seats but one').flatMap((response, at) =>
    withRetries([response], crowd[at], start.hasKeys),
  );
  addTaken(shop, start, responses);
  return responses;
}

/**
 * Requests the first buyer's seat again. Rivals join the crowd only if a 4xx or the user's text identifies
 * this rejection: "seat taken" can differ from the final "sold out", and would then be mistaken for a sale.
 * @param {Shop} shop
 * @param {number} buyer
 * @param {boolean} hasKeys
 */
function clearlyRejectsTakenSeat(shop, buyer, hasKeys) {
  return buy(shop, newBuyer(buyer, SEATS), 'probe', hasKeys).at(-1)?.stated === 'refusal';
}

/**
 * Returns the seats that these responses took, and waits for a queue.
 * @param {Shop} shop
 * @param {Start} start
 * @param {PurchaseResponse[]} responses
 */
function addTaken(shop, start, responses) {
  const before = start.countBefore + start.taken;
  const accepted = responses.filter(({ stated }) => stated !== 'refusal');
  const namedSeats = new Set(accepted.map(({ buyer }) => buyer.seat));
  const expected = before + (shop.hasNamedSeats ? namedSeats.size : seatsOfBuyers(accepted));
  const added = shop.hasCount
    ? stableCount(shop, TICKETS, expected, expected) - before
    : likelySeats(start, responses);
  start.taken += added;
  return added;
}
