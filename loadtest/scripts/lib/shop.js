// The requests that several scripts send. To test another shop, change this file.
import http from 'k6/http';
import { fail } from 'k6';
import { Counter } from 'k6/metrics';

// The address may be copied from a browser, and then end in the path of a page.
const ADDRESS = (__ENV.BASE_URL || 'http://127.0.0.1:8080').replace(/(\/index\.html)?\/*([?#].*)?$/, '');
/** Until `shopUrl` has checked, a page's path is assumed to be no proxy prefix. */
export let BASE_URL = ADDRESS.replace(/([^/])\/(explore|notes|buy|docs|docs\/services)$/, '$1');
let isUrlKnown = BASE_URL === ADDRESS;
const headers = {
  'Content-Type': 'application/json',
  'Lock-Strategy': __ENV.STRATEGY || 'raft',
  ...(__ENV.FAULT && { Fault: __ENV.FAULT }),
  ...(__ENV.PRESENTER_TOKEN && { Authorization: `Bearer ${__ENV.PRESENTER_TOKEN}` }),
};
const counters = ['sold', 'oversold', 'double_charged'].map((name) => new Counter(name));
const auditsPassed = new Counter('audits_passed');

// "Sold out" and "in progress" (409) are correct responses.
http.setResponseCallback(http.expectedStatuses(200, 201, 409));

/** The thresholds that a correct shop meets. */
export const correct = {
  oversold: ['count==0'],
  double_charged: ['count==0'],
  // An audit that could not read all records also counts 0.
  audits_passed: ['count==1'],
  http_req_failed: ['rate==0'],
  // No rule, but the summary then shows the purchases apart from the other requests.
  'http_req_duration{name:purchase}': [],
};

/**
 * Returns the shop's URL. A page's path stays only if the API responds under it, behind a reverse proxy.
 * @returns {string}
 */
export function shopUrl() {
  if (!isUrlKnown) {
    const responseCallback = http.expectedStatuses({ min: 0, max: 599 });
    const res = http.get(`${ADDRESS}/v1/events?limit=1`, { responseCallback });
    if (res.status === 200 && String(res.body).startsWith('{')) BASE_URL = ADDRESS;
    // No response, or a 5xx from a shop that is still starting, proves nothing.
    isUrlKnown = res.status > 0 && res.status < 500;
  }
  return BASE_URL;
}

/**
 * @param {number} capacity
 * @returns {string} the id of a new event
 */
export function createEvent(capacity) {
  const id = `load-${Date.now()}`;
  const event = { id, name: id, capacity, price: { amount_minor: 4900, currency: 'EUR' } };
  const res = http.post(`${shopUrl()}/v1/events`, JSON.stringify(event), { headers });
  if (res.status !== 201) fail(`cannot create an event in the shop at BASE_URL: ${res.error || res.body}`);
  return id;
}

/**
 * Returns the request of a new buyer for one ticket, for `http.request` or `http.batch`.
 * @param {string} event
 * @returns {[string, string, string, import('k6/http').Params]}
 */
export function purchase(event) {
  const order = {
    buyer: `buyer-${__VU}-${__ITER}`,
    items: [{ event_id: event, quantity: 1 }],
    card: 'card_ok',
  };
  const params = {
    headers: { ...headers, 'Idempotency-Key': crypto.randomUUID() },
    tags: { name: 'purchase' },
    timeout: '115s', // an overloaded shop can take longer than the default of 60s
  };
  return ['POST', `${shopUrl()}/v1/purchases`, JSON.stringify(order), params];
}

/**
 * Adds the numbers of the shop's audit to the counters.
 * @param {string} event
 */
export function audit(event) {
  const res = http.get(`${shopUrl()}/v1/audit/${event}?wait=30s`);
  if (res.status !== 200) fail(`no audit: ${res.error || res.body}`);
  for (const counter of counters) counter.add(Number(res.json(counter.name)));
  auditsPassed.add(res.json('verdict') === 'pass');
}
