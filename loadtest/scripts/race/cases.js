// Turns the verdict into one test case for each thing that a run can test. The worst case is the run's
// result, and its line comes first.
import { LONG_WAIT_S } from './count.js';
import { PAYMENT_PROXY_URL, ROUND, SEATS, TWICE, VERDICT_FILE, setting } from './settings.js';
import { amount } from './text.js';
import { ofKind } from './tickets.js';

/**
 * @import { Shop, Verdict } from './verdict.js'
 * @typedef {object} Finding
 * @property {'fail' | 'unknown' | 'pass' | 'skipped'} result
 * @property {string} line the verdict line, or why the test was skipped
 * @property {string} [reason] why the result is unknown, and what to change
 * @property {string} [fix] the page of the manual that repairs a failure
 * @typedef {Finding & {name: string}} Case
 */

export const LATE_RETRY = 'a retry after the sell-out';
const WORST_FIRST = ['fail', 'unknown', 'pass', 'skipped'];
const ONE_SEAT_FIX = 'docs/strategies.md#you-may-need-no-lock';
const CART_FIX = 'docs/sql-shop.md#2-reserve-the-seats';
const CHARGE_FIX = 'docs/sql-shop.md#buy-and-retry';
const LOST_REPLY_FIX = 'docs/sql-shop.md#3-pay';

/** Cases with equal results keep this order. @param {Verdict} verdict @param {Shop} shop @returns {Case[]} */
export function casesOf(verdict, shop) {
  const cases = [
    { name: 'overselling', ...aboutSeats(verdict) },
    { name: 'lost payment replies', ...aboutLostReplies(verdict) },
    { name: 'charges', ...aboutCharges(verdict, shop) },
    { name: 'repeats', ...aboutRepeats(verdict, shop) },
    { name: LATE_RETRY, ...aboutLateRetry(verdict, shop) },
    { name: 'carts', ...aboutCarts(verdict, shop) },
  ];
  return cases.sort((a, b) => WORST_FIRST.indexOf(a.result) - WORST_FIRST.indexOf(b.result));
}

/** @param {Verdict['sharedSeat']} shared */
export function aboutSharedSeat(shared) {
  return shared ? ` Seat ${shared.seat} was sold ${shared.buyers} times.` : '';
}

/** @param {Verdict} verdict @returns {Finding} */
function aboutSeats({
  least,
  most,
  isOversold,
  isExact,
  sharedSeat,
  freeSeats,
  secondTickets,
  doubt,
  quantity,
}) {
  if (doubt && secondTickets && freeSeats <= 0) {
    return { result: 'unknown', line: 'Overselling was not tested: a repeated purchase took the last seat.' };
  }
  if (doubt) return unknown('your shop oversells', doubt);
  const total = `${amount(isOversold ? least : most, 'ticket')} for ${amount(SEATS, 'seat')}.`;
  if (!isOversold) {
    return { result: 'pass', line: `No oversell: your shop sold ${isExact ? '' : 'at most '}${total}` };
  }
  const line = `Oversold: your shop sold ${isExact ? '' : 'at least '}${total}${aboutSharedSeat(sharedSeat)}`;
  return { result: 'fail', line, fix: quantity > 1 ? CART_FIX : ONE_SEAT_FIX };
}

/** @param {Verdict} verdict @returns {Finding} */
function aboutLostReplies({ money, losses, lossDoubt, moneyDoubt }) {
  if (!PAYMENT_PROXY_URL) {
    return { result: 'skipped', line: `${VERDICT_FILE ? '' : 'loadtest race '}--payment-proxy` };
  }
  // A run stops at the first round that does not pass.
  if (ROUND > 1) return { result: 'pass', line: 'Lost payment replies caused no extra charge in round 1.' };
  if (money?.cause) {
    return { result: 'fail', line: `${overcharged(money)}\n${money.cause}`, fix: LOST_REPLY_FIX };
  }
  if (lossDoubt || moneyDoubt || money?.isOvercharged || losses.length === 0) {
    return unknown('a lost payment reply causes an extra charge', lossDoubt ?? moneyDoubt);
  }
  const calls = new Set(losses.map(({ call }) => call));
  const limit = losses.some(({ hasPersisted }) => hasPersisted)
    ? '\nThe shop retried until it got a reply, so a call that keeps failing was not tested.'
    : '';
  return {
    result: 'pass',
    line: `A lost payment reply causes no extra charge (${[...calls].join(', ')}).${limit}`,
  };
}

