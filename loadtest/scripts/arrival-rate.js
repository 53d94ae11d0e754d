// 20 buyers arrive each second, however slow the shop is. If all VUs are busy, `dropped_iterations` counts
// the buyer.
//
//   loadtest run loadtest/scripts/arrival-rate.js -e RATE=100
import http from 'k6/http';
import { check } from 'k6';
import { audit, correct, createEvent, purchase } from './lib/shop.js';

/** @type {import('k6/options').Options} */
export const options = {
  scenarios: {
    buyers: {
      executor: 'constant-arrival-rate',
      rate: Number(__ENV.RATE || 20),
      duration: __ENV.DURATION || '15s',
      preAllocatedVUs: 50,
      maxVUs: 500,
    },
  },
  thresholds: { ...correct, dropped_iterations: ['count==0'] },
};

export const setup = () => createEvent(Number(__ENV.SEATS || 200));
export const teardown = audit;

/** @param {string} event */
export default function (event) {
  check(http.request(...purchase(event)), {
    'a ticket, or sold out': (res) => [201, 409].includes(res.status),
  });
}
