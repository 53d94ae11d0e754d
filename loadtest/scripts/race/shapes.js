// Tells sales from refusals, in any language. It compares the shape of each response with two examples: the
// first purchase, which found a free seat, and the last one, which found none. The number of seats plays no
// part in this.
import { isCart, seatsOf } from './carts.js';
import { isLost, isSuccess, valueAt, wordsIn } from './response.js';
import { isPartOfSeat } from './seats.js';
import { REFUSED_TEXT } from './settings.js';

/**
 * @import { PurchaseResponse } from './response.js'
 * @typedef {PurchaseResponse & {shape: string, wording: string[]}} Shaped
 * @typedef {'sale' | 'order' | 'second ticket' | 'same ticket' | 'unclear repeat' | 'refusal' | 'retried'
 *   | 'unknown'} Kind
 * @typedef {Shaped & {kind: Kind}} Reading
 */

/** A code has few values: one for a sale, one for "sold out", and perhaps one for "try again". */
const CODES_MAX = 3;

/**
 * Reads each response as a sale, a refusal or unknown.
 * @param {PurchaseResponse[]} responses in the order of the run
 * @returns {Reading[]}
 */
export function readShapes(responses) {
  const all = withCodes(withShapes(withoutFalseSales(responses)));
  const last = lastOf(all);
  const successes = all.filter(isSuccess);
  const others = successes.filter(({ shape }) => shape !== last?.shape);
  const firsts = successes.filter(
    ({ step, buyer }) => step === 'first' && buyer.number === successes[0].buyer.number,
  );
  // With one seat, no purchase comes before the rush. The sale is then the only shape that differs from the
  // last response.
  const sale =
    onlyShape(firsts) ??
    others.find(({ stated }) => stated) ??
    onlyShape(others.filter(({ step }) => step === 'crowd')) ??
    onlyShape(others.filter(({ step }) => step === 'rush' || step === 'rest')) ??
    onlyShape(firsts.length ? [] : others);
  // A first buyer who clicks twice can get two shapes. Until another buyer shows which is the sale, neither
  // is the refusal.
  const mayBeSale = !sale && firsts.some(({ shape }) => shape === last?.shape);
  // A 5xx is not an example: the shop may have saved the ticket before its error.
  const mayRefuse = last && !isLost(last) && last.stated !== 'sale' && !mayBeSale;
  const refusal =
    mayRefuse && (last.stated || all.some(({ shape }) => shape !== last.shape)) ? last : undefined;
  return all.map((response) => ({ ...response, kind: response.stated ?? compare(response, sale, refusal) }));
}

/**
 * Guesses the sales while no refusal is known. Their words can vary, as in "1 seat left".
 * @param {Reading[]} readings
 */
export function likelySales(readings) {
  const sale = readings.find(({ kind }) => kind === 'sale');
  const isOfSale = (/** @type {string} */ word) => word !== '#' && sale?.wording.includes(word);
  return readings
    .filter(isSuccess)
    .filter(
      ({ kind, form, wording }) =>
        kind === 'sale' || REFUSED_TEXT || (form === sale?.form && wording.some(isOfSale)),
    );
}

/**
 * A 4xx is not a sale if the last one has the user's text, as "sold out" has "sold".
 * @param {PurchaseResponse[]} responses
 * @returns {PurchaseResponse[]}
 */
function withoutFalseSales(responses) {
  const isInError = (/** @type {PurchaseResponse=} */ response) =>
    response?.stated === 'sale' && response.status >= 400;
  if (!isInError(lastOf(responses))) return responses;
  return responses.map((response) =>
    isInError(response) ? { ...response, stated: 'refusal', isNamed: false } : response,
  );
}

/** Returns the response to the last buyer. @template {PurchaseResponse} T @param {T[]} responses */
export function lastOf(responses) {
  return responses.filter(({ step }) => step === 'rest').at(-1);
}

/** @param {Shaped} response @param {Shaped} [sale] @param {Shaped} [refusal] @returns {Kind} */
function compare(response, sale, refusal) {
  if (response.shape === sale?.shape && !sale.isNamed) return 'sale';
  if (response.shape === refusal?.shape && !refusal.isNamed) return 'refusal';
  if (isLost(response)) return 'unknown';
  // The probe requested a seat that was already sold.
  if (response.step === 'probe' && sale) return 'refusal';
  if (isCart(response)) {
    // Both examples are for one seat, so the user's text may not fit a cart.
    if (sale && !sale.isNamed && isPluralOf(response, sale) && !(refusal && isPluralOf(response, refusal))) {
      return 'sale';
    }
  } else if (sale?.isNamed || refusal?.isNamed) {
    // If the user's text describes one of the two examples, a response without that text is the opposite.
    return sale?.isNamed ? 'refusal' : 'sale';
  }
  // A refusal may give another reason, if it has the fields that only refusals have, and no word that only
  // sales have.
  if (!sale || response.form === sale.form || response.form !== refusal?.form) return 'unknown';
  const isOfSale = (/** @type {string} */ word) =>
    word !== '#' && sale.wording.includes(word) && !refusal.wording.includes(word);
  return response.wording.some(isOfSale) ? 'unknown' : 'refusal';
}

/**
 * Whether two responses differ only in numbers and in the endings of words, as "2 tickets" and "1 ticket" do.
 * @param {Shaped} cart @param {Shaped} example
 */
