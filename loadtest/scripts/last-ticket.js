// 100 buyers want 10 seats at the same moment. This file needs no other one.
//
//   loadtest run loadtest/scripts/last-ticket.js -e STRATEGY=none
import exec from 'k6/execution';
import http from 'k6/http';
import { check, fail, sleep } from 'k6';
import { Counter } from 'k6/metrics';

// The address may be copied from a browser, and then end in the path of a page.
const ADDRESS = (__ENV.BASE_URL || 'http://127.0.0.1:8080').replace(/(\/index\.html)?\/*([?#].*)?$/, '');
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

// "Sold out" (409) is a correct response.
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

/**
 * Returns the shop's URL. A page's path stays only if the API responds under it, behind a reverse proxy.
 * @returns {string}
 */
function findShop() {
  const withoutPage = ADDRESS.replace(/([^/])\/(explore|notes|buy|docs|docs\/services)$/, '$1');
  if (withoutPage === ADDRESS) return ADDRESS;
  const responseCallback = http.expectedStatuses({ min: 0, max: 599 });
  const res = http.get(`${ADDRESS}/v1/events?limit=1`, { responseCallback });
  return res.status === 200 && String(res.body).startsWith('{') ? ADDRESS : withoutPage;
}

/** @typedef {{ shop: string, event: string }} Sale the shop's URL, and the id of a new event */

/** @returns {Sale} */
export function setup() {
  const shop = findShop();
  const id = `rush-${Date.now()}`;
  const event = { id, name: id, capacity: SEATS, price: { amount_minor: 4900, currency: 'EUR' } };
  const res = http.post(`${shop}/v1/events`, JSON.stringify(event), { headers });
  if (res.status !== 201) fail(`cannot create an event in the shop at BASE_URL: ${res.error || res.body}`);
  return { shop, event: id };
}

/**
 * Opens this buyer's connection, and waits until all buyers have had their turn. macOS keeps only 128 new
 * connections waiting, and may reset the others. A health check can then be repeated, but a repeated purchase
 * would change the experiment.
 * @param {string} shop
 */
function connectInTurn(shop) {
  const TURN_S = 0.002;
  const responseCallback = http.expectedStatuses(0, 200); // 0 means no response
  sleep(__VU * TURN_S);
  for (let tries = 0; tries < 20; tries++) {
    if (http.get(`${shop}/healthz`, { responseCallback }).status !== 0) break;
    sleep(Math.random() / 5);
  }
  const elapsedS = (Date.now() - exec.scenario.startTime) / 1000;
  sleep(Math.max(0, BUYERS * TURN_S + 0.5 - elapsedS));
}

/** @param {Sale} sale */
export default function ({ shop, event }) {
  if (BUYERS > 100) connectInTurn(shop);
  const order = { buyer: `buyer-${__VU}`, items: [{ event_id: event, quantity: 1 }], card: 'card_ok' };
  const res = http.post(`${shop}/v1/purchases`, JSON.stringify(order), {
    headers: { ...headers, 'Idempotency-Key': crypto.randomUUID() },
    tags: { name: 'purchase' },
    timeout: '115s', // an overloaded shop can take longer than the default of 60s
  });
  check(res, { 'a ticket, or sold out': (r) => r.status === 201 || String(r.body).includes('sold-out') });
  sold.add(res.status === 201);
}

/** @param {Sale} sale */
export function teardown({ shop, event }) {
  const audit = http.get(`${shop}/v1/audit/${event}?wait=30s`);
  oversold.add(Number(audit.json('oversold')));
  auditsPassed.add(audit.json('verdict') === 'pass');
}
