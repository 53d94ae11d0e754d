// Reads the number of tickets or charges in the shop's own records. For --count-command and --charges-command,
// `loadtest race` serves the command's output at a URL. No error shows that URL or that output, because each
// may contain a password.
import http from 'k6/http';
import { sleep } from 'k6';
import { fill, newBuyer, originOf } from './buyer.js';
import { note } from './notes.js';
import { CHARGES_URL, COUNT_URL, COUNT_WAIT_S, HEADERS, URLS } from './settings.js';
import { amount, leavesOf, oneLine, parseJson } from './text.js';

/**
 * @typedef {object} Counter where the shop's records are counted
 * @property {'count' | 'charges'} flag
 * @property {'ticket' | 'charge'} unit
 * @property {string} [url]
 * @property {boolean} isCommand
 * @property {'countTickets' | 'countCharges'} step the script's function, if there is no URL
 * @typedef {import('./buyer.js').Shop} Shop
 */

/** @type {Counter} */
export const TICKETS = {
  flag: 'count',
  unit: 'ticket',
  url: COUNT_URL,
  isCommand: Boolean(__ENV.COUNT_IS_COMMAND),
  step: 'countTickets',
};
/** @type {Counter} */
export const CHARGES = {
  flag: 'charges',
  unit: 'charge',
  url: CHARGES_URL,
  isCommand: Boolean(__ENV.CHARGES_IS_COMMAND),
  step: 'countCharges',
};
/** How long an unexpected count must be stable. */
export const LONG_WAIT_S = 5 * COUNT_WAIT_S;
const LIMIT_MS = 120_000;

/** @param {Shop} shop @param {Counter} counter */
export function hasCounter(shop, { url, step }) {
  return Boolean(url || shop[step]);
}

/** @param {Shop} shop @param {Counter} counter */
export function readCount(shop, counter) {
  const { flag, isCommand, step } = counter;
  if (!counter.url) return numberIn(String(shop[step]?.()), `the result of ${step}()`, counter);
  const [url, field] = counter.url.split('#');
  // The user's headers and cookies are only for the shop.
  const own = URLS.map(originOf).includes(originOf(url)) ? Object.entries(HEADERS) : [];
  const sent = own.filter(([name, value]) => value && !name.startsWith('content-'));
  const headers = Object.fromEntries(sent.map(([name, value]) => [name, fill(value, newBuyer(1, 1))]));
  const res = http.get(url, { headers, redirects: 0, tags: { name: flag } });
  const body = String(res.body ?? '').trim();
  if (res.status !== 200) {
    throw new Error(
      isCommand ? body : `the ${flag} URL returned ${res.status || 'no response'} instead of 200`,
    );
  }
  if (!field) {
    return numberIn(body, isCommand ? `the output of --${flag}-command` : `the ${flag} response`, counter);
  }
  const value = field.split('.').reduce((json, name) => json?.[name], parseJson(body));
  return numberIn(String(value), `the field after # in the ${flag} URL`, counter);
}

/**
 * Waits until the count is stable or `enough`. It waits longer while something is missing, and for an excess
 * of charges, which the shop may still refund.
 * @param {Shop} shop
 * @param {Counter} counter
 * @param {number} expected
 */
export function stableCount(shop, counter, expected, enough = Infinity) {
  let count = readCount(shop, counter);
  const start = Date.now();
  let changedAt = start;
  let longestPauseMs = 0;
  while (Date.now() - start < LIMIT_MS) {
    if (count >= enough) return count;
    sleep(0.1);
    const pauseMs = Date.now() - changedAt;
    const next = readCount(shop, counter);
    const mayCatchUp = counter === CHARGES ? count !== expected : count < expected;
    if (next !== count) {
      if (counter === TICKETS) note({ isLate: true });
      count = next;
      changedAt = Date.now();
      longestPauseMs = Math.max(longestPauseMs, pauseMs);
    } else if (pauseMs >= Math.max(2 * longestPauseMs, 1000 * (mayCatchUp ? LONG_WAIT_S : COUNT_WAIT_S))) {
      return count;
    }
  }
  throw new Error(`the ${counter.unit} count was not stable after 2 minutes`);
}

/**
 * Returns the only number of a JSON text, or of a table as psql and sqlite3 print it.
 * @param {string} text
 * @param {string} source
 * @param {Counter} counter
 */
function numberIn(text, source, { url, isCommand, unit }) {
  const json = parseJson(text);
  // Brackets have remarks, such as "(1 row)".
  const lines = text
    .replace(/\(.*?\)/g, '')
    .split(/[\r\n]/)
    .filter((line) => /\b\d/.test(line));
  const fields = leavesOf(json).filter(([, value]) => /^-?[\d.]+$/.test(String(value)));
  const numbers = json === undefined ? lines : fields.map(([, value]) => String(value));
  const whole = numbers.length === 1 && numbers[0].match(/^[\s|│"]*(-?\d{1,15})(?:\.0)?[\s|│"]*$/);
  if (whole) return Number(whole[1]);
  const problem = `${source} must be a single integer${numbers.length === 1 ? '' : `, but has ${amount(numbers.length, 'number')}`}`;
  if (isCommand && !numbers.length) {
    throw new Error(`${problem}; in SQL, the sum of no rows is NULL, so use coalesce(sum(…), 0)`);
  }
  const choices = Array.isArray(json) ? ['#length'] : fields.map(([path]) => `#${path.slice(1)}`);
  const canChoose = url && !isCommand && typeof json === 'object' && choices.length > 0;
  throw new Error(
    canChoose
      ? `${problem}; append the ${unit} count's field to the URL: ${oneLine(choices.join(' or '))}`
      : problem,
  );
}
