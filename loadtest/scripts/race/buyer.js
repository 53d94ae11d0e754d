// One buyer: takes the user's earlier steps, sends the purchase, and retries it.
import http from 'k6/http';
import { sleep } from 'k6';
import { note } from './notes.js';
import { aboutMove, moveOf } from './redirects.js';
import { responseOf, isLost, show } from './response.js';
import { BODY, HEADERS, METHOD, ROUND, URLS } from './settings.js';
import { unknown } from './thresholds.js';

/**
 * @import { ObjectBatchRequest, Params, RequestBody as Body, Response } from 'k6/http'
 * @typedef {{method: string, url: string, body: Body, headers: Record<string, string>}} Purchase
 * @typedef {ReturnType<typeof newBuyer>} Buyer
 * @typedef {{
 *   reset?(): void,
 *   prepare?(buyer: Buyer, purchase: Purchase): Response | void,
 *   isSale?(res: Response): boolean,
 *   countTickets?(): unknown,
 *   countCharges?(): unknown,
 *   hasNamedSeats?: boolean,
 *   hasCarts?: boolean,
 * }} Shop
 * @import { PurchaseResponse, Step } from './response.js'
 * @typedef {{
 *   request?(meetingPoint: string): ObjectBatchRequest,
 *   read(res: Response, step: Step): PurchaseResponse,
 *   missesMeeting?: boolean,
 * }} Prepared
 */

const TIMEOUT_CODE = 1050;
http.setResponseCallback(http.expectedStatuses({ min: 200, max: 499 }));

/** How many earlier steps with the tag `together` this virtual user has sent. */
let taggedSteps = 0;

/** @param {number} number @param {number} seat @param {{quantity?: number, key?: string}} [options] */
export function newBuyer(number, seat, { quantity = 1, key = crypto.randomUUID() } = {}) {
  const jar = new http.CookieJar();
  const url = fill(URLS[number % URLS.length], { number, seat, quantity, key });
  const origin = originOf(url);
  /**
   * @param {string} method
   * @param {string} path
   * @param {Body | null} [body]
   * @param {Params} [params]
   * @returns {Response}
   */
  const request = (method, path, body, params) => {
    const res = http.request(method, path.startsWith('/') ? origin + path : path, body, { jar, ...params });
    if (params?.tags?.together) taggedSteps++;
    const move = ROUND > 0 && params?.tags?.together && moveOf(res);
    if (move) doubt(aboutMove('the steps with the tag `together`', move));
    return res;
  };
  return {
    number,
    seat,
    quantity,
    key,
    jar,
    url,
    origin,
    request,
    /** @param {string} path @param {Params} [params] */
    get: (path, params) => request('GET', path, null, params),
    /** @param {string} path @param {Body} [body] @param {Params} [params] */
    post: (path, body, params) => request('POST', path, body, params),
    /** @param {string} name */
    cookie: (name) => jar.cookiesForURL(url)[name]?.[0],
  };
}

/** @param {string} text @param {{number: number, seat: number, quantity: number, key: string}} buyer */
export function fill(text, { number, seat, quantity, key }) {
  return text
    .replace(/{buyer}/g, String(number))
    .replace(/{seat}/g, String(seat))
    .replace(/{quantity}/g, String(quantity))
    .replace(/{key}/g, key);
}

