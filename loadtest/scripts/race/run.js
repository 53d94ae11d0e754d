// The steps of a run: start reading here. They send the purchases and note the answers, from which verdict.js
// decides. You need not change the files of this folder. docs/reference/reports.md has their rules.
import exec from 'k6/execution';
import { isLost, isSuccess } from './answer.js';
import { buy, doubt, newBuyer, prepare, send, withRetries } from './buyer.js';
import { repeatersBesideCarts } from './carts.js';
import { CHARGES, TICKETS, hasCounter, readCount, stableCount } from './count.js';
import { HAS_LONE_PURCHASE, HIGHEST_BUYER, lateBuyer, leaveLastSeats, likelySeats } from './crowd.js';
import { note } from './notes.js';
import { report } from './report.js';
import { BUYERS, CROWD_MIN, ROUND, SEATS, TEMPLATE, TWICE, VERDICT_FILE, VUS } from './settings.js';
import { readShapes } from './shapes.js';
import { oneLine } from './text.js';
import {
  counted,
  extraCharges,
  measure,
  measureRush,
  measureSoldOut,
  soldTwice,
  thresholds,
  unknown,
} from './thresholds.js';
import { ofKind, readTickets } from './tickets.js';
import { SEVERAL_SEATS } from './totals.js';

export { show } from './answer.js';
export { SEATS };

/**
 * @import { Answer, Step } from './answer.js'
 * @typedef {import('./buyer.js').Shop & import('./verdict.js').Shop & {repeaters: number}} Shop
 * @typedef {{
 *   answers: Answer[],
 *   buyers: number,
 *   hasKeys: boolean,
 *   countBefore: number,
 *   chargesBefore: number,
 *   secondTickets: number,
 *   crowd: number,
 *   alone: number,
 *   taken: number,
 *   quantity: number,
 *   hasFailed?: boolean,
 *   repeater?: {number: number, seat: number, key?: string},
 * }} Start before the rush
 */

/** Returns what a k6 script exports. @param {import('./buyer.js').Shop} steps */
export function race(steps) {
  if (__ENV.NEEDS_RESET && !steps.reset) {
    throw new Error('--rounds needs --reset, --reset-command, or reset() in a script');
  }
  const hasNamedSeats = steps.hasNamedSeats || TEMPLATE.includes('{seat}');
  const hasCarts = steps.hasCarts || TEMPLATE.includes('{quantity}');
  if (hasCarts && hasNamedSeats) {
    throw new Error('carts ({quantity}) and named seats ({seat}) cannot be tested in one run');
  }
  const shop = {
    ...steps,
    hasNamedSeats,
    hasCarts,
    hasCount: hasCounter(steps, TICKETS),
    hasCharges: hasCounter(steps, CHARGES),
    repeaters: hasCarts ? repeatersBesideCarts() : TWICE,
  };
  return {
    options: {
      scenarios: { rush: { executor: 'per-vu-iterations', exec: 'rush', vus: VUS, iterations: 1 } },
      setupTimeout: '5m',
      teardownTimeout: '5m',
      // An open connection would block a server with one thread. And k6 silently repeats a purchase if a
      // reused one is closed.
      noConnectionReuse: true,
      thresholds: thresholds(shop.hasCount),
    },
    setup: () => begin(shop),
    rush: (/** @type {Start} */ start) => start.hasFailed || attempt(() => rush(shop, start)),
    teardown: (/** @type {Start} */ start) => finish(shop, start),
    handleSummary: (/** @type {import('./verdict.js').Summary} */ data) => report(data, shop),
  };
}

/**
 * 1. A lone purchase shows what a sale looks like. If the first purchase fails, the run ends.
 * @param {Shop} shop
 */