/** @param {Verdict} verdict @param {Shop} shop @returns {Finding} */
function aboutCharges({ money, moneyDoubt }, { hasCharges }) {
  if (!hasCharges) return { result: 'skipped', line: setting('CHARGES_URL') };
  if (money?.isOvercharged) {
    const advice = money.cause
      ? ''
      : '\nBuyers were charged twice, or charged without a ticket. ' +
        'The count must omit refunded payments, and have one per purchase, not per seat. ' +
        `If refunds take more than ${LONG_WAIT_S} seconds, raise ${setting('COUNT_WAIT')}.`;
    return {
      result: 'fail',
      line: overcharged(money) + advice,
      fix: money.cause ? LOST_REPLY_FIX : CHARGE_FIX,
    };
  }
  if (!money || moneyDoubt) return unknown('each buyer is charged once', moneyDoubt);
  return { result: 'pass', line: `No extra charge: your shop kept ${chargesOf(money)}.` };
}

/** @param {Verdict} verdict @param {Shop} shop @returns {Finding} */
function aboutRepeats({ secondTickets, countsOnce, count, money, readings, doubt }, shop) {
  if (TWICE === 0) return { result: 'skipped', line: SEATS === 1 ? '2 seats or more' : setting('TWICE') };
  if (secondTickets) {
    const hasOneId =
      count && !ofKind(readings, 'second ticket').length && readings.some(({ repeatsId }) => repeatsId);
    const hint = `\nIts responses show only one. If you counted payments, use ${setting('CHARGES_URL')}.`;
    const line = `Not idempotent: a repeated purchase gets a second ticket.${hasOneId ? hint : ''}`;
    return { result: 'fail', line, fix: keyFix(shop) };
  }
  if (!countsOnce) return unknown('a repeated purchase counts twice', doubt);
  const mayChargeTwice = money?.isOvercharged || money?.doubt;
  return {
    result: 'pass',
    line: `A repeated purchase ${mayChargeTwice ? 'gets no second ticket' : 'counts once'}.`,
  };
}

/** @param {Verdict} verdict @param {Shop} shop @returns {Finding} */
function aboutLateRetry({ lateRetry, secondTickets }, shop) {
  if (TWICE === 0) return { result: 'skipped', line: 'needs repeats' };
  if (shop.prepare) return { result: 'skipped', line: 'the script has prepare()' };
  if (!lateRetry || secondTickets) return { result: 'skipped', line: 'no repeat showed its ticket' };
  if (lateRetry === 'ticket') return { result: 'pass', line: 'A retry after the sell-out gets its ticket.' };
  return {
    result: 'fail',
    line:
      'Ticket denied: a buyer with a ticket retried after the last sale, and got "sold out". ' +
      'Look up the idempotency key before you reject a purchase.',
    fix: keyFix(shop),
  };
}

/**
 * Carts compete in the final burst, so they share its result.
 * @param {Verdict} verdict @param {Shop} shop @returns {Finding}
 */
function aboutCarts(verdict, { hasCarts, hasNamedSeats }) {
  if (verdict.quantity > 1) return aboutSeats(verdict);
  if (hasCarts) return { result: 'skipped', line: verdict.doubt ? 'none was sold' : 'the shop rejected one' };
  return { result: 'skipped', line: hasNamedSeats ? '{quantity} in place of {seat}' : '{quantity}' };
}

/** The short recipe has neither carts nor payments. @param {Shop} shop */
function keyFix({ hasCarts, hasCharges }) {
  return hasCarts || hasCharges ? 'docs/sql-shop.md#1-save-the-purchase' : ONE_SEAT_FIX;
}

/** @param {string} question @param {string} [reason] @returns {Finding} */
function unknown(question, reason) {
  return { result: 'unknown', line: `Unknown: could not tell whether ${question}.`, reason };
}

/** @param {import('./charges.js').Money} money */
function overcharged(money) {
  return `Overcharged: your shop kept ${chargesOf(money)} that could have tickets.`;
}

/** @param {import('./charges.js').Money} money */
function chargesOf({ charges = 0, purchases = 0 }) {
  return `${amount(charges, 'charge')} for ${amount(purchases, 'purchase')}`;
}
