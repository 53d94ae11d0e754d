// Decides whether several answers to one purchase show one ticket or two. Only ids can prove that two sales
// are one ticket. An id is recognised by how its values behave, not by its name.
import { isLost, valueAt } from './answer.js';
import { isCart } from './carts.js';
import { countsDown, lastOf, readShapes, soldOutTest } from './shapes.js';

/** @import { Reading } from './shapes.js' */

/** Says how each answer counts. @param {import('./answer.js').Answer[]} answers in the order of the run */
export function readTickets(answers) {
  const all = readShapes(answers);
  const replays = all.filter(({ step }) => step === 'replay');
  const sales = all.filter(({ kind, step }) => kind === 'sale' && step !== 'replay');
  const refusals = all.filter(({ kind }) => kind === 'refusal');
  const firstSales = new Map([...sales].reverse().map((sale) => [sale.buyer.number, sale]));
  const lastAnswers = new Map(all.map((answer) => [answer.buyer.number, answer]));

  const places = firstSales.size > 1 ? Object.keys(sales[0].words) : [];
  const stocks = places.filter((place) => countsDown(sales, place));
  // A cart's answer may have its ids in other places.
  const singles = sales.filter((sale) => !isCart(sale));
  const ids = places.filter(
    (place) => !stocks.includes(place) && isUnique(singles, place) && !isEcho(singles, place),
  );
  // A value that also changes when nothing is sold, such as the id of a request, proves no second ticket.
  const proofs = [...stocks, ...ids.filter((place) => !varies(refusals, place) && !varies(replays, place))];

  /** Whether a later answer has an id of the buyer's first sale. @param {Reading} answer */
  function repeatsId(answer) {
    const first = firstSales.get(answer.buyer.number);
    if (!first || first === answer) return false;
    // A cart may have its ids in other places, so an equal answer counts too.
    if (isCart(first) && ids.length > 0 && JSON.stringify(first.words) === JSON.stringify(answer.words)) {
      return true;
    }
    return ids.some((place) => valueAt(first, place) && valueAt(answer, place) === valueAt(first, place));
  }
  // A retry shows what became of a lost answer only if the shop repeats a ticket even when it is sold out.
  const trustsRetries = replays.some((answer) => answer.kind !== 'refusal' && repeatsId(answer));

  /** @param {Reading} answer @returns {Reading['kind']} */
  function kindOf(answer) {
    const first = firstSales.get(answer.buyer.number);
    if (answer.kind === 'refusal' || answer === first) return answer.kind;
    if (isLost(answer)) {
      const isSettled = first || lastAnswers.get(answer.buyer.number)?.kind === 'refusal';
      return trustsRetries && isSettled ? 'retried' : 'unknown';
    }
    const differs = first && proofs.some((place) => varies([first, answer], place));
    if (repeatsId(answer)) return differs && answer.step !== 'replay' ? 'unclear repeat' : 'same ticket';
    if (answer.kind === 'unknown') return 'unknown';
    // No seat was left for a replay, unless each has got a new id.
    if (answer.step === 'replay') {
      return ids.some((place) => varies(replays, place)) ? 'unclear repeat' : 'same ticket';
    }
    return differs ? 'second ticket' : 'unclear repeat';
  }

  const readings = all.map((answer) => ({
    ...answer,
    kind: kindOf(answer),
    repeatsId: repeatsId(answer),
  }));
  return { readings, trustsRetries, isSoldOut: lastOf(all)?.kind === 'refusal' };
}

/**
 * Says what a buyer's retry got after the sell-out, if a repeat had returned the ticket before.
 * @param {Reading[]} readings
 */
export function lateRetryIn(readings) {
  const replays = readings.filter(({ step }) => step === 'replay');
  const earlier = readings.filter(
    ({ step, buyer }) => step !== 'replay' && buyer.number === replays[0]?.buyer.number,
  );
  const repeats = ofKind(earlier, 'same ticket', 'unclear repeat', 'second ticket');
  if (ofKind(earlier, 'sale').length === 0 || repeats.length === 0) return undefined;
  if (ofKind(replays, 'refusal').some(soldOutTest(readings))) return 'sold out';
  return replays.every(({ kind }) => kind === 'same ticket') ? 'ticket' : undefined;
}

/** @template {Reading} T @param {T[]} readings @param {Reading['kind'][]} kinds */
export function ofKind(readings, ...kinds) {
  return readings.filter(({ kind }) => kinds.includes(kind));
}

/** Counts the buyers who have received these answers. @param {{buyer: {number: number}}[]} readings */
export function buyersOf(readings) {
  return new Set(readings.map(({ buyer }) => buyer.number)).size;
}

/** Whether each sale has a value that no other buyer has. @param {Reading[]} sales @param {string} place */
function isUnique(sales, place) {
  const owners = new Map(sales.map((sale) => [valueAt(sale, place), sale.buyer.number]));
  return !owners.has('') && sales.every((sale) => owners.get(valueAt(sale, place)) === sale.buyer.number);
}

/**
 * Whether the values only repeat what the buyers have sent, as `user-7` does.
 * @param {Reading[]} sales
 * @param {string} place
 */
function isEcho(sales, place) {
  return /** @type {const} */ (['number', 'seat']).some((sent) => {
    const rests = sales.map((sale) =>
      valueAt(sale, place).replace(new RegExp(`^(.*)${sale.buyer[sent]}`), '$1'),
    );
    return new Set(rests).size === 1;
  });
}

/** @param {Reading[]} answers @param {string} place */
function varies(answers, place) {
  return new Set(answers.map((answer) => valueAt(answer, place)).filter(Boolean)).size > 1;
}
