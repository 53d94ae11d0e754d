// The module that a script of `loadtest race` imports. The program supplies it, and calls the steps below.
import http from 'k6/http';

/**
 * @import { CookieJar, Params, RequestBody, Response } from 'k6/http'
 * @typedef {{method: string, url: string, body: RequestBody, headers: Record<string, string>}} Purchase
 * @typedef {string | {method: string, url: string, body?: string, headers?: Record<string, string>}} FollowUp
 * @typedef {{number: number, seat: number, quantity: number, key: string, url: string, origin: string}} Order
 * @typedef {{
 *   reset?(): void,
 *   prepare?(buyer: ReturnType<typeof buyerOf>, purchase: Purchase): Response | void,
 *   isSale?(res: Response): boolean,
 *   confirm?(buyer: ReturnType<typeof buyerOf>, sale: Response): FollowUp | FollowUp[],
 *   cancel?(buyer: ReturnType<typeof buyerOf>, sale: Response): FollowUp | FollowUp[],
 *   countTickets?(): unknown,
 *   countCharges?(): unknown,
 *   hasNamedSeats?: boolean,
 *   hasCarts?: boolean,
 * }} Shop
 */

/** @type {any} The program's additions to the globals and to `k6/http` have no types. */
const [program, ownHttp] = [globalThis, http];
/** @type {[number, string][][]} The redirects of each step with the tag `together`, until they are read. */
const redirects = [];

export const SEATS = Number(__ENV.SEATS);

/** Describes a response in one line, without the secrets of its request. @param {Response} res */
export function show(res, most = 140) {
  return String(program.__describe(res, most));
}

/** Hands the shop's steps to `loadtest race`. @param {Shop} shop */
export function race(shop) {
  /** @type {(step: 'confirm' | 'cancel') => (order: Order, jar: CookieJar, sale: Response) => FollowUp[]} */
  const followUp = (step) => (order, jar, sale) => [shop[step]?.(buyerOf(order, jar), sale) ?? []].flat();

  program.__steps = {
    list: () => Object.fromEntries(Object.entries(shop).map(([name, step]) => [name, Boolean(step)])),
    reset: () => void shop.reset?.(),
    isSale: (/** @type {Response} */ res) => Boolean(shop.isSale?.(res)),
    countTickets: () => String(shop.countTickets?.()),
    countCharges: () => String(shop.countCharges?.()),
    takeRedirects: () => redirects.splice(0),
    confirm: followUp('confirm'),
    cancel: followUp('cancel'),

    /** @param {Order} order @param {CookieJar} jar @param {Purchase} purchase */
    prepare(order, jar, purchase) {
      const rejection = shop.prepare?.(buyerOf(order, jar), purchase);
      if (rejection) return rejection.status === undefined ? null : rejection;
      const { method, url, body } = purchase;
      // Any other body brings its own type, as a form does.
      const type = typeof body === 'string' ? { 'content-type': 'application/json' } : {};
      return { method, url, body, params: { headers: { ...type, ...purchase.headers } } };
    },
  };
  return {};
}

/** @param {Order} order @param {CookieJar} jar */
function buyerOf(order, jar) {
  /** @type {(method: string, path: string, body?: RequestBody | null, params?: Params) => Response} */
  const request = (method, path, body, params) => {
    const url = path.startsWith('/') ? order.origin + path : path;
    const res = http.request(method, url, body, { jar, ...params });
    if (params?.tags?.together) {
      redirects.push(ownHttp.redirectsOf(res).map(Object.values));
    }
    return res;
  };
  return {
    ...order,
    jar,
    request,
    /** @param {string} path @param {Params} [params] */
    get: (path, params) => request('GET', path, null, params),
    /** @param {string} path @param {RequestBody} [body] @param {Params} [params] */
    post: (path, body, params) => request('POST', path, body, params),
    /** @param {string} name */
    cookie: (name) => jar.cookiesForURL(order.url)[name]?.[0],
  };
}
