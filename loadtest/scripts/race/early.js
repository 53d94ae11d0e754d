// Steps 1 and 2 of a run: the first purchase, and the repeated ones.
import { buy, doubt, newBuyer, prepare, send, withRetries } from './buyer.js';
import { TICKETS, readCount, stableCount } from './count.js';
import { recordCalls } from './proxy.js';
import { isDeclined, isSuccess } from './response.js';
import { BUYERS, LOSES_REPLIES, ROUND, SEATS, TWICE } from './settings.js';
import { ofKind, readTickets } from './tickets.js';
import { SEVERAL_SEATS } from './totals.js';

/**
 * @import { PurchaseResponse } from './response.js'
 * @import { Buyer } from './buyer.js'
 * @import { Shop, Start } from './run.js'
 */

/** More declines in a row suggest that the request itself has a bad card. */
const REPLACEMENTS_MAX = 2;

/**
 * 1. A lone purchase shows what a sale looks like. Returns whether it got one ticket.
 * @param {Shop} shop @param {Start} start
 */
export function buyFirst(shop, start) {
  const responses = untilAccepted(start, earlyBuyer(start), (buyer) => {
    if (LOSES_REPLIES) recordCalls();
    return buy(shop, buyer, 'first', false, 1);
  });
  start.responses.push(...responses);
  if (!responses.some(isSuccess)) return false;
  // Later, these seats would look like the second ticket of a repeat.
  if (shop.hasCount && readCount(shop, TICKETS) - start.countBefore > responses.length) {
    doubt(`One purchase raised the ticket count by more than 1. ${SEVERAL_SEATS}`);
    return false;
  }
  return true;
}

/**
 * 2. Some buyers send their purchase twice, until a repeat seems to take a seat.
 * @param {Shop} shop @param {Start} start
 */
export function repeatPurchases(shop, start) {
  for (let turn = 1; turn <= shop.repeaters; turn++) {
    const responses = untilAccepted(start, earlyBuyer(start), (buyer) => buyTwice(shop, start, buyer, turn));
    start.responses.push(...responses);
    if (!start.responses.some(isSuccess)) return;

    const { readings } = readTickets(start.responses);
    start.hasKeys = readings.some(({ repeatsId }) => repeatsId);
    if (shop.hasCount) {
      // To save time, only two turns wait. The last one sees each ticket that a queue has delayed.
      const mustWait = turn === 1 || turn === shop.repeaters;
      if (mustWait || readCount(shop, TICKETS) > start.countBefore + start.buyers) {
        countSecondTickets(shop, start, start.buyers);
      }
      if (start.secondTickets) return;
    } else {
      const suspects = ofKind(readings, 'second ticket', 'unclear repeat');
      // An id shows only beside that of another buyer.
      if (start.buyers > 1) start.secondTickets = suspects.filter(({ repeatsId }) => !repeatsId).length;
      // If one id is equal and another differs, only the refusals will explain why. That is worth one more
      // turn.
      const canSpareSeats = suspects.length === 1 && start.buyers + 3 < SEATS;
      if (suspects.some(({ repeatsId }) => !repeatsId || !canSpareSeats)) return;
    }
  }
}

/**
 * Waits for a stable ticket count, and takes the seats beyond those that the buyers wanted as second tickets.
 * @param {Shop} shop @param {Start} start @param {number} wanted
 */
export function countSecondTickets(shop, start, wanted) {
  start.taken = stableCount(shop, TICKETS, start.countBefore + wanted) - start.countBefore;
  start.secondTickets = Math.max(start.secondTickets, start.taken - wanted);
}

/**
 * A declined card says nothing about the shop, so another buyer then tries for the same seats. Returns the
 * last buyer's responses.
 * @param {Start} start
 * @param {Buyer} buyer
 * @param {(buyer: Buyer) => PurchaseResponse[]} purchase
 * @param {(responses: PurchaseResponse[]) => boolean} wasDeclined
 */
export function untilAccepted(start, buyer, purchase, wasDeclined = isOnlyDeclined) {
  let responses = purchase(buyer);
  for (let replaced = 0; replaced < REPLACEMENTS_MAX && wasDeclined(responses); replaced++) {
    responses = purchase(newBuyer(TWICE + ++start.crowd, buyer.seat, { quantity: buyer.quantity }));
  }
  return responses;
}

/** @param {PurchaseResponse[]} responses */
function isOnlyDeclined(responses) {
  return responses.some(isDeclined) && !responses.some(isSuccess);
}

/** @param {Shop} shop @param {Start} start @param {Buyer} buyer @param {number} turn */
function buyTwice(shop, start, buyer, turn) {
  const purchase = prepare(shop, buyer);
  // The first of several buyers waits for its response, as in a retry. The others click twice.
  const clicks = turn === 1 && shop.repeaters > 1 ? [purchase] : [purchase, purchase];
  const meeting = clicks.length > 1 ? 'the same purchase twice' : '';
  // A crowd of one could show no lost update, so it comes now.
  const crowd =
    turn === shop.repeaters && SEATS - start.buyers === 2 && ROUND !== 2
      ? [prepare(shop, earlyBuyer(start))]
      : [];
  let copies = send([...clicks, ...crowd], 'first', meeting);
  for (const other of crowd) start.responses.push(...withRetries(copies.splice(-1), other));
  if (crowd.length && !copies.some(isSuccess)) copies = send(clicks, 'first', meeting);
  const responses = withRetries(copies, purchase, false, start.buyers === 1 ? 1 : undefined);
  // Also after a double click: the shop may have refused one copy only because the other one was in progress.
  const successes = responses.filter(isSuccess);
  if (successes[0]?.form !== successes[1]?.form) {
    responses.push(...withRetries(send([purchase], 'repeat'), purchase));
  }
  if (successes.length > 0) {
    const { number, seat, key, jar, url } = buyer;
    // A shop may look up a key only within the session that it has set. `prepare` starts its own session.
    start.repeater ??= { number, seat, key, cookies: shop.prepare ? {} : jar.cookiesForURL(url) };
  }
  return responses;
}

/** The numbers and the seats fall, so that the id of a ticket does not equal them. @param {Start} start */
function earlyBuyer(start) {
  const earlier = start.buyers++;
  return newBuyer(earlier === 0 ? TWICE + BUYERS + 1 : TWICE + 1 - earlier, SEATS - earlier);
}