function begin(shop) {
  shop.reset?.();
  /** @type {Start} */
  const start = {
    answers: [],
    buyers: 0,
    hasKeys: false,
    countBefore: shop.hasCount ? readCount(shop, TICKETS) : 0,
    chargesBefore: shop.hasCharges ? readCount(shop, CHARGES) : 0,
    secondTickets: 0,
    crowd: 0,
    alone: 0,
    taken: 0,
    quantity: 1,
  };
  if (!shop.hasNamedSeats && /seat(s|_?id|_?no|_?number)?["\s:=/[]+[\w-]*{buyer}/i.test(TEMPLATE)) {
    doubt('Each buyer requested a different seat, so none competed. Use {seat} for the seat number.');
  }
  attempt(() => {
    if (HAS_LONE_PURCHASE) {
      start.answers.push(...buy(shop, earlyBuyer(start), 'first', false, 1));
      if (!start.answers.some(isSuccess)) return;
      // Later, these seats would look like the second ticket of a repeat.
      if (shop.hasCount && readCount(shop, TICKETS) - start.countBefore > start.answers.length) {
        return doubt(`One purchase raised the ticket count by more than 1. ${SEVERAL_SEATS}`);
      }
    }
    if (ROUND > 0) repeatPurchases(shop, start);
  });
  start.hasFailed = start.buyers > 0 && !start.answers.some(isSuccess);
  if (!start.hasFailed) attempt(() => leaveLastSeats(shop, start));
  return start;
}

/** The numbers and the seats fall, so that the id of a ticket does not equal them. @param {Start} start */
function earlyBuyer(start) {
  const earlier = start.buyers++;
  return newBuyer(earlier === 0 ? TWICE + BUYERS + 1 : TWICE + 1 - earlier, SEATS - earlier);
}

/**
 * 2. Some buyers send their purchase twice, until a repeat seems to take a seat.
 * @param {Shop} shop
 * @param {Start} start
 */
function repeatPurchases(shop, start) {
  for (let turn = 1; turn <= shop.repeaters; turn++) {
    const buyer = earlyBuyer(start);
    const purchase = prepare(shop, buyer);
    // The first of several buyers waits for its answer, as in a retry. The others click twice.
    const clicks = turn === 1 && shop.repeaters > 1 ? [purchase] : [purchase, purchase];
    const meeting = clicks.length > 1 ? 'the same purchase twice' : '';
    // A crowd of one could show no lost update, so it comes now.
    const crowd =
      turn === shop.repeaters && SEATS - start.buyers === 2 && ROUND !== 2
        ? [prepare(shop, earlyBuyer(start))]
        : [];
    let copies = send([...clicks, ...crowd], 'first', meeting);
    for (const other of crowd) start.answers.push(...withRetries(copies.splice(-1), other));
    if (crowd.length && !copies.some(isSuccess)) copies = send(clicks, 'first', meeting);
    const answers = withRetries(copies, purchase, false, start.buyers === 1 ? 1 : undefined);
    // Also after a double click: the shop may have refused one copy only because the other one was in
    // progress.
    const successes = answers.filter(isSuccess);
    if (successes[0]?.form !== successes[1]?.form) {
      answers.push(...withRetries(send([purchase], 'repeat'), purchase));
    }
    if (successes.length > 0) start.repeater ??= { number: buyer.number, seat: buyer.seat, key: buyer.key };
    start.answers.push(...answers);
    if (!start.answers.some(isSuccess)) return;

    const { readings } = readTickets(start.answers);
    start.hasKeys = readings.some(({ repeatsId }) => repeatsId);
    if (shop.hasCount) {
      const expected = start.countBefore + start.buyers;
      // To save time, only two turns wait. The last one sees each ticket that a queue has delayed.
      const count =
        turn === 1 || turn === shop.repeaters
          ? stableCount(shop, TICKETS, expected)
          : readCount(shop, TICKETS);
      start.secondTickets = Math.max(0, count - expected);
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

// 3. A crowd buys all but the last seats: see crowd.js.

/** 4. The rush: all other buyers want the last seats at once. @param {Shop} shop @param {Start} start */
function rush(shop, start) {
  const turn = CROWD_MIN + exec.vu.idInTest;
  if (ROUND === 0 || turn <= start.crowd) return;
  const purchase = prepare(shop, newBuyer(TWICE + turn, 1, { quantity: start.quantity }));
  const answers = withRetries(send([purchase], 'rush', 'more buyers than seats'), purchase, start.hasKeys);
  // `loadtest race` has no thresholds. If each VU read `start.answers`, it would get its own copy of them.
  if (VERDICT_FILE) return;
  measureRush(answers[0], purchase);
  if (!shop.hasCount) measure(answers, start.answers);
}

/**
 * 5. Lone purchases take the seats that are left, and show what a refusal looks like.
 * @param {Shop} shop
 * @param {Start} start
 */
function finish(shop, start) {
  const answers = [...start.answers];
  if (!start.hasFailed) attempt(() => answers.push(...buyLastCarts(shop, start), ...buyTheRest(shop, start)));
  measureSoldOut(answers);
  if (ROUND === 0 && !shop.hasCount) note({ remembersBuyers: remembersBuyers(shop, start, answers) });
  if (shop.hasCount) attempt(() => countAgain(shop, start));
  else {
    measure([
      ...answers,
      ...(readTickets(answers).isSoldOut ? replay(shop, start.repeater, ['replay', 'replay']) : []),
    ]);
  }
  if (shop.hasCharges && !start.hasFailed) countCharges(shop, start);
  note({ hasEnded: true });
}

/**
 * Whether the first buyer still gets a ticket with a new key, although the shop is sold out. In such a shop,
 * a ticket that a reset has kept would look like a sale.
 * @param {Shop} shop @param {Start} start @param {Answer[]} answers
 */
function remembersBuyers(shop, start, answers) {
  if (!readTickets(answers).isSoldOut) return false;
  const firstBuyer = { number: TWICE + BUYERS + 1, seat: start.buyers ? SEATS : 1 };
  const again = replay(shop, firstBuyer, ['return']);
  return again.some(isSuccess) && readShapes([...answers, ...again]).at(-1)?.kind !== 'refusal';
}

/**
 * Buys carts until one is larger than the free seats. The rush can leave several, if the shop rejects
 * concurrent buyers.
 * @param {Shop} shop @param {Start} start
 */
function buyLastCarts(shop, start) {
  const answers = [];
  for (let free = SEATS - start.taken; start.quantity > 1 && free > 0; free -= start.quantity) {
    const own = buy(shop, lateBuyer(start, start.quantity), 'cart', start.hasKeys);
    answers.push(...own);
    if (likelySeats(start, own) === 0) break;
  }
  return answers;
}

/** @param {Shop} shop @param {Start} start */
function buyTheRest(shop, start) {
  let buyersMax = SEATS + 1;
  // The check of a reset also buys the seats that are too many, so that it leaves none to the first round.
  if (ROUND === 0) buyersMax = shop.hasNamedSeats ? SEATS + 2 : HIGHEST_BUYER;
  const answers = [];
  do {
    answers.push(...buy(shop, lateBuyer(start), 'rest', start.hasKeys));
    const last = answers[answers.length - 1];
    if (shop.hasNamedSeats && last.status) continue;
    // One answer with a new shape may be the sale of the last seat, so it takes two.
    const lastTwo = readTickets([...start.answers, ...answers.slice(-2)]).readings.slice(
      start.answers.length,
    );
    if (isLost(last) || last.stated === 'refusal' || ofKind(lastTwo, 'refusal').length === 2) break;
  } while (start.alone + Math.min(start.buyers, 1) < buyersMax);
  return answers;
}

/**
 * Repeats a sale when no seat is left. What differs between these answers is not a ticket.
 * @param {Shop} shop @param {Start['repeater']} buyer @param {Step[]} steps
 */
function replay(shop, buyer, steps) {
  if (!buyer) return [];
  try {
    const purchase = prepare(shop, newBuyer(buyer.number, buyer.seat, { key: buyer.key }));
    return steps.flatMap((step) => send([purchase], step));
  } catch {
    // An earlier step may work only once for each buyer, as a registration does.
    return [];
  }
}

/** @param {Shop} shop @param {Start} start */
function countAgain(shop, { countBefore: before, taken, secondTickets, hasFailed }) {
  const after = hasFailed ? readCount(shop, TICKETS) : stableCount(shop, TICKETS, before + SEATS);
  note({ count: { before, after, beforeRush: taken, secondTickets } });
  counted.add(after - before);
  soldTwice.add(secondTickets);
}

/**
 * The check of a reset also waits here, so that its late charges and refunds do not reach the first round.
 * @param {Shop} shop @param {Start} start
 */
function countCharges(shop, { chargesBefore: before, taken, quantity }) {
  // A correct shop has sold the first cart, and as many as fitted into the seats of the rush.
  const carts = quantity > 1 ? 1 + Math.floor((SEATS - taken) / quantity) : 0;
  const expected = SEATS - carts * (quantity - 1);
  try {
    const after = stableCount(shop, CHARGES, before + expected);
    note({ charges: { before, after, expected } });
    extraCharges.add(after - before - expected);
  } catch (error) {
    note({ charges: { error: `The charges could not be counted: ${messageOf(error)}` } });
    unknown.add(1);
  }
}

/** @param {() => unknown} steps */
function attempt(steps) {
  try {
    steps();
  } catch (error) {
    doubt(`A step failed: ${messageOf(error)}`);
  }
}

/** @param {unknown} error */
function messageOf(error) {
  return oneLine(String(error).replace(/^Error: /, ''), 300);
}
