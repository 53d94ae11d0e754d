// 8 buyers buy one ticket after another for a minute. A buyer who gets no ticket repeats the purchase with
// the same key. Restart parts of the shop meanwhile: the summary says how many purchases were repeated, and
// whether one was lost.
//
// With UNTIL_EVENT=id, the sale ends as soon as an event with this id exists. Unlike Ctrl-C, that interrupts
// no purchase.
import http from 'k6/http';
import { sleep } from 'k6';
import { Counter, Trend } from 'k6/metrics';
import { createEvent, purchase, shopUrl } from './lib/shop.js';

const BUYERS = Number(__ENV.BUYERS || 8);
const SALE_SECONDS = Number(__ENV.SALE_SECONDS || 60);
const REPEAT_SECONDS = 120;

const completed = new Counter('completed');
const repeated = new Counter('repeated');
const givenUp = new Counter('given_up');
const audited = new Counter('audited');
const auditsPassed = new Counter('audits_passed');
const waited = new Trend('waited', true);

/** @type {import('k6/options').Options} */
export const options = {
  scenarios: {
    sale: {
      executor: 'per-vu-iterations',
      vus: BUYERS,
      maxDuration: `${SALE_SECONDS + 2 * REPEAT_SECONDS}s`,
    },
  },
  thresholds: {
    completed: ['count>0'],
    given_up: ['count==0'],
    audits_passed: ['count==1'],
    iterations: [`count==${BUYERS}`],
    // No rule, but the summary then has the purchases apart from the other requests.
    'http_req_duration{name:purchase}': [],
  },
  teardownTimeout: `${2 * REPEAT_SECONDS}s`,
};

/** @returns {string} the id of a new event */
export function setup() {
  return createEvent(1_000_000);
}

/** @param {string} event */
export default function (event) {
  const end = Date.now() + SALE_SECONDS * 1000;
  while (Date.now() < end && !isEndedEarly()) {
    buy(event);
    sleep(0.2);
  }
}

/** @param {string} event */
export function teardown(event) {
  const deadline = Date.now() + REPEAT_SECONDS * 1000;
  while (Date.now() < deadline) {
    const res = http.get(`${shopUrl()}/v1/audit/${event}?wait=10s`);
    if (res.status === 200 && res.json('verdict') !== 'unknown') {
      audited.add(Number(res.json('sold')));
      auditsPassed.add(res.json('verdict') === 'pass');
      return;
    }
    sleep(1);
  }
}

/**
 * @param {{metrics: Record<string, {values: Record<string, number>} | undefined>}} summary
 * @returns {{stdout: string}}
 */
export function handleSummary({ metrics }) {
  const count = (/** @type {Counter} */ counter) => metrics[counter.name]?.values.count ?? 0;
  const verdict = count(auditsPassed) ? 'pass' : 'fail';
  const medianMs = metrics['http_req_duration{name:purchase}']?.values.med;
  return {
    stdout: `purchases completed  ${count(completed)}
purchases repeated   ${count(repeated)}
purchases given up   ${count(givenUp)}
median response      ${medianMs ? `${Math.round(medianMs)} ms` : 'unknown'}
longest purchase     ${Math.round(metrics.waited?.values.max ?? 0)} ms
audit                ${metrics.audited ? `${verdict}, ${count(audited)} tickets` : 'unknown'}
`,
  };
}

/** @param {string} event */
function buy(event) {
  const request = purchase(event);
  const began = Date.now();
  let res = http.request(...request);
  if (res.status !== 201) {
    repeated.add(1);
    console.warn(`repeating a purchase after: ${res.status} ${res.body || res.error}`);
  }
  const deadline = began + REPEAT_SECONDS * 1000;
  while (res.status !== 201 && Date.now() < deadline) {
    const retryAfterS = Number(res.headers['Retry-After']) || 1;
    const budgetLeftS = Math.max(0, deadline - Date.now()) / 1000;
    sleep(Math.min(retryAfterS, budgetLeftS));
    res = http.request(...request);
  }
  (res.status === 201 ? completed : givenUp).add(1);
  waited.add(Date.now() - began);
}

/** @returns {boolean} */
function isEndedEarly() {
  return Boolean(__ENV.UNTIL_EVENT) && http.get(`${shopUrl()}/v1/events/${__ENV.UNTIL_EVENT}`).status === 200;
}
