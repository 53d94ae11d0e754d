// Gives `k6 run` its exit status, which only thresholds can set. They cannot wait for the verdict, so each
// step of the run adds what it can tell from its own answers and the earlier ones. `loadtest race` takes its
// status from the verdict instead.
import { md5 } from 'k6/crypto';
import { Counter, Rate } from 'k6/metrics';
import { isLost, wordsIn } from './answer.js';
import { seatsOf } from './carts.js';
import { mayHitUserLimit, missedRush } from './observations.js';
import { HAS_MEETING_POINTS } from './redirects.js';
import { SEATS, VERDICT_FILE, VUS } from './settings.js';
import { lateRetryIn, ofKind, readTickets } from './tickets.js';

/** @import { Answer } from './answer.js' */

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
// each buyer of the rush adds `false` under the hash of its answer, and the first "sold out" after it adds `true`.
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

/** @param {Answer[]} answers a buyer's in the rush @param {import('./buyer.js').Prepared} purchase */
export function measureRush(answers, { missesMeeting }) {
  const [answer] = answers;
  if (answers.some(missedRush)) unknown.add(1);
  if (answer.move || (missesMeeting && HAS_MEETING_POINTS)) return;
  noCompetition.add(false, { answer: hashOf(answer) });
}

/** @param {Answer[]} answers those before and after the rush @param {import('./buyer.js').Shop} shop */
export function measureSoldOut(answers, shop) {
  if (VERDICT_FILE) return;
  const { readings } = readTickets(answers);
  if (mayHitUserLimit(shop)) unknown.add(1);
  if (!shop.prepare && lateRetryIn(readings) === 'sold out') ticketsDenied.add(1);
  const refusals = ofKind(readings, 'refusal');
  const soldOut = refusals.find(({ step }) => step === 'cart' || step === 'rest');
  if (soldOut) noCompetition.add(true, { answer: hashOf(soldOut) });
}

/** @param {Answer[]} answers @param {Answer[]} examples earlier answers, which are only for comparison */
export function measure(answers, examples = []) {
  if (VERDICT_FILE) return;
  const { readings, trustsRetries } = readTickets([...examples, ...answers]);
  const own = readings.slice(examples.length);
  sold.add(seatsOf(ofKind(own, 'sale', 'second ticket')));
  soldTwice.add(ofKind(own, 'second ticket', 'unclear repeat').length);
  unknown.add(own.slice(-1).filter(isLost).length);
  if (trustsRetries || own.some(isLost)) unprovenRetries.add(!trustsRetries);
}

/** Rejections for one reason have the same hash. @param {Answer} answer */
function hashOf(answer) {
  const { status, isNamed, problem, form } = answer;
  const fixedWords = wordsIn(answer).filter((word) => !/\d/.test(word));
  const text = isNamed ? String(status) : (problem ?? `${form} ${fixedWords}`);
  return String(parseInt(md5(text, 'hex').slice(0, 8), 16) % HASHES);
}
