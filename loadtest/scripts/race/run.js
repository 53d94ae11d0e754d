// The steps of a run: start reading here. They send the purchases and note the responses, from which
// verdict.js decides. You need not change the files of this folder. docs/reference/race.md has their rules.
import exec from 'k6/execution';
import { buy, doubt, newBuyer, prepare, send, withRetries } from './buyer.js';
import { CHARGES, TICKETS, readCount, stableCount } from './count.js';
import { note } from './notes.js';
import { shopOf } from './plan.js';
import { isDeclined, isLost, isSuccess } from './response.js';
import {
  BUYERS,
  CROWD_MIN,
  LOSES_REPLIES,
  ROUND,
  SEATS,
  TEMPLATE,
  TWICE,
  VERDICT_FILE,
  VUS,
} from './settings.js';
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
import { buyersOf, ofKind, readTickets } from './tickets.js';

export { show } from './response.js';
export { SEATS };

// Each buyer of the rush is a VU, with its own copy of every module that it loads. The other steps and the
// summary run in VU 0, so only that one loads their modules.
/** @type {any} */
const NOT_LOADED = {};
/** @type {typeof import('./early.js')} */
const { buyFirst, repeatPurchases } = __VU === 0 ? require('./early.js') : NOT_LOADED;
/** @type {typeof import('./losses.js')} */
const { callsOfFirstPurchase, loseReplies, noteFailedCall } =
  __VU === 0 ? require('./losses.js') : NOT_LOADED;
/** @type {typeof import('./crowd.js')} */
const { HAS_LONE_PURCHASE, HIGHEST_BUYER, lateBuyer, leaveLastSeats, likelySeats } =
  __VU === 0 ? require('./crowd.js') : NOT_LOADED;
/** @type {typeof import('./report.js')} */
const { report } = __VU === 0 ? require('./report.js') : NOT_LOADED;

/**
 * @import { PurchaseResponse, Step } from './response.js'
 * @typedef {ReturnType<typeof shopOf>} Shop
 * @typedef {{
 *   responses: PurchaseResponse[],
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
 *   hasSecondCharge?: boolean,
 *   repeater?: {number: number, seat: number, key?: string, cookies?: Record<string, string[]>},
 * }} Start before the rush
 */

