// Turns k6's HTTP response into plain data that can be compared with other responses, and printed.
import { problemOf } from './problem.js';
import { moveOf } from './redirects.js';
import { seatsIn } from './seats.js';
import { leavesOf, oneLine, parseJson } from './text.js';
import { userTextsIn } from './wording.js';

/**
 * @import { Response } from 'k6/http'
 * @typedef {'first' | 'repeat' | 'lossy' | 'cart repeat' | 'probe' | 'crowd' | 'rush' | 'cart' | 'rest'
 *   | 'replay' | 'return'} Step
 * @typedef {object} PurchaseResponse
 * @property {{number: number, seat: number, quantity: number}} buyer
 * @property {Step} step the part of the run that has sent the purchase
 * @property {number} status 0 if there was no response
 * @property {'sale' | 'refusal' | null} stated what it is, if the user or the status says so
 * @property {boolean} isNamed whether the user says so
 * @property {boolean} hasSoldText
 * @property {boolean} hasRefusedText
 * @property {'sold out' | 'login' | 'rate limit'} [reason] why the shop refuses, if that is known
 * @property {string} [problem] the same for rejections with one RFC 9457 problem type
 * @property {import('./redirects.js').Redirect} [move] where the shop sent the purchase instead
 * @property {number} [retry] 0 for the purchase, 1 for its first retry
 * @property {string} [batch] the same for purchases that may have been in flight together
 * @property {string} form the status, the names of the JSON fields, and which of them are true, false or null
 * @property {Record<string, string>} words separated by spaces, by their place: the JSON field and the word before
 * @property {import('./seats.js').Seats} seats the seat that the shop has given
 * @property {string} text for people
 * @property {string[]} echoes its words that the request also has
 */

const TEXT_MAX = 20_000;
const DIGIT = /\d/;

/**
 * @param {Response} res
 * @param {PurchaseResponse['buyer'] & {key: string}} buyer
 * @param {Step} step
 * @param {boolean} [isSale]
 * @returns {PurchaseResponse}
 */
export function responseOf(res, { number, seat, quantity, key }, step, isSale) {
  const { hasSoldText, hasRefusedText } = userTextsIn(res, redirectOf(res));
  /** @type {PurchaseResponse['stated']} */
  let stated = null;
  if ((hasSoldText && res.status < 500) || (isSale && !hasRefusedText)) stated = 'sale';
  else if (hasRefusedText || isSale === false) stated = 'refusal';
  const isNamed = stated !== null;
  // After a redirect, the status is that of another page.
  if (res.status >= 400 && res.status < 500 && !redirectOf(res)) stated ??= 'refusal';

  const json = parseJson(String(res.body));
  const leaves = leavesOf(res.body && json !== undefined ? json : contentOf(res));
  const fields = leaves.map(
    ([path, value]) => withoutNumbers(path) + (typeof value === 'string' ? '' : `=${value}`),
  );
  const form = `${res.status} ${[...new Set(fields)].sort()}`;
  // What the buyer has sent is not an id. A short value stays, because it may equal an id by chance.
  const words = wordsOf(
    [['url', redirectOf(res)], ...leaves],
    [key, ...secretsOf(res)].filter((sent) => sent.length >= 8),
  );
  const text = show(res, 2000);
  const request = res.request.url + res.request.body;
  // k6 does not support \p{L}, so these ranges approximate the letters.
  const echoes = (text.match(/[a-z\d\u00c0-\u1fff\u3040-\ud7ff]+/gi) ?? []).filter(
    (word) => request.includes(word) || request.includes(encodeURI(word)),
  );
  const cause = hasRefusedText ? 'sold out' : obstacleOf(res);
  const reason = stated === 'sale' ? undefined : cause;
  // A redirect to the login page has its own advice.
  const move = cause === 'login' ? undefined : moveOf(res);
  return {
    buyer: { number, seat, quantity },
    step,
    status: res.status,
    stated,
    isNamed,
    hasSoldText,
    hasRefusedText,
    reason,
    problem: problemOf(res, json),
    move,
    form,
    words,
    seats: seatsIn(json, quantity),
    text,
    echoes,
  };
}

/**
 * Whether the shop may or may not have sold a ticket.
 * @param {{status: number, stated?: PurchaseResponse['stated']}} response
 */
export function isLost({ status, stated }) {
  return !stated && (status === 0 || status >= 500);
}

/** Whether the response can be that of a sale. @param {PurchaseResponse} response */
export function isSuccess(response) {
  return response.stated !== 'refusal' && !response.reason && !isLost(response);
}

