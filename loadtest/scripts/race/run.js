// The steps of a run: start reading here. They send the purchases and note the answers, from which verdict.js decides.
// You need not change the files of this folder. docs/your-service.md explains their rules.
import exec from 'k6/execution';
import { isLost, isSuccess } from './answer.js';
import { doubt, newBuyer, prepare, withRetries } from './buyer.js';
import { readCount, stableCount } from './count.js';
import { note } from './notes.js';
import { report } from './report.js';
import { BUYERS, COUNT_URL, SEATS, TEMPLATE, TWICE } from './settings.js';
import { oneLine } from './text.js';
import { counted, measure, soldTwice, thresholds } from './thresholds.js';
import { ofKind, readTickets } from './tickets.js';

export { show } from './answer.js';
export { SEATS };

/**
 * @import { Answer } from './answer.js'
 * @typedef {import('./buyer.js').Shop & {hasCount: boolean, hasNamedSeats: boolean}} Shop
 * @typedef {{answers: Answer[], buyers: number, hasKeys: boolean, countBefore: number, secondTickets: number,
 *   hasFailed?: boolean, repeater?: {number: number, seat: number, key: string}}} Start what has happened before the rush
 */

/** Returns what a k6 script exports. @param {import('./buyer.js').Shop} steps */
export function race(steps) {
  const hasCount = Boolean(COUNT_URL || steps.countTickets);
  const shop = { ...steps, hasCount, hasNamedSeats: steps.hasNamedSeats || TEMPLATE.includes('{seat}') };
  return {
    options: {
      scenarios: { rush: { executor: 'per-vu-iterations', exec: 'rush', vus: BUYERS, iterations: 1 } },
      setupTimeout: '5m',
      teardownTimeout: '5m',
      // An open connection would block a server with one thread. And k6 silently repeats a purchase if a reused one is closed.
      noConnectionReuse: true,
      thresholds: thresholds(hasCount),
    },
    setup: () => begin(shop),
    rush: (/** @type {Start} */ start) => start.hasFailed || attempt(() => rush(shop, start)),
    teardown: (/** @type {Start} */ start) => finish(shop, start),
    handleSummary: (/** @type {import('./verdict.js').Summary} */ data) => report(data, shop),
  };
}

/** 1. A lone purchase shows what a sale looks like. If the first purchase fails, the run ends. @param {Shop} shop */
function begin(shop) {
  shop.reset?.();
  /** @type {Start} */
  const start = { answers: [], buyers: 0, hasKeys: false, countBefore: shop.hasCount ? readCount(shop) : 0, secondTickets: 0 };
  if (!shop.hasNamedSeats && /seat(s|_?id|_?no|_?number)?["\s:=/[]+[\w-]*{buyer}/i.test(TEMPLATE)) {
    doubt('Each buyer asked for another seat, so none competed. Write {seat} for the number of the seat.');
  }
  // The rush needs a seat, also after the repeats and one second ticket.
  const isWanted = TWICE > 0 ? SEATS >= TWICE + 3 : SEATS > 1 && !shop.isSale;
  attempt(() => {
    if (isWanted) {
      const send = prepare(shop, earlyBuyer(start));
      start.answers.push(...withRetries(send('first'), send, false, 1));
      if (!start.answers.some(isSuccess)) return;
    }
    repeatPurchases(shop, start);
  });
  start.hasFailed = start.buyers > 0 && !start.answers.some(isSuccess);
  return start;
}

/** The numbers and the seats fall, so that the id of a ticket does not equal them. @param {Start} start */
function earlyBuyer(start) {
  const earlier = start.buyers++;
  return newBuyer(earlier === 0 ? TWICE + BUYERS + 1 : TWICE + 1 - earlier, SEATS - earlier);
}

/** 2. Some buyers send their purchase twice, until a repeat seems to take a seat. @param {Shop} shop @param {Start} start */
function repeatPurchases(shop, start) {
  for (let turn = 1; turn <= TWICE; turn++) {
    const buyer = earlyBuyer(start);
    const send = prepare(shop, buyer);
    // The first of several buyers waits for its answer, as in a retry. The others click twice.
    const copies = turn === 1 && TWICE > 1 ? send('first') : send('first', 2, 'the same purchase twice');
    const answers = withRetries(copies, send, false, start.buyers === 1 ? 1 : undefined);
    // Also after a double click: the shop may have refused one copy only because the other one was in progress.
    const successes = answers.filter(isSuccess);
    if (successes[0]?.form !== successes[1]?.form) answers.push(...withRetries(send('repeat'), send));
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
      // If one id is equal and another differs, only the refusals will explain why. That is worth one more turn.
      const canSpareSeats = suspects.length === 1 && start.buyers + 3 < SEATS;
      if (suspects.some(({ repeatsId }) => !repeatsId || !canSpareSeats)) return;
    }
  }
}