/** Returns what a k6 script exports. @param {import('./buyer.js').Shop} steps */
export function race(steps) {
  const shop = shopOf(steps);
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

/** Takes the steps before the rush. If the first purchase fails, the run ends. @param {Shop} shop */
function begin(shop) {
  shop.reset?.();
  /** @type {Start} */
  const start = {
    responses: [],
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
  /** @type {import('./proxy.js').Call[]} */
  let calls = [];
  // 1. A lone purchase, and 2. repeated ones: see early.js.
  attempt(() => {
    if (HAS_LONE_PURCHASE && !buyFirst(shop, start)) return;
    if (LOSES_REPLIES) calls = callsOfFirstPurchase(shop, start);
    if (ROUND > 0) repeatPurchases(shop, start);
  });
  start.hasFailed = start.buyers > 0 && !start.responses.some(isSuccess);
  if (start.hasFailed) {
    if (LOSES_REPLIES) attempt(noteFailedCall);
    return start;
  }
  start.taken = buyersOf(start.responses.filter(isSuccess)) + start.secondTickets;

  // 3. Single buyers lose a payment reply: see losses.js.
  attempt(() => loseReplies(shop, start, calls));
  // 4. A crowd buys all but the last seats: see crowd.js.
  attempt(() => leaveLastSeats(shop, start));
  return start;
}

/** 5. The rush: all other buyers want the last seats at once. @param {Shop} shop @param {Start} start */
function rush(shop, start) {
  const turn = CROWD_MIN + exec.vu.idInTest;
  if (ROUND === 0 || turn <= start.crowd) return;
  const purchase = prepare(shop, newBuyer(TWICE + turn, 1, { quantity: start.quantity }));
  const responses = withRetries(send([purchase], 'rush', 'more buyers than seats'), purchase, start.hasKeys);
  // `loadtest race` has no thresholds. If each VU read `start.responses`, it would get its own copy of them.
  if (VERDICT_FILE) return;
  measureRush(responses, purchase);
  if (!shop.hasCount) measure(responses, start.responses);
}

/**
 * 6. Lone purchases take the seats that are left, and show what a refusal looks like. Then an early buyer
 * retries, and the tickets and charges are counted.
 * @param {Shop} shop
 * @param {Start} start
 */
function finish(shop, start) {
  const responses = [...start.responses];
  if (!start.hasFailed) {
    attempt(() => responses.push(...buyLastCarts(shop, start), ...buyTheRest(shop, start)));
  }
  if (ROUND === 0 && !shop.hasCount) note({ remembersBuyers: remembersBuyers(shop, start, responses) });
  // After `prepare`, the retry is another request. It then only helps to find ids, which a count makes
  // needless.
  if (readTickets(responses).isSoldOut && !(shop.prepare && shop.hasCount)) {
    responses.push(...replay(shop, start.repeater, ['replay', 'replay']));
  }
  measureSoldOut(responses, shop);
  if (shop.hasCount) attempt(() => countAgain(shop, start));
  else measure(responses);
  if (shop.hasCharges && !start.hasFailed) countCharges(shop, start);
  note({ hasEnded: true });
}

/**
 * Whether the first buyer still gets a ticket with a new key, although the shop is sold out. In such a shop,
 * a ticket that a reset has kept would look like a sale.
 * @param {Shop} shop @param {Start} start @param {PurchaseResponse[]} responses
 */
function remembersBuyers(shop, start, responses) {
  if (!readTickets(responses).isSoldOut) return false;
  const firstBuyer = start.responses.find(isSuccess)?.buyer ?? { number: TWICE + BUYERS + 1, seat: 1 };
  const again = replay(shop, firstBuyer, ['return']);
  return again.some(isSuccess) && readShapes([...responses, ...again]).at(-1)?.kind !== 'refusal';
}

/**
 * Buys carts until one is larger than the free seats. The rush can leave several, if the shop rejects
 * concurrent buyers.
 * @param {Shop} shop @param {Start} start
 */
function buyLastCarts(shop, start) {
  const responses = [];
  for (let free = SEATS - start.taken; start.quantity > 1 && free > 0; free -= start.quantity) {
    const own = buy(shop, lateBuyer(start, start.quantity), 'cart', start.hasKeys);
    responses.push(...own);
    if (likelySeats(start, own) === 0) break;
  }
  return responses;
}

/** @param {Shop} shop @param {Start} start */
function buyTheRest(shop, start) {
  let buyersMax = SEATS + 1;
  // The check of a reset also buys the seats that are too many, so that it leaves none to the first round.
  if (ROUND === 0) buyersMax = shop.hasNamedSeats ? SEATS + 2 : HIGHEST_BUYER;
  const responses = [];
  do {
    responses.push(...buy(shop, lateBuyer(start), 'rest', start.hasKeys));
    const last = responses[responses.length - 1];
    if (shop.hasNamedSeats && last.status) continue;
    // One response with a new shape may be the sale of the last seat, so it takes two.
    const lastTwo = readTickets([...start.responses, ...responses.slice(-2)]).readings.slice(
      start.responses.length,
    );
    const isRefused = last.stated === 'refusal' && !isDeclined(last);
    if (isLost(last) || isRefused || ofKind(lastTwo, 'refusal').length === 2) break;
  } while (start.alone + Math.min(start.buyers, 1) < buyersMax);
  return responses;
}

/**
 * Repeats a sale when no seat is left. What differs between these responses is not a ticket.
 * @param {Shop} shop @param {Start['repeater']} buyer @param {Step[]} steps
 */
function replay(shop, buyer, steps) {
  if (!buyer) return [];
  try {
    const again = newBuyer(buyer.number, buyer.seat, { key: buyer.key });
    for (const [name, [value]] of Object.entries(buyer.cookies ?? {})) {
      again.jar.set(again.url, name, value, { path: '/' });
    }
    const purchase = prepare(shop, again);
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
function countCharges(shop, { chargesBefore: before, taken, quantity, hasSecondCharge = false }) {
  // A correct shop has sold the first cart, and as many as fitted into the seats of the rush.
  const carts = quantity > 1 ? 1 + Math.floor((SEATS - taken) / quantity) : 0;
  const expected = SEATS - carts * (quantity - 1);
  try {
    // A retry that has charged twice may also have taken two seats. The total then only looks right.
    const after = stableCount(shop, CHARGES, hasSecondCharge ? NaN : before + expected);
    note({ charges: { before, after, expected, hasAwaitedRefunds: hasSecondCharge } });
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
