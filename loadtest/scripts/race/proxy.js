// Controls the payment proxy of `loadtest race --payment-proxy`, which forwards the shop's requests to its
// payment stub. A call is any such request but GET or HEAD.
import http from 'k6/http';
import { PAYMENT_PROXY_CONTROL_URL as URL } from './settings.js';

/**
 * @typedef {object} Call `key`, `request` and `reply` are hashes, which can only be compared
 * @property {string} name the method and the path
 * @property {string} route the same without ids, so it is equal for each purchase
 * @property {string | null} key its Idempotency-Key header
 * @property {string} request equal for a repeat, which has the same method, URL, body and key
 * @property {string | null} reply the stub's status and body; null while the call is in flight
 * @property {number | null} status
 * @property {boolean} isSuccess
 * @property {boolean} isLost whether the proxy dropped the reply
 * @property {boolean} isClosed whether it has also closed the connection, so that the shop can know that
 * @typedef {{route: string, skip: number}} Target the successful call with this route after `skip` others
 */

/** Starts a new list of calls. @param {Target | null} target the call whose reply is lost */
export function recordCalls(target = null) {
  control('PUT', JSON.stringify(target));
}

/** @returns {Call[]} */
export function readCalls() {
  return JSON.parse(control('GET'));
}

/** If the shop has already noticed a lost reply, the proxy loses no more repeats. */
export function endLoss() {
  control('POST');
}

/** @param {string} method @param {string | null} body */
function control(method, body = null) {
  const params = { headers: { 'content-type': 'application/json' }, tags: { name: 'payment proxy' } };
  const res = http.request(method, URL, body, params);
  if (res.status !== 200) throw new Error('the payment proxy did not respond');
  return String(res.body);
}
