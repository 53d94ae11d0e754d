// Does your shop sell more tickets than it has seats, or the same purchase twice? See docs/your-service.md.
// This buys every seat. Run it against a test shop that has exactly SEATS free seats.
//
//   loadtest run own-shop.js -e URL=http://127.0.0.1:3000/buy -e SEATS=10 -e BODY='{"user": {buyer}}'
import http from 'k6/http';
import exec from 'k6/execution';
import { sleep } from 'k6';
import { Counter } from 'k6/metrics';

// In URL, BODY and HEADERS, {buyer} becomes the number of the buyer, and {key} the UUID of the purchase.
const URLS = (__ENV.URL || '').split(/[\s,]+(?=https?:)|,?\s+/).filter(Boolean);
const BODY = __ENV.BODY ?? '{"buyer": "{buyer}"}';
const HEADERS = headersOf(__ENV.HEADERS || '');
const SEATS = count('SEATS', 1, 1);
const BUYERS = count('BUYERS', SEATS + 20, SEATS + 1);
// The buyers who send their purchase twice. Each needs a second free seat, or a second ticket could not show.
const TWICE = count('TWICE', Math.min(5, Math.floor(SEATS / 2)), 0);
const TICKET_ID = __ENV.TICKET_ID || 'id';
if (!URLS.length || !URLS.every((url) => /^https?:\/\//.test(url))) throw new Error('set URL, as in -e URL=http://127.0.0.1:3000/buy');
if (2 * TWICE > SEATS) throw new Error('TWICE can be at most half of SEATS');

const [sold, soldTwice, unanswered] = ['sold', 'sold_twice', 'unanswered'].map((name) => new Counter(name));
http.setResponseCallback(http.expectedStatuses({ min: 200, max: 499 }));

/** @type {import('k6/options').Options} */
export const options = {
  scenarios: { rush: { executor: 'per-vu-iterations', vus: BUYERS, iterations: 1 } },
  thresholds: {
    // More is an oversell. Fewer means that the shop did not sell, or that one purchase took two seats.
    sold: [`count<=${SEATS}`, `count>=${SEATS}`],
    unanswered: ['count==0'],
    ...(TWICE > 0 && { sold_twice: ['count==0'] }),
  },
};

// 1. The same purchase twice.
export function setup() {
  // A reset goes here, such as: http.post('http://127.0.0.1:3000/reset', JSON.stringify({ seats: SEATS }));
  if (TWICE === 0) console.warn('"the same purchase twice" is not tested: it needs SEATS of 2 or more, and TWICE above 0');
  for (let buyer = 1; buyer <= TWICE; buyer++) {
    const ids = buy(buyer, 2, { together: 'the same purchase twice' }).map((res) => res.body && res.json(TICKET_ID));
    if (ids.length === 2 && !ids[0]) console.warn(`the answer has no "${TICKET_ID}": a second ticket shows only as a missing seat`);
    if (new Set(ids.filter(Boolean).map((id) => JSON.stringify(id))).size > 1) soldTwice.add(1);
  }
}

// 2. More buyers than seats.
export default function () {
  buy(TWICE + exec.vu.idInTest, 1, { together: 'more buyers than seats' });
}

// 3. A shop may turn buyers away in a rush. These buy the rest one by one, so that a correct shop has sold exactly SEATS.
export function teardown() {
  for (let more = 1; more <= SEATS + 1; more++) {
    if (buy(TWICE + BUYERS + more, 1, {}).length === 0) break;
  }
  // A count from the shop goes here. It also finds tickets of which no answer has told:
  // if (http.get('http://127.0.0.1:3000/tickets').json('count') !== SEATS) exec.test.fail('the shop counts other tickets');
}

/**
 * Sends one purchase, once or twice at the same moment.
 * @param {number} buyer @param {number} copies @param {Record<string, string>} tags
 * @returns {import('k6/http').Response[]} the answers that grant a ticket
 */
function buy(buyer, copies, tags) {
  // A login goes here. Its cookies are kept, and a token can be added to `headers`:
  // const token = http.post('http://127.0.0.1:3000/login', { user: `buyer-${buyer}` }).json('token');
  const key = crypto.randomUUID();
  const fill = (/** @type {string} */ text) => text.replace(/{buyer}/g, String(buyer)).replace(/{key}/g, key);
  const headers = { 'content-type': 'application/json', 'idempotency-key': key };
  for (const [name, value] of HEADERS) Object.assign(headers, { [name.trim().toLowerCase()]: fill(value.trim()) });
  const requests = Array.from({ length: copies }, (_, copy) => ({
    method: (__ENV.METHOD || 'POST').toUpperCase(),
    url: fill(URLS[(buyer + copy) % URLS.length]),
    body: fill(BODY),
    params: { headers, tags: { name: 'purchase', ...tags } },
  }));
  const answers = http.batch(requests).map((res, copy) => {
    // After a timeout or a 5xx, the purchase may or may not have a seat. The same key asks which.
    const { method, url, body } = requests[copy];
    for (let tries = 0; tries < 20 && isUnknown(res) && res.error_code !== 1212 /* connection refused */; tries++) {
      sleep(0.5);
      res = http.request(method, url, body, { headers, tags: { name: 'retry' } });
    }
    return res;
  });
  const tickets = answers.filter((res) => res.status >= 200 && res.status < 300 && String(res.body).includes(__ENV.SOLD_TEXT || ''));
  if (buyer === 1 && !tickets.length) console.info(`buyer 1 got no ticket: ${answers[0].status} ${String(answers[0].body).slice(0, 200)}`);
  sold.add(tickets.length > 0);
  unanswered.add(answers.filter(isUnknown).length);
  return tickets;
}

/** @param {import('k6/http').Response} res */
function isUnknown(res) {
  return res.status === 0 || res.status >= 500;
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
