// Decides whether several responses to one purchase show one ticket or two. Only ids can prove that two sales
// are one ticket. An id is recognised by how its values behave, not by its name.
import { isCart } from './carts.js';
import { isLost, valueAt } from './response.js';
import { countsDown, lastOf, readShapes, soldOutTest } from './shapes.js';

/** @import { Reading } from './shapes.js' */

/**
 * Says how each response counts.
 * @param {import('./response.js').PurchaseResponse[]} responses in the order of the run
 */
export function readTickets(responses) {
  const all = readShapes(responses);
  const replays = all.filter(({ step }) => step === 'replay');
  const sales = all.filter(({ kind, step }) => kind === 'sale' && step !== 'replay');
  const refusals = all.filter(({ kind }) => kind === 'refusal');
  const firstSales = new Map([...sales].reverse().map((sale) => [sale.buyer.number, sale]));
  const lastResponses = new Map(all.map((response) => [response.buyer.number, response]));

  const places = firstSales.size > 1 ? Object.keys(sales[0].words) : [];
  const stocks = places.filter((place) => countsDown(sales, place));
  // A cart's response may have its ids in other places.
  const singles = sales.filter((sale) => !isCart(sale));
  const ids = places.filter(
    (place) => !stocks.includes(place) && isUnique(singles, place) && !isEcho(singles, place),
  );
  // A value that also changes when nothing is sold, such as the id of a request, proves no second ticket.
  const proofs = [...stocks, ...ids.filter((place) => !varies(refusals, place) && !varies(replays, place))];

  /** Whether a later response has an id of the buyer's first sale. @param {Reading} response */
  function repeatsId(response) {
    const first = firstSales.get(response.buyer.number);
    if (!first || first === response) return false;
    // A cart may have its ids in other places, so an equal response counts too.
    if (isCart(first) && ids.length > 0 && JSON.stringify(first.words) === JSON.stringify(response.words)) {
      return true;
    }
    return ids.some((place) => valueAt(first, place) && valueAt(response, place) === valueAt(first, place));
  }
  // A retry shows what became of a lost response only if the shop repeats a ticket even when it is sold out.
  const trustsRetries = replays.some((response) => response.kind !== 'refusal' && repeatsId(response));

  /** @param {Reading} response @returns {Reading['kind']} */
  function kindOf(response) {
    const first = firstSales.get(response.buyer.number);
    if (response.kind === 'refusal' || response === first) return response.kind;
    if (isLost(response)) {
      const isSettled = first || lastResponses.get(response.buyer.number)?.kind === 'refusal';
      return trustsRetries && isSettled ? 'retried' : 'unknown';
    }
    const differs = first && proofs.some((place) => varies([first, response], place));
    if (repeatsId(response)) return differs && response.step !== 'replay' ? 'unclear repeat' : 'same ticket';
    if (response.kind === 'unknown') return 'unknown';
    // No seat was left for a replay, unless each has got a new id.
    if (response.step === 'replay') {
      return ids.some((place) => varies(replays, place)) ? 'unclear repeat' : 'same ticket';
    }
    return differs ? 'second ticket' : 'unclear repeat';
  }

  const readings = all.map((response) => ({
    ...response,
    kind: kindOf(response),
    repeatsId: repeatsId(response),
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

/** Counts the buyers who have received these responses. @param {{buyer: {number: number}}[]} readings */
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

/** @param {Reading[]} responses @param {string} place */
function varies(responses, place) {
  return new Set(responses.map((response) => valueAt(response, place)).filter(Boolean)).size > 1;
}