function isPluralOf(cart, example) {
  const words = wordsIn(cart);
  return (
    cart.form === example.form &&
    example.wording.every((stem) => stem === '#' || words.some((word) => word.startsWith(stem))) &&
    cart.wording.every((word) => word === '#' || example.wording.some((stem) => word.startsWith(stem)))
  );
}

/**
 * A shape is the form of a response and its words, without those that vary among responses of one kind. These
 * are the words with a digit, single letters such as a row, and the words that only one buyer has received,
 * such as a booking code.
 * @param {PurchaseResponse[]} responses
 * @returns {Shaped[]}
 */
function withShapes(responses) {
  const firstReceiver = new Map();
  const fixed = new Set();
  for (const response of responses) {
    for (const word of wordsIn(response)) {
      if (!firstReceiver.has(word)) firstReceiver.set(word, response.buyer.number);
      else if (
        firstReceiver.get(word) !== response.buyer.number &&
        !fixed.has(word) &&
        !/\d|^\w$/.test(word)
      ) {
        fixed.add(word);
      }
    }
  }
  // A page has thousands of words, so equal responses share their list.
  const known = new Map();
  return responses.map((response) => {
    const words = wordsIn(response).map((word) => (fixed.has(word) ? word : '#'));
    const key = `${response.form} ${words}`;
    if (!known.has(key)) {
      const wording = [...new Set(words)].sort();
      known.set(key, { wording, shape: `${response.form} ${wording}` });
    }
    return { ...response, ...known.get(key) };
  });
}

/**
 * A number can be all that tells a refusal from the first sale: a code such as `"updated": 0`, or 0 in place
 * of an id. This adds such numbers to the shape.
 * @param {Shaped[]} responses
 */
function withCodes(responses) {
  const first = responses.find(isSuccess);
  if (!first) return responses;
  const alike = responses.filter(({ shape }) => shape === first.shape);
  const others = alike.filter(({ buyer }) => buyer.number !== first.buyer.number);
  const places = Object.keys(first.words);
  const codes = places.filter((place) => {
    const values = new Set(alike.map((response) => valueAt(response, place))).size;
    // With one seat, only one sale has its code.
    if (first.step !== 'first') return values === 2 && alike.length > 2;
    return values <= CODES_MAX && others.some((other) => valueAt(other, place) === valueAt(first, place));
  });
  const ids = places.filter((place) => Number(valueAt(first, place)) > 0 && !countsDown(alike, place));
  // A hall has few rows, so a row behaves like a code. But only a value such as 0 or -1 can be a refusal.
  const partsOfSeat = first.seats.length > 0 ? codes.filter(isPartOfSeat) : [];
  /** @param {Shaped} response @param {string} place */
  function codeAt(response, place) {
    const value = valueAt(response, place);
    return partsOfSeat.includes(place) ? Number(value) <= 0 : value;
  }
  return responses.map((response) => {
    if (response.shape !== first.shape) return response;
    const missingIds = ids.filter((place) => Number(valueAt(response, place)) <= 0);
    return {
      ...response,
      shape: `${response.shape} ${codes.map((place) => codeAt(response, place))} ${missingIds}`,
    };
  });
}

/**
 * Returns a function that recognises "sold out". The buyers after the rush show what it looks like.
 * @param {Reading[]} readings
 * @returns {(response: Reading) => boolean}
 */
export function soldOutTest(readings) {
  // Some shops say it with a 500.
  const examples = readings.filter(
    ({ step, kind, status }) =>
      (step === 'rest' || step === 'cart') && (kind === 'refusal' || status === 500),
  );
  const codeTests = examples.map((example) => sameCodesTest(example, readings));
  return (response) => {
    if (response.reason) return response.reason === 'sold out';
    if (response.problem && examples.some(({ problem }) => problem === response.problem)) return true;
    if (response.isNamed && examples.some(({ status }) => status === response.status)) return true;
    return codeTests.some((hasSameCodes) => hasSameCodes(response));
  };
}

/**
 * Returns a function that tests whether a response has the example's shape, and agrees with it in each value
 * that is a code.
 * @param {Shaped} example
 * @param {Shaped[]} all
 * @returns {(response: Shaped) => boolean}
 */
function sameCodesTest(example, all) {
  const alike = all.filter(({ shape }) => shape === example.shape);
  /** @type {Map<string, boolean>} Without this cache, testing all responses would take quadratic time. */
  const known = new Map();
  /** @param {string} place */
  function isCode(place) {
    if (!known.has(place)) {
      const values = new Set(alike.map((response) => valueAt(response, place)));
      known.set(place, values.size <= Math.min(CODES_MAX, alike.length / 2));
    }
    return known.get(place);
  }
  return (response) =>
    response.shape === example.shape &&
    Object.keys(response.words).every(
      (place) => valueAt(response, place) === valueAt(example, place) || !isCode(place),
    );
}

/**
 * Whether a number falls by up to one with each seat that is sold, as the free seats do.
 * @param {PurchaseResponse[]} sales
 * @param {string} place
 */
export function countsDown(sales, place) {
  const numbers = sales.map((sale) => Number(valueAt(sale, place) || NaN));
  const start = Math.max(...numbers.filter((_, at) => sales[at].buyer.number === sales[0].buyer.number));
  const end = start - seatsOf(sales);
  return numbers.every((number) => Number.isSafeInteger(number) && number <= start && number >= end);
}

/** Returns the first response, if all have its shape. @param {Shaped[]} responses */
function onlyShape(responses) {
  return responses.every(({ shape }) => shape === responses[0].shape) ? responses.at(0) : undefined;
}
