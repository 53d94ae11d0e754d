// 100 buyers want 10 seats at the same moment. This file needs no other one.
//
//   loadtest run loadtest/scripts/last-ticket.js -e STRATEGY=none
import exec from 'k6/execution';
import http from 'k6/http';
import { check, fail, sleep } from 'k6';
import { Counter } from 'k6/metrics';

// The address may be copied from a browser. A path other than a page's stays: it is a reverse proxy's prefix.
const BASE_URL = (__ENV.BASE_URL || 'http://127.0.0.1:8080')
  .replace(/(\/index\.html)?\/*([?#].*)?$/, '')
  .replace(/([^/])\/(explore|notes|buy|workbench|docs|docs\/services)$/, '$1');
const BUYERS = Number(__ENV.BUYERS || 100);
const SEATS = Number(__ENV.SEATS || 10);
const headers = {
  'Content-Type': 'application/json',
  'Lock-Strategy': __ENV.STRATEGY || 'raft',
  ...(__ENV.FAULT && { Fault: __ENV.FAULT }),
  ...(__ENV.PRESENTER_TOKEN && { Authorization: `Bearer ${__ENV.PRESENTER_TOKEN}` }),
};

const sold = new Counter('sold');
const oversold = new Counter('oversold');
const auditsPassed = new Counter('audits_passed');

// "Sold out" (409) is a correct answer.
http.setResponseCallback(http.expectedStatuses(200, 201, 409));

/** @type {import('k6/options').Options} */
export const options = {
  scenarios: { rush: { executor: 'per-vu-iterations', vus: BUYERS, iterations: 1 } },
  thresholds: {
    sold: [`count==${Math.min(SEATS, BUYERS)}`],
    oversold: ['count==0'],
    // An audit that could not read all records also counts 0.
    audits_passed: ['count==1'],
    http_req_failed: ['rate==0'],
    // No rule, but the summary then shows the purchases apart from the other requests.
    'http_req_duration{name:purchase}': [],
  },
};

/** @returns {string} the id of a new event */
export function setup() {
  const id = `rush-${Date.now()}`;
  const event = { id, name: id, capacity: SEATS, price: { amount_minor: 4900, currency: 'EUR' } };
  const res = http.post(`${BASE_URL}/v1/events`, JSON.stringify(event), { headers });
  if (res.status !== 201) fail(`cannot create an event in the shop at BASE_URL: ${res.error || res.body}`);
  return id;
}

/**
 * Opens this buyer's connection, and waits until all buyers have had their turn. macOS keeps only 128 new
 * connections waiting, and may reset the others. A health check can then be repeated, but a repeated purchase
 * would change the experiment.
 */
function connectInTurn() {
  const TURN_S = 0.002;
  const responseCallback = http.expectedStatuses(0, 200); // 0 means no answer
  sleep(__VU * TURN_S);
  for (let tries = 0; tries < 20; tries++) {
    if (http.get(`${BASE_URL}/healthz`, { responseCallback }).status !== 0) break;
    sleep(Math.random() / 5);
  }
  const elapsedS = (Date.now() - exec.scenario.startTime) / 1000;
  sleep(Math.max(0, BUYERS * TURN_S + 0.5 - elapsedS));
}

/** @param {string} event */
export default function (event) {
  if (BUYERS > 100) connectInTurn();
  const order = { buyer: `buyer-${__VU}`, items: [{ event_id: event, quantity: 1 }], card: 'card_ok' };
  const res = http.post(`${BASE_URL}/v1/purchases`, JSON.stringify(order), {
    headers: { ...headers, 'Idempotency-Key': crypto.randomUUID() },
    tags: { name: 'purchase' },
    timeout: '115s', // an overloaded shop can take longer than the default of 60s
  });
  check(res, { 'a ticket, or sold out': (r) => r.status === 201 || String(r.body).includes('sold-out') });
  sold.add(res.status === 201);
}

/** @param {string} event */
export function teardown(event) {
  const audit = http.get(`${BASE_URL}/v1/audit/${event}?wait=30s`);
  oversold.add(Number(audit.json('oversold')));
  auditsPassed.add(audit.json('verdict') === 'pass');
}
