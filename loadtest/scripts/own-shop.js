// Does your shop sell more tickets than it has seats, or the same purchase twice?
// This buys every seat. Run it against a test shop that has exactly SEATS free seats, and repeat it after a reset.
//
//   loadtest run own-shop.js -e URL=http://127.0.0.1:3000/buy -e SEATS=10 -e BODY='{"user": {buyer}}'
//
// docs/your-service.md explains the variables URL, METHOD, BODY, HEADERS, SEATS, BUYERS, TWICE and SOLD_TEXT.
// In URL, BODY and HEADERS, {buyer} becomes the number of the buyer, and {key} the UUID of the purchase.
import http from 'k6/http';
import exec from 'k6/execution';
import { sleep } from 'k6';
import { Counter } from 'k6/metrics';

/** @typedef {import('k6/http').Response} Response */

const URLS = (__ENV.URL || '').split(/[\s,]+(?=https?:)|,?\s+/).filter(Boolean);
const BODY = __ENV.BODY ?? '{"buyer": "{buyer}"}';
const HEADERS = headersOf(__ENV.HEADERS || '');
const SEATS = count('SEATS', 1, 1);
const BUYERS = count('BUYERS', SEATS + 20, SEATS + 1);
// The buyers who send their purchase twice. Each needs two free seats, or a second ticket could not show.
const TWICE = count('TWICE', SEATS < 3 ? SEATS - 1 : Math.min(5, Math.floor((SEATS - 1) / 2)), 0);
// The JSON members that name a ticket, at any depth: id, order_id, ticketId and so on.
const ID = /^(?!request|trace|correlation)(id|ticket|order|booking|.*(_id|[a-z]I[dD]))$/;
if (!URLS.length || !URLS.every((url) => /^https?:\/\//.test(url))) throw new Error('set URL, as in -e URL=http://127.0.0.1:3000/buy');
if (2 * TWICE > SEATS) throw new Error('TWICE can be at most half of SEATS');

const [sold, soldTwice, unknown] = ['sold', 'sold_twice', 'unknown'].map((name) => new Counter(name));
http.setResponseCallback(http.expectedStatuses({ min: 200, max: 499 }));

/** @type {import('k6/options').Options} */
export const options = {
  scenarios: { rush: { executor: 'per-vu-iterations', vus: BUYERS, iterations: 1 } },
  setupTimeout: '5m',
  teardownTimeout: '5m',
  thresholds: {
    // More than SEATS is an oversell. Fewer means that the shop did not sell, or that one purchase took two seats.
    sold: [`count<=${SEATS}`, `count>=${SEATS}`],
    unknown: ['count==0'],
    ...(TWICE > 0 && { sold_twice: ['count==0'] }),
  },
};

// 1. The same purchase twice.
export function setup() {
  // A reset goes here, such as: http.post('http://127.0.0.1:3000/reset', JSON.stringify({ seats: SEATS }));
  if (TWICE === 0) console.warn('"the same purchase twice" is not tested: it needs SEATS of 2 or more, and TWICE above 0');
  for (let buyer = 1; buyer <= TWICE; buyer++) {
    const [first, second] = buy(buyer, 2, { together: 'the same purchase twice' }).filter(isSale);
    if (!second) continue;
    const [ids, others] = [idsOf(first), idsOf(second)];
    const names = Object.keys(ids).filter((name) => name in others);
    if (names.some((name) => ids[name] !== others[name])) {
      console.error(`one purchase got two tickets: ${show(first)} and ${show(second)}. Without idempotency keys, set TWICE=0`);
      sold.add(1);
      soldTwice.add(1);
    } else if (!names.length && buyer === 1) {
      console.warn('the answers name no id, so a second ticket shows only as a missing seat. That can hide an oversell: also run with TWICE=0');
    }
  }
}

// 2. More buyers than seats.
export default function () {
  buy(TWICE + exec.vu.idInTest, 1, { together: 'more buyers than seats' });
}

// 3. A shop may refuse buyers in a rush. More buyers now buy the rest one by one, so that a correct shop has sold exactly SEATS.
export function teardown() {
  for (let more = 0; more <= SEATS; more++) {
    const [res] = buy(TWICE + BUYERS + more + 1, 1, {});
    if (!isSale(res) || more === SEATS) console.info(`the last buyer got ${show(res)}`);
    if (!isSale(res)) break;
    if (more === SEATS) console.warn('the shop never refuses. If that answer means "sold out", set SOLD_TEXT to a text that only a sale has');
  }
  // A count from the shop goes here. It also finds tickets that no answer has shown:
  // if (http.get('http://127.0.0.1:3000/tickets').json('count') !== SEATS) exec.test.fail('the shop counts other tickets');
}

/**
 * Sends one purchase, once or twice at the same moment, and counts it.
 * @param {number} buyer @param {number} copies @param {Record<string, string>} tags @returns {Response[]}
 */
function buy(buyer, copies, tags) {
  // A login goes here. Its cookies are kept, and a token can be added to `headers`:
  // const token = http.post('http://127.0.0.1:3000/login', { user: `buyer-${buyer}` }).json('token');
  const key = crypto.randomUUID();
  const fill = (/** @type {string} */ text) => text.replace(/{buyer}/g, String(buyer)).replace(/{key}/g, key);
  // A connection that stays open would block a server with one thread.
  const headers = { 'content-type': 'application/json', 'idempotency-key': key, connection: 'close' };
  for (const [name, value] of HEADERS) Object.assign(headers, { [name.trim().toLowerCase()]: fill(value.trim()) });
  const [method, body] = [(__ENV.METHOD || 'POST').toUpperCase(), fill(BODY)];
  const urls = Array.from({ length: copies }, (_, copy) => fill(URLS[(buyer + copy) % URLS.length]));
  const first = http.batch(urls.map((url) => ({ method, url, body, params: { headers, tags: { name: 'purchase', ...tags } } })));

  // After a timeout or a 5xx, the purchase may or may not have a seat. A retry with the same key finds out.
  // The code 1212 is a refused connection, which is not retried.
  const needsRetry = (/** @type {Response} */ res) => res.status === 429 || (isUnknown(res) && res.error_code !== 1212);
  let answers = first;
  for (let tries = 0; tries < 20 && !answers.some(isSale) && answers.some(needsRetry); tries++) {
    sleep(0.25 + Math.random() / 2);
    answers = [http.request(method, urls[tries % copies], body, { headers, tags: { name: 'retry' } })];
  }
  sold.add(answers.some(isSale));
  const error = [...first, ...answers].find(isUnknown);
  if (error && !answers.some(isSale)) {
    unknown.add(answers.some(isUnknown));
    console.warn(`buyer ${buyer} got ${show(error)}, and no ticket in a retry. A count from the shop would show whether it has one`);
  }
  return answers;
}

/** @param {Response} res */
function isSale(res) {
  return res.status >= 200 && res.status < 300 && String(res.body).includes(__ENV.SOLD_TEXT || '');
}

/** @param {Response} res */
function isUnknown(res) {
  return res.status === 0 || res.status >= 500;
}

/** @param {Response} res */
function show(res) {
  return res.status ? `${res.status} ${String(res.body ?? '').trim().slice(0, 120)}` : `no answer (${res.error})`;
}

/** @param {Response} res @returns {Record<string, unknown>} */
function idsOf(res) {
  const members = String(res.body).matchAll(/"(\w+)"\s*:\s*("[^"]*"|\d+)/g);
  return Object.fromEntries([...members].filter(([, name]) => ID.test(name)).reverse().map(([, name, value]) => [name, value]));
}

/** @param {string} name @param {number} usual @param {number} least */
function count(name, usual, least) {
  const value = Number(__ENV[name] || usual);
  if (!Number.isInteger(value) || value < least) throw new Error(`${name} must be a whole number, ${least} or more`);
  return value;
}

/** @param {string} text a JSON object, or one `Name: value` on each line @returns {string[][]} */
function headersOf(text) {
  try {
    return Object.entries(JSON.parse(text)).map(([name, value]) => [name, String(value)]);
  } catch {
    const lines = text.split('\n').filter((line) => line.trim());
    if (lines.every((line) => /^\s*[\w-]+\s*:/.test(line))) return lines.map((line) => line.split(/:(.*)/, 2));
    throw new Error('HEADERS is a JSON object, or one "Name: value" on each line');
  }
}
