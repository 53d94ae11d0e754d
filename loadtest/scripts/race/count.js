// Reads the number of tickets in the shop's own records. For --count-command, `loadtest race` serves the
// command's output at COUNT_URL. No error shows that URL or that output, because each may contain a password.
import http from 'k6/http';
import { sleep } from 'k6';
import { fill, newBuyer, originOf } from './buyer.js';
import { note } from './notes.js';
import { COUNT_URL, COUNT_WAIT_S, HEADERS, URLS } from './settings.js';
import { amount, leavesOf, oneLine, parseJson } from './text.js';

/** @import { Shop } from './buyer.js' */

const IS_COMMAND = Boolean(__ENV.COUNT_IS_COMMAND);
const LIMIT_MS = 120_000;

/** @param {Shop} shop */
export function readCount(shop) {
  if (!COUNT_URL) return numberIn(String(shop.countTickets?.()), 'the result of countTickets()');
  const [url, field] = COUNT_URL.split('#');
  // The user's headers and cookies are only for the shop.
  const own = URLS.map(originOf).includes(originOf(url)) ? Object.entries(HEADERS) : [];
  const sent = own.filter(([name, value]) => value && !name.startsWith('content-'));
  const headers = Object.fromEntries(sent.map(([name, value]) => [name, fill(value, newBuyer(1, 1))]));
  const res = http.get(url, { headers, redirects: 0, tags: { name: 'count' } });
  const body = String(res.body ?? '').trim();
  if (res.status !== 200) {
    throw new Error(
      IS_COMMAND ? body : `the count URL returned ${res.status || 'no response'} instead of 200`,
    );
  }
  if (!field) return numberIn(body, IS_COMMAND ? 'the output of --count-command' : 'the count response');
  const value = field.split('.').reduce((json, name) => json?.[name], parseJson(body));
  return numberIn(String(value), 'the field after # in the count URL');
}

/**
 * Waits until the count is stable or `enough`, and longer while tickets are missing.
 * @param {Shop} shop
 * @param {number} expected
 */
export function stableCount(shop, expected, enough = Infinity) {
  let count = readCount(shop);
  const start = Date.now();
  let changedAt = start;
  let longestPauseMs = 0;
  while (Date.now() - start < LIMIT_MS) {
    if (count >= enough) return count;
    sleep(0.1);
    const pauseMs = Date.now() - changedAt;
    const next = readCount(shop);
    if (next !== count) {
      note({ isLate: true });
      count = next;
      changedAt = Date.now();
      longestPauseMs = Math.max(longestPauseMs, pauseMs);
    } else if (pauseMs >= Math.max(2 * longestPauseMs, COUNT_WAIT_S * (count < expected ? 5000 : 1000))) {
      return count;
    }
  }
  throw new Error('the count was not stable after 2 minutes');
}

/**
 * Returns the only number of a JSON text, or of a table as psql and sqlite3 print it.
 * @param {string} text
 * @param {string} source
 */
function numberIn(text, source) {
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
  const choices = Array.isArray(json) ? ['#length'] : fields.map(([path]) => `#${path.slice(1)}`);
  const canChoose = COUNT_URL && !IS_COMMAND && typeof json === 'object' && choices.length > 0;
  throw new Error(
    canChoose
      ? `${problem}; append the ticket count's field to the URL: ${oneLine(choices.join(' or '))}`
      : problem,
  );
}