/** @param {string} url */
export function originOf(url) {
  return url.split(/[/?#]/, 3).join('/');
}

/** Prevents a pass. @param {string} reason */
export function doubt(reason) {
  unknown.add(1);
  note({ doubt: reason });
}

/**
 * Takes the earlier steps. If one refuses, that is the response.
 * @param {Shop} shop
 * @param {Buyer} buyer
 * @returns {Prepared}
 */
export function prepare(shop, buyer) {
  /** @type {Purchase} */
  const purchase = {
    method: METHOD,
    url: buyer.url,
    body: fill(BODY, buyer),
    headers: { 'idempotency-key': buyer.key },
  };
  for (const [name, value] of Object.entries(HEADERS)) purchase.headers[name] = fill(value, buyer);
  const refusal = shop.prepare?.(buyer, purchase);
  if (refusal) {
    if (refusal.status === undefined) {
      throw new Error('prepare() must return nothing, or the response that rejects the buyer');
    }
    if (isLost(responseOf(refusal, buyer, 'first'))) throw new Error(`an earlier step got ${show(refusal)}`);
    return { read: (_, step) => responseOf(refusal, buyer, step, false), missesMeeting: taggedSteps === 0 };
  }
  const { method, body } = purchase;
  /** @type {Record<string, string>} k6 sends an object as a form. */
  const headers = typeof body === 'string' ? { 'content-type': 'application/json' } : {};
  for (const [name, value] of Object.entries(purchase.headers)) {
    // As in curl, an empty value removes a header.
    if (value === '') delete headers[name.toLowerCase()];
    else headers[name.toLowerCase()] = value;
  }
  let calls = 0;
  const ownUrl = purchase.url.startsWith('/') ? buyer.origin + purchase.url : purchase.url;
  return {
    request(meetingPoint) {
      const tags = { name: 'purchase', ...(meetingPoint && { together: meetingPoint }) };
      const next = fill(URLS[(buyer.number + calls++) % URLS.length], buyer);
      return {
        method,
        url: ownUrl === buyer.url ? next : ownUrl,
        body,
        params: { headers, jar: buyer.jar, tags },
      };
    },
    read(res, step) {
      if (res.error_code === TIMEOUT_CODE) {
        doubt('A purchase timed out, but the shop may still issue its ticket.');
      }
      const isSale = shop.isSale && !isLost(res) ? Boolean(shop.isSale(res)) : undefined;
      return { ...responseOf(res, buyer, step, isSale), retry: calls - 1 };
    },
  };
}

let batchesSent = 0;

/** Sends these purchases at once. @param {Prepared[]} purchases @param {Step} step */
export function send(purchases, step, meetingPoint = '') {
  const received = http.batch(purchases.flatMap(({ request }) => request?.(meetingPoint) ?? []));
  let next = 0;
  // In the rush, all virtual users send at once. The other steps have only one.
  const batch = step === 'rush' ? step : `${step} ${batchesSent++}`;
  const responses = purchases.map(({ request, read }) => ({
    ...read(received[request ? next++ : -1], step),
    batch,
  }));
  for (const response of responses) note({ response });
  return responses;
}

/**
 * Buys alone.
 * @param {Shop} shop
 * @param {Buyer} buyer
 * @param {Step} step
 * @param {boolean} hasKeys
 * @param {number} [retriesMax]
 */
export function buy(shop, buyer, step, hasKeys, retriesMax) {
  const purchase = prepare(shop, buyer);
  return withRetries(send([purchase], step), purchase, hasKeys, retriesMax);
}

// If all retries of one buyer have failed, the later buyers of the same step make none.
let retriesHelp = true;

/**
 * Returns these responses, and those of the retries that they need.
 * @param {PurchaseResponse[]} first
 * @param {Prepared} purchase
 * @param {boolean} hasKeys whether the shop has responded to a repeat with the same id
 */
export function withRetries(first, purchase, hasKeys = false, retriesMax = 10) {
  /** @param {PurchaseResponse} response */
  const needsRetry = ({ status, isNamed }) =>
    status ? !isNamed && (status === 429 || status >= 500) : hasKeys;
  const responses = [...first];
  const { step } = first[0];
  // An error after a lost payment reply concerns only that buyer.
  let goesOn = retriesHelp || step === 'lossy';
  for (let retry = 1; goesOn && responses.every(needsRetry); retry++) {
    // The buyers of the crowd retry one by one, so their pauses would add up.
    if (retry > 1 || step !== 'crowd') sleep(retry * (0.15 + Math.random() / 10));
    // The first retry is another rush. Later ones are spread out, so that a busy shop can respond.
    const [response] = send([purchase], step, retry === 1 && step === 'rush' ? 'the first retry' : '');
    responses.push(response);
    // A 500 that stays may be the shop's way to refuse.
    goesOn = !needsRetry(response) || retry < Math.min(retriesMax, response.status === 500 ? 3 : Infinity);
    if (step !== 'lossy') retriesHelp = goesOn;
  }
  return responses;
}
