// More and more buyers arrive, stay for a while, and leave. Each waits for its response, so a slow shop gets
// less load.
//
//   loadtest run loadtest/scripts/ramp.js
import http from 'k6/http';
import { check, sleep } from 'k6';
import { audit, correct, createEvent, purchase } from './lib/shop.js';

/** @type {import('k6/options').Options} */
export const options = {
  stages: [
    { duration: '5s', target: 50 },
    { duration: '10s', target: 50 },
    { duration: '5s', target: 0 },
  ],
  thresholds: { ...correct, 'http_req_duration{name:purchase}': [`p(95)<${__ENV.P95_MS || 2000}`] },
};

export const setup = () => createEvent(Number(__ENV.SEATS || 200));
export const teardown = audit;

/** @param {string} event */
export default function (event) {
  check(http.request(...purchase(event)), {
    'a ticket, or sold out': (res) => [201, 409].includes(res.status),
  });
  sleep(1);
}
