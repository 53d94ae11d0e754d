// Reads and checks the variables. `loadtest race` sets them from its flags.
import { parseJson } from './text.js';

export const URLS = (__ENV.URL || '')
  .split(/[\s,]+(?=https?:)|,?\s+/)
  .filter(Boolean)
  .map(fromAddressBar);
export const METHOD = (__ENV.METHOD || 'POST').toUpperCase();
export const BODY = __ENV.BODY ?? '{"buyer": "{buyer}"}';
export const HEADERS = headersOf(__ENV.HEADERS || '');
export const SEATS = wholeNumber('SEATS', 1, 1);
export const BUYERS = wholeNumber('BUYERS', SEATS + 20, SEATS + 1);
// Round 0 checks the reset, with buyers who come one by one. Round 2 has its rush at all seats that are left.
export const ROUND = wholeNumber('ROUND', 1, 0);
// The buyers who send their purchase twice. Each needs two free seats, or a second ticket could not show.
export const TWICE = wholeNumber(
  'TWICE',
  SEATS < 6 ? Math.min(SEATS - 1, 1) : Math.min(5, Math.floor((SEATS - 1) / 2)),
  0,
);
// Each buyer of the rush is a VU, which needs memory. The crowd takes at least this many buyers before it.
export const CROWD_MIN = ROUND === 2 ? 0 : Math.max(0, SEATS - 2 * TWICE - 20);
export const VUS = BUYERS - CROWD_MIN;
export const COUNT_WAIT_S = wholeNumber('COUNT_WAIT', 2, 0);
export const IS_QUEUED = __ENV.QUEUED === '1';
export const { SOLD_TEXT, REFUSED_TEXT, COUNT_URL, CHARGES_URL, VERDICT_FILE } = __ENV;
// Only `loadtest race` sets these, for --report-file and --payment-proxy.
export const { CASES_FILE, PAYMENT_PROXY_URL, PAYMENT_PROXY_CONTROL_URL } = __ENV;
export const LOSES_REPLIES = Boolean(PAYMENT_PROXY_URL) && ROUND === 1;
// How many payment calls of a purchase are tested. Each needs a seat.
export const CALLS_MAX = 4;
export const SEAT_FIELDS = (__ENV.SEAT_FIELD ?? '')
  .split(',')
  .map((name) => name.trim())
  .filter(Boolean);
export const TEMPLATE = [...URLS, BODY, JSON.stringify(HEADERS)].join(' ');

if (!URLS.length || !URLS.every((url) => /^https?:\/\//.test(url))) {
  throw new Error('expected a URL without spaces, such as http://127.0.0.1:3000/buy');
}
if (URLS.some((url) => /^[^?]*,[\w.-]+:\d+\//.test(url))) {
  throw new Error('each URL in a list must start with http:// or https://');
}
if (!/^[A-Z]+$/.test(METHOD)) throw new Error(`${setting('METHOD')} must be an HTTP method, such as POST`);
if (2 * TWICE > SEATS) throw new Error(`${setting('TWICE')} can be at most half of ${setting('SEATS')}`);

/** Names a setting as the user writes it: a flag of `loadtest race`, or a variable. @param {string} name */
export function setting(name, value = '') {
  if (!__ENV.VERDICT_FILE) return value ? `-e ${name}=${value}` : name;
  const flag =
    { HEADERS: '-H', METHOD: '-X', BODY: '-d', COUNT_URL: '--count', CHARGES_URL: '--charges' }[name] ??
    `--${name.toLowerCase().replace('_', '-')}`;
  return `${flag} ${value}`.trim();
}

/** Drops the fragment, and restores placeholders that a browser has encoded. @param {string} url */
function fromAddressBar(url) {
  return url.split('#')[0].replace(/%7[Bb](buyer|seat|quantity|key)%7[Dd]/g, '{$1}');
}

/** @param {string} name @param {number} usual @param {number} least */
function wholeNumber(name, usual, least) {
  const value = Number(__ENV[name] || usual);
  if (!Number.isInteger(value) || value < least) {
    throw new Error(`${setting(name)} must be an integer of at least ${least}`);
  }
  return value;
}

/** @param {string} text a JSON object, or `Name: value` in each line or each item of a JSON list */
function headersOf(text) {
  const wrong = new Error(`${setting('HEADERS')}: write each header as "Name: value"`);
  const json = parseJson(text);
  let items = Array.isArray(json) ? json : [text];
  if (json?.constructor === Object) {
    if (Object.values(json).some((value) => typeof value === 'object')) throw wrong;
    // The parser has kept only the last of two members with one name.
    const members = text.matchAll(/("[^"]*")\s*:\s*("(?:\\.|[^"\\])*"|[^\s,}]+)/g);
    items = [...members].map(([, name, value]) => `${JSON.parse(name)}: ${parseJson(value)}`);
  }
  if (items.some((item) => typeof item !== 'string')) throw wrong;
  /** @type {Map<string, string>} */
  const headers = new Map();
  // In most quotes, a shell leaves \n as two characters.
  for (const line of items
    .join('\n')
    .split(/\n|(?:\\r)?\\n(?=\s*[\w-]+\s*:|\s*$)/)
    .filter((line) => line.trim())) {
    const match = line.trim().match(/^([\w.-]+)\s*:\s*(.*)$/);
    if (!match) throw wrong;
    const name = match[1].toLowerCase();
    // A fixed key, as in a request that was copied from a browser, would make all purchases one.
    const value = name.endsWith('idempotency-key') ? match[2].replace(/^[^{]+$/, '{key}') : match[2];
    const earlier = headers.get(name);
    headers.set(
      name,
      earlier && earlier !== value ? earlier + (name === 'cookie' ? '; ' : ', ') + value : value,
    );
  }
  return Object.fromEntries(headers);
}
