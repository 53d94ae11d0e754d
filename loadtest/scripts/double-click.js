// 50 buyers each send the same purchase twice at the same moment. Is a card charged twice?
//
//   loadtest compare --script loadtest/scripts/double-click.js --strategies none,raft
import http from 'k6/http';
import { check } from 'k6';
import { audit, correct, createEvent, purchase } from './lib/shop.js';

const BUYERS = Number(__ENV.BUYERS || 50);

/** @type {import('k6/options').Options} */
export const options = {
  scenarios: { clicks: { executor: 'per-vu-iterations', vus: BUYERS, iterations: 1 } },
  thresholds: correct,
};

// A second purchase needs a second seat, or it is refused before it pays.
export const setup = () => createEvent(2 * BUYERS);
export const teardown = audit;

/** @param {string} event */
export default function (event) {
  const click = purchase(event);
  check(http.batch([click, click]), { 'a ticket': (both) => both.some((res) => res.status === 201) });
}