/** 3. The rush: more buyers than seats, at the same moment. @param {Shop} shop @param {Start} start */
function rush(shop, start) {
  // At least four buyers want each named seat. Their numbers follow each other, so they use different instances.
  const wanted = Math.min(SEATS - start.buyers, Math.floor(BUYERS / 4));
  const seat = 1 + Math.floor(((exec.vu.idInTest - 1) * wanted) / BUYERS);
  const send = prepare(shop, newBuyer(TWICE + exec.vu.idInTest, seat));
  const answers = withRetries(send('rush', 1, 'more buyers than seats'), send, start.hasKeys);
  if (!shop.hasCount) measure(answers, start.answers);
}

/** 4. Lone purchases take the seats that are left, and show what a refusal looks like. @param {Shop} shop @param {Start} start */
function finish(shop, start) {
  const answers = [...start.answers];
  if (!start.hasFailed) attempt(() => answers.push(...buyTheRest(shop, start)));
  if (shop.hasCount) attempt(() => countAgain(shop, start));
  else measure([...answers, ...(readTickets(answers).isSoldOut ? replay(shop, start) : [])]);
  note({ hasEnded: true });
}

/** @param {Shop} shop @param {Start} start */
function buyTheRest(shop, start) {
  const answers = [];
  // The first buyer of the run has used one of the numbers, and the highest seat.
  const used = Math.min(start.buyers, 1);
  for (let turn = 1; turn <= SEATS + 1 - used; turn++) {
    const send = prepare(shop, newBuyer(TWICE + BUYERS + used + turn, Math.min(turn, SEATS)));
    answers.push(...withRetries(send('rest'), send, start.hasKeys));
    const last = answers[answers.length - 1];
    if (shop.hasNamedSeats && last.status) continue;
    // One answer with a new shape may be the sale of the last seat, so it takes two.
    const lastTwo = readTickets([...start.answers, ...answers.slice(-2)]).readings.slice(start.answers.length);
    if (isLost(last) || last.stated === 'refusal' || ofKind(lastTwo, 'refusal').length === 2) break;
  }
  return answers;
}

/** Repeats a sale when no seat is left. What differs between these answers is not a ticket. @param {Shop} shop @param {Start} start */
function replay(shop, { repeater }) {
  if (!repeater) return [];
  try {
    const send = prepare(shop, newBuyer(repeater.number, repeater.seat, repeater.key));
    return [...send('replay'), ...send('replay')];
  } catch {
    // An earlier step may work only once for each buyer, as a registration does.
    return [];
  }
}

/** @param {Shop} shop @param {Start} start */
function countAgain(shop, { countBefore: before, secondTickets, hasFailed }) {
  const after = hasFailed ? readCount(shop) : stableCount(shop, before + SEATS);
  note({ count: { before, after, secondTickets } });
  counted.add(after - before);
  soldTwice.add(secondTickets);
}

/** @param {() => unknown} steps */
function attempt(steps) {
  try {
    steps();
  } catch (error) {
    doubt(`A step has failed: ${oneLine(String(error).replace(/^Error: /, ''), 300)}`);
  }
}
