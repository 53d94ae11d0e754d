// Gives `k6 run` its exit status, which only thresholds can set. They cannot wait for the verdict, so each
// step of the run adds what it can tell from its own answers and the earlier ones. `loadtest race` takes its
// status from the verdict instead.
import { Counter, Rate } from 'k6/metrics';
import { isLost } from './answer.js';
import { BUYERS, SEATS, VERDICT_FILE } from './settings.js';
import { ofKind, readTickets } from './tickets.js';

/** @import { Answer } from './answer.js' */

export const [sold, soldTwice, counted, unknown] = ['sold', 'sold_twice', 'counted', 'unknown'].map(
  (name) => new Counter(name),
);
// Each retry adds `true`, and a proof that retries are safe adds `false`. So the rate is 1 if there are
// retries and no proof.
const unprovenRetries = new Rate('unproven_retries');

/** @param {boolean} hasCount @returns {Record<string, string[]>} */
export function thresholds(hasCount) {
  if (VERDICT_FILE) return {};
  const always = { sold_twice: ['count==0'], unknown: ['count==0'], iterations: [`count==${BUYERS}`] };
  return { ...always, [hasCount ? 'counted' : 'sold']: [`count==${SEATS}`], unproven_retries: ['rate<1'] };
}

/** @param {Answer[]} answers @param {Answer[]} examples earlier answers, which are only for comparison */
export function measure(answers, examples = []) {
  if (VERDICT_FILE) return;
  const { readings, trustsRetries } = readTickets([...examples, ...answers]);
  const own = readings.slice(examples.length);
  sold.add(ofKind(own, 'sale', 'second ticket').length);
  soldTwice.add(ofKind(own, 'second ticket', 'unclear repeat').length);
  unknown.add(own.slice(-1).filter(isLost).length);
  if (trustsRetries || own.some(isLost)) unprovenRetries.add(!trustsRetries);
}