/** Whether the shop says that the payment failed. @param {PurchaseResponse} response */
export function isDeclined({ status, hasRefusedText }) {
  return status === 402 && !hasRefusedText;
}

/** @param {PurchaseResponse} response @param {string} place */
export function valueAt(response, place) {
  return response.words[place] ?? '';
}

/** @param {PurchaseResponse} response */
export function wordsIn({ words }) {
  const all = Object.values(words).join(' ');
  return all ? all.split(' ') : [];
}

/** Describes a response in one line, without the secrets of its request. @param {Response} res */
export function show(res, most = 140) {
  if (!res.status) return `no response (${oneLine(res.error)})`;
  // A shop may encode the request's query differently when it repeats it, so hide those values by name.
  const sentNames = new Set(res.request.url.match(/(?<=[?&])[^&=]*=/g));
  const target = redirectOf(res)
    .replace(/(?<=[?&])([^&=]*=)[^&]*/g, (pair, name) => (sentNames.has(name) ? `${name}***` : pair))
    .replace(/=[^&]{16,}/g, '=…');
  const text = hide(`${target} ${contentOf(res)}`, secretsOf(res), '***');
  // A long string, such as a stack trace, would hide the fields behind it.
  return oneLine(`${res.status} ${text.replace(/("[^"]{200})[^"]+/g, '$1…')}`, most);
}

/** @param {Response} res */
function obstacleOf(res) {
  const target = redirectOf(res);
  const isLoginPage = /^[^?]*\b(log|sign)[-_]?in\b/i.test(target) || /type=.?password/.test(String(res.body));
  if (res.status === 401 || (target && isLoginPage)) return 'login';
  return res.status === 429 ? 'rate limit' : undefined;
}

/** @param {[string, unknown][]} leaves @param {string[]} secrets */
function wordsOf(leaves, secrets) {
  // A time is not an id, so each becomes 0: a date, a time of day, a fraction, or a Unix time of these weeks.
  const times = new RegExp(
    `\\b\\d{4}-\\d\\d-\\d\\d\\S*|\\d+[:.]\\d[\\d:.]*|\\b${String(Date.now()).slice(0, 3)}\\d{7,}`,
    'g',
  );
  /** @type {PurchaseResponse['words']} */
  const words = {};
  for (const [path, value] of leaves) {
    const text = hide(String(value).slice(0, TEXT_MAX), secrets, '0').replace(times, '0');
    const field = withoutNumbers(path);
    let before = '';
    for (const word of text.match(/[\w+-]+|[\u00a1-\uffff]+/g) ?? []) {
      const place = `${field} ${before}`;
      words[place] = place in words ? `${words[place]} ${word}` : word;
      before = DIGIT.test(word) ? withoutNumbers(word) : word;
    }
  }
  return words;
}

/** @param {string} text */
function withoutNumbers(text) {
  return text.replace(/[\w-]+/g, (word) => (/\d/.test(word) ? '#' : word));
}

/** Returns the body, or the visible text of a page. @param {Response} res */
function contentOf(res) {
  const body = String(res.body ?? '');
  const text = /^\s*[{[]/.test(body) ? body : body.replace(/<(script|style)[^]*?<\/\1>|<[^<>]*>/gi, ' ');
  // Most spaces stand alone, and it is slow to replace them.
  return text.replace(/\s{2,}|[^\S ]/g, ' ').slice(0, TEXT_MAX);
}

/** Returns the path and the query that a response points to, or has led to. @param {Response} res */
function redirectOf(res) {
  const [from, to] = [res.request.url, res.headers.Location ?? res.url].map((url) =>
    url.replace(/^\w+:\/\/[^/]*\/?/, '/'),
  );
  return from === to ? '' : to;
}

/** Returns the values of the request's headers, cookies and query. @param {Response} res */
function secretsOf({ request }) {
  const harmless = /^(content-|accept|user-agent|idempotency|connection|sec-)/i;
  const headers = Object.entries(request.headers ?? {}).filter(([name]) => !harmless.test(name));
  const parts = [
    ...headers.flatMap(([, value]) => String(value).split(';')),
    ...request.url.split(/[?&]/).slice(1),
  ];
  return parts
    .map((part) => part.replace(/^\s*[\w.-]+[ =](?=[^=])/, ''))
    .filter((secret) => secret.length > 2);
}

/** @param {string} text @param {string[]} secrets @param {string} mask */
function hide(text, secrets, mask) {
  return secrets.reduce((rest, secret) => rest.replaceAll(secret, mask), text);
}
