// Tells sales from refusals, in any language. It compares the shape of each answer with two examples: the first purchase,
// which found a free seat, and the last one, which found none. The number of seats plays no part in this.
import { isLost } from './answer.js';

/**
 * @typedef {import('./answer.js').Answer} Answer
 * @typedef {Answer & {shape: string, wording: string[]}} Shaped
 * @typedef {'sale' | 'second ticket' | 'same ticket' | 'unclear repeat' | 'refusal' | 'retried' | 'unknown'} Kind
 * @typedef {Shaped & {kind: Kind}} Reading
 */

/** Reads each answer as a sale, a refusal or unknown. @param {Answer[]} answers in the order of the run @returns {Reading[]} */
export function readShapes(answers) {
  const all = withCodes(withShapes(answers));
  const last = lastOf(all);
  const successes = all.filter(isSuccess);
  const others = successes.filter(({ shape }) => shape !== last?.shape);
  const firsts = successes.filter(({ step, buyer }) => step === 'first' && buyer.number === all[0].buyer.number);
  // With one seat, no purchase comes before the rush. The sale is then the only shape that differs from the last answer.
  const sale = onlyShape(firsts) ?? others.find(({ stated }) => stated) ??
    onlyShape(others.filter(({ step }) => step === 'rush' || step === 'rest')) ?? onlyShape(others);
  // A 5xx is no example: the shop may have saved the ticket before its error.
  const mayRefuse = last && !isLost(last) && last.stated !== 'sale';
  const refusal = mayRefuse && (last.stated || all.some(({ shape }) => shape !== last.shape)) ? last : undefined;
  return all.map((answer) => ({ ...answer, kind: answer.stated ?? compare(answer, sale, refusal) }));
}

/** Returns the answer to the last buyer. @template {Answer} T @param {T[]} answers */
export function lastOf(answers) {
  return answers.filter(({ step }) => step === 'rest').at(-1);
}

/** @param {Shaped} answer @param {Shaped} [sale] @param {Shaped} [refusal] @returns {Kind} */
function compare(answer, sale, refusal) {
  if (answer.shape === sale?.shape && !sale.isNamed) return 'sale';
  if (answer.shape === refusal?.shape && !refusal.isNamed) return 'refusal';
  if (isLost(answer)) return 'unknown';
  // If the user's text describes one of the two examples, an answer without that text is the opposite.
  if (sale?.isNamed) return 'refusal';
  if (refusal?.isNamed) return 'sale';
  // A refusal may give another reason, if it has the fields that only refusals have, and no word that only sales have.
  if (!sale || answer.form === sale.form || answer.form !== refusal?.form) return 'unknown';
  const isOfSale = (/** @type {string} */ word) => word !== '#' && sale.wording.includes(word) && !refusal.wording.includes(word);
  return answer.wording.some(isOfSale) ? 'unknown' : 'refusal';
}

/**
 * A shape is the form of an answer and its words, without those that vary among answers of one kind. These are the words with
 * a digit, single letters such as a row, and the words that only one buyer has received, such as a booking code.
 * @param {Answer[]} answers @returns {Shaped[]}
 */
function withShapes(answers) {
  const wordsOf = (/** @type {Answer} */ answer) => Object.values(answer.words).flat();
  const firstReceiver = new Map();
  const fixed = new Set();
  for (const answer of answers) {
    for (const word of wordsOf(answer)) {
      if (!firstReceiver.has(word)) firstReceiver.set(word, answer.buyer.number);
      else if (firstReceiver.get(word) !== answer.buyer.number && !fixed.has(word) && !/\d|^\w$/.test(word)) fixed.add(word);
    }
  }
  return answers.map((answer) => {
    const wording = [...new Set(wordsOf(answer).map((word) => (fixed.has(word) ? word : '#')))].sort();
    return { ...answer, wording, shape: `${answer.form} ${wording}` };
  });
}

/**
 * If all successes look like the last answer, a code such as `"result": 0` may be the only difference. A place with exactly
 * two values in the whole run is then a part of the shape.
 * @param {Shaped[]} answers
 */
function withCodes(answers) {
  const last = lastOf(answers);
  const successes = answers.filter(isSuccess);
  if (!last || onlyShape(successes)?.shape !== last.shape) return answers;
  const codes = Object.keys(last.words).filter((place) => new Set(successes.map(({ words }) => `${words[place]}`)).size === 2);
  return answers.map((answer) => ({ ...answer, shape: `${answer.shape} ${codes.map((place) => answer.words[place])}` }));
}

/** Returns the first answer, if all have its shape. @param {Shaped[]} answers */
function onlyShape(answers) {
  return answers.every(({ shape }) => shape === answers[0].shape) ? answers.at(0) : undefined;
}

/** @param {Answer} answer */
function isSuccess(answer) {
  return answer.stated !== 'refusal' && !isLost(answer);
}
