// The steps of a run: start reading here. They send the purchases and note the answers, from which verdict.js
// decides. You need not change the files of this folder. docs/reference/reports.md has their rules.
import exec from 'k6/execution';
import { isLost, isSuccess } from './answer.js';
import { buy, doubt, newBuyer, prepare, send, withRetries } from './buyer.js';
import { readCount, stableCount } from './count.js';
import { note } from './notes.js';
import { report } from './report.js';
import { BUYERS, COUNT_URL, ROUND, SEATS, TEMPLATE, TWICE } from './settings.js';
import { likelySales, readShapes } from './shapes.js';
import { oneLine } from './text.js';
import { counted, measure, soldTwice, thresholds } from './thresholds.js';
import { buyersOf, ofKind, readTickets } from './tickets.js';

export { show } from './answer.js';
export { SEATS };

/**
 * @import { Answer, Step } from './answer.js'
 * @typedef {import('./buyer.js').Shop & {hasCount: boolean, hasNamedSeats: boolean}} Shop
 * @typedef {{
 *   answers: Answer[],
 *   buyers: number,
 *   hasKeys: boolean,
 *   countBefore: number,
 *   secondTickets: number,
 *   crowd: number,
 *   alone: number,
 *   taken: number,
 *   hasFailed?: boolean,
 *   repeater?: {number: number, seat: number, key?: string},
 * }} Start before the rush
 */

/** `loadtest race --help` promises this, so that users know how many accounts to create. */
const HIGHEST_BUYER = TWICE + BUYERS + SEATS + 1;
/** The crowd needs two seats, and the rush one. */
const HAS_LONE_PURCHASE = SEATS >= TWICE + 4;
/** With named seats, this many of the buyers beyond the seats stay in the rush. Others can join the crowd. */
const RUSH_RESERVE = 8;
const RIVALS_PER_SEAT_MAX = 2;

