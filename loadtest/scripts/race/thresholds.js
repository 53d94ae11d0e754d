// Gives `k6 run` its exit status, which only thresholds can set. They cannot wait for the verdict, so each
// step of the run adds what it can tell from its own responses and the earlier ones. `loadtest race` takes
// its status from the verdict instead.
import { md5 } from 'k6/crypto';
import { Counter, Rate } from 'k6/metrics';
import { seatsOf } from './carts.js';
import { mayHitUserLimit, missedRush } from './observations.js';
import { HAS_MEETING_POINTS } from './redirects.js';
import { isLost, wordsIn } from './response.js';
import { SEATS, VERDICT_FILE, VUS } from './settings.js';
import { lateRetryIn, ofKind, readTickets } from './tickets.js';

/** @import { PurchaseResponse } from './response.js' */

export const [sold, soldTwice, ticketsDenied, counted, extraCharges, unknown] = [
  'sold',
  'sold_twice',
  'tickets_denied',
  'counted',
  'extra_charges',
  'unknown',
].map((name) => new Counter(name));
// Each retry adds `true`, and a proof that retries are safe adds `false`. So the rate is 1 if there are
// retries and no proof.
const unprovenRetries = new Rate('unproven_retries');
// A pass needs a buyer of the rush who got "sold out", but only the last buyers show what that looks like. So
// each buyer of the rush adds `false` under the hash of its response, and the first "sold out" after it adds
// `true`.
const noCompetition = new Rate('no_competition');
const HASHES = 100;

/** @param {boolean} hasCount @returns {Record<string, string[]>} */
export function thresholds(hasCount) {
  if (VERDICT_FILE) return {};
  const competition = Array.from({ length: HASHES }, (_, hash) => [
    `no_competition{answer:${hash}}`,
    ['rate<1'],
  ]);
  return {
    [hasCount ? 'counted' : 'sold']: [`count==${SEATS}`],
    sold_twice: ['count==0'],
    tickets_denied: ['count==0'],
    extra_charges: ['count==0'],
    unknown: ['count==0'],
    iterations: [`count==${VUS}`],
    unproven_retries: ['rate<1'],
    ...Object.fromEntries(competition),
  };
}

/**
 * @param {PurchaseResponse[]} responses a buyer's in the rush
 * @param {import('./buyer.js').Prepared} purchase
 */
export function measureRush(responses, { missesMeeting }) {
  const [response] = responses;
  if (responses.some(missedRush)) unknown.add(1);
  if (response.move || (missesMeeting && HAS_MEETING_POINTS)) return;
  noCompetition.add(false, { answer: hashOf(response) });
}

/**
 * @param {PurchaseResponse[]} responses those before and after the rush
 * @param {import('./buyer.js').Shop} shop
 */
export function measureSoldOut(responses, shop) {
  if (VERDICT_FILE) return;
  const { readings } = readTickets(responses);
  if (mayHitUserLimit(shop)) unknown.add(1);
  if (!shop.prepare && lateRetryIn(readings) === 'sold out') ticketsDenied.add(1);
  const refusals = ofKind(readings, 'refusal');
  const soldOut = refusals.find(({ step }) => step === 'cart' || step === 'rest');
  if (soldOut) noCompetition.add(true, { answer: hashOf(soldOut) });
}

/**
 * @param {PurchaseResponse[]} responses
 * @param {PurchaseResponse[]} examples earlier responses, which are only for comparison
 */
export function measure(responses, examples = []) {
  if (VERDICT_FILE) return;
  const { readings, trustsRetries } = readTickets([...examples, ...responses]);
  const own = readings.slice(examples.length);
  sold.add(seatsOf(ofKind(own, 'sale', 'second ticket')));
  soldTwice.add(ofKind(own, 'second ticket', 'unclear repeat').length);
  unknown.add(own.slice(-1).filter(isLost).length);
  if (trustsRetries || own.some(isLost)) unprovenRetries.add(!trustsRetries);
}

/** Rejections for one reason have the same hash. @param {PurchaseResponse} response */
function hashOf(response) {
  const { status, isNamed, problem, form } = response;
  const fixedWords = wordsIn(response).filter((word) => !/\d/.test(word));
  const text = isNamed ? String(status) : (problem ?? `${form} ${fixedWords}`);
  return String(parseInt(md5(text, 'hex').slice(0, 8), 16) % HASHES);
}