/** Returns what a k6 script exports. @param {import('./buyer.js').Shop} steps */
export function race(steps) {
  if (__ENV.NEEDS_RESET && !steps.reset) {
    throw new Error('--rounds needs --reset, --reset-command, or reset() in a script');
  }
  const hasCount = Boolean(COUNT_URL || steps.countTickets);
  const shop = { ...steps, hasCount, hasNamedSeats: steps.hasNamedSeats || TEMPLATE.includes('{seat}') };
  return {
    options: {
      scenarios: { rush: { executor: 'per-vu-iterations', exec: 'rush', vus: BUYERS, iterations: 1 } },
      setupTimeout: '5m',
      teardownTimeout: '5m',
      // An open connection would block a server with one thread. And k6 silently repeats a purchase if a
      // reused one is closed.
      noConnectionReuse: true,
      thresholds: thresholds(hasCount),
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
  const countBefore = shop.hasCount ? readCount(shop) : 0;
  /** @type {Start} */
  const start = {
    answers: [],
    buyers: 0,
    hasKeys: false,
    countBefore,
    secondTickets: 0,
    crowd: 0,
    alone: 0,
    taken: 0,
  };
  if (!shop.hasNamedSeats && /seat(s|_?id|_?no|_?number)?["\s:=/[]+[\w-]*{buyer}/i.test(TEMPLATE)) {
    doubt('Each buyer requested a different seat, so none competed. Use {seat} for the seat number.');
  }
  attempt(() => {
    if (HAS_LONE_PURCHASE) {
      start.answers.push(...buy(shop, earlyBuyer(start), 'first', false, 1));
      if (!start.answers.some(isSuccess)) return;
    }
    if (ROUND > 0) repeatPurchases(shop, start);
  });
  start.hasFailed = start.buyers > 0 && !start.answers.some(isSuccess);
  if (!start.hasFailed) attempt(() => leaveOneSeat(shop, start));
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
  for (let turn = 1; turn <= TWICE; turn++) {
    const buyer = earlyBuyer(start);
    const purchase = prepare(shop, buyer);
    // The first of several buyers waits for its answer, as in a retry. The others click twice.
    const clicks = turn === 1 && TWICE > 1 ? [purchase] : [purchase, purchase];
    const meeting = clicks.length > 1 ? 'the same purchase twice' : '';
    // A crowd of one could show no lost update, so it comes now.
    const crowd =
      turn === TWICE && SEATS - start.buyers === 2 && ROUND !== 2 ? [prepare(shop, earlyBuyer(start))] : [];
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
      const count = turn === 1 || turn === TWICE ? stableCount(shop, expected) : readCount(shop);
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

/**
 * 3. A crowd buys all seats but one at once, which shows a lost update. Lone buyers replace those that are
 * refused. With more seats left, a few workers could sell them in full turns, so that no buyers meet at the
 * last one.
 * @param {Shop} shop
 * @param {Start} start
 */
function leaveOneSeat(shop, start) {
  const goal = ROUND === 0 ? SEATS : SEATS - 1;
  start.taken = buyersOf(start.answers.filter(isSuccess)) + start.secondTickets;
  if (ROUND === 2 || goal === 0) return;
  const seats = ROUND > 0 ? goal - Math.max(start.buyers, start.taken) : 0;
  const spareBuyers = BUYERS - SEATS - RUSH_RESERVE;
  // Each contested seat is another chance to hit a short race.
  const hasProbe = shop.hasNamedSeats && HAS_LONE_PURCHASE && seats > 0 && spareBuyers > 1;
  const hasRivals = hasProbe && clearlyRejectsTakenSeat(shop, TWICE + 1, start.hasKeys);
  const size = seats + (hasRivals ? Math.min(spareBuyers - 1, RIVALS_PER_SEAT_MAX * seats) : 0);
  const probes = hasProbe ? 1 : 0;
  start.crowd = probes + size;
  // Requests for one seat are adjacent, so that they overlap even in a shop with few workers.
  const crowd = Array.from({ length: size }, (_, at) =>
    prepare(shop, newBuyer(TWICE + 1 + probes + at, 2 + Math.floor((at * seats) / size))),
  );
  const answers = send(crowd, 'crowd', 'all seats but one').flatMap((answer, at) =>
    withRetries([answer], crowd[at], start.hasKeys),
  );
  addTaken(shop, start, answers);
  while (!shop.hasNamedSeats && start.taken < goal) {
    const own = buy(shop, lateBuyer(start), 'crowd', start.hasKeys);
    answers.push(...own);
    if (addTaken(shop, start, own) < 1) break;
  }
  // Each VU gets a copy of `start`, so it keeps only one example.
  start.answers.push(...answers.splice(0, 1));
  if (!shop.hasCount) measure(answers, start.answers);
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
 * Returns the seats that these answers took, and waits for a queue.
 * @param {Shop} shop
 * @param {Start} start
 * @param {Answer[]} answers
 */
function addTaken(shop, start, answers) {
  const before = start.countBefore + start.taken;
  const accepted = answers.filter(({ stated }) => stated !== 'refusal');
  const namedSeats = new Set(accepted.map(({ buyer }) => buyer.seat));
  const expected = before + (shop.hasNamedSeats ? namedSeats.size : buyersOf(accepted));
  const added = shop.hasCount
    ? stableCount(shop, expected, expected) - before
    : buyersOf(
        likelySales(readTickets([...start.answers, ...answers]).readings).filter(
          ({ step }) => step === 'crowd',
        ),
      );
  start.taken += added;
  return added;
}

/** 4. The rush: all other buyers want the last seat at once. @param {Shop} shop @param {Start} start */
function rush(shop, start) {
  if (ROUND === 0 || exec.vu.idInTest <= start.crowd) return;
  const purchase = prepare(shop, newBuyer(TWICE + exec.vu.idInTest, 1));
  const answers = withRetries(send([purchase], 'rush', 'more buyers than seats'), purchase, start.hasKeys);
  if (!shop.hasCount) measure(answers, start.answers);
}

/**
 * 5. Lone purchases take the seats that are left, and show what a refusal looks like.
 * @param {Shop} shop
 * @param {Start} start
 */
function finish(shop, start) {
  const answers = [...start.answers];
  if (!start.hasFailed) attempt(() => answers.push(...buyTheRest(shop, start)));
  if (ROUND === 0 && !shop.hasCount) note({ remembersBuyers: remembersBuyers(shop, start, answers) });
  if (shop.hasCount) attempt(() => countAgain(shop, start));
  else {
    measure([
      ...answers,
      ...(readTickets(answers).isSoldOut ? replay(shop, start.repeater, ['replay', 'replay']) : []),
    ]);
  }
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

/** The first early buyer has used one of these numbers, and the highest seat. @param {Start} start */
function lateBuyer(start) {
  const turn = ++start.alone;
  const number = TWICE + BUYERS + Math.min(start.buyers, 1) + turn;
  // The check of a reset has no rush, so it continues with the numbers of those buyers.
  return newBuyer(number > HIGHEST_BUYER ? number - HIGHEST_BUYER : number, Math.min(turn, SEATS));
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
    const purchase = prepare(shop, newBuyer(buyer.number, buyer.seat, buyer.key));
    return steps.flatMap((step) => send([purchase], step));
  } catch {
    // An earlier step may work only once for each buyer, as a registration does.
    return [];
  }
}

/** @param {Shop} shop @param {Start} start */
function countAgain(shop, { countBefore: before, taken, secondTickets, hasFailed }) {
  const after = hasFailed ? readCount(shop) : stableCount(shop, before + SEATS);
  note({ count: { before, after, beforeRush: taken, secondTickets } });
  counted.add(after - before);
  soldTwice.add(secondTickets);
}

/** @param {() => unknown} steps */
function attempt(steps) {
  try {
    steps();
  } catch (error) {
    doubt(`A step failed: ${oneLine(String(error).replace(/^Error: /, ''), 300)}`);
  }
}
