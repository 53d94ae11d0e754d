// Does your shop sell more tickets than it has seats, or count a repeated purchase twice?
// This buys every seat. Run it against a test copy of your shop, and reset that before each run.
//
//   loadtest race http://127.0.0.1:3000/buy --seats 10 --script own-shop.js
//   k6 run own-shop.js -e URL=http://127.0.0.1:3000/buy -e SEATS=10
//
// docs/race.md explains the flags, the variables and the results.
import http from 'k6/http';
import exec from 'k6/execution';
import { check, sleep } from 'k6';
import { sha256 } from 'k6/crypto';
import { Counter, Rate } from 'k6/metrics';

/** @type {Shop} The steps of your shop. Each is optional: remove the slashes of those that you need. */
const shop = {
  // Runs once, before the first buyer.
  // reset() { http.post('http://127.0.0.1:3000/reset', JSON.stringify({ seats: SEATS })); },

  // Runs before each purchase, and may change its method, url, body and headers. Each buyer has its own cookies.
  // prepare(buyer, purchase) {
  //   const login = buyer.post('/login', { user: `buyer-${buyer.number}` });
  //   if (login.status !== 200) throw new Error(`the login got ${show(login)}`);
  //   purchase.headers.authorization = `Bearer ${login.json('token')}`;
  //   const cart = buyer.post('/cart', { product: '1' }, { tags: { together: 'cart' } }); // tag a step that takes the seat
  //   if (cart.status !== 200) return cart; // the shop has refused this buyer
  // },

  // Recognises a sale by its answer, after all redirects.
  // isSale(res) { return res.url.includes('/thank-you'); },

  // Asks the shop how many tickets it has sold. This also finds tickets that no answer has shown.
  // countTickets() { return http.get('http://127.0.0.1:3000/tickets').json('sold'); },

  // Set this if `prepare` uses buyer.seat.
  // hasNamedSeats: true,
};

// ---- Settings. You need not change anything from here on. ----

/**
 * @typedef {import('k6/http').Response} Response
 * @typedef {import('k6/http').Params} Params
 * @typedef {import('k6/http').RequestBody} Body
 * @typedef {{method: string, url: string, body: Body, headers: Record<string, string>}} Purchase
 * @typedef {ReturnType<typeof newBuyer>} Buyer
 * @typedef {{reset?(): void, prepare?(buyer: Buyer, purchase: Purchase): Response | void, isSale?(res: Response): boolean,
 *   countTickets?(): unknown, hasNamedSeats?: boolean}} Shop
 * @typedef {(copies?: number, together?: string) => Response[]} Send sends one buyer's purchase, again with each call
 * @typedef {Record<string, string>} Ids the values of an answer that could name a ticket, by their place in it
 * @typedef {{number: number, key: string, ids: Ids[], isAtOnce: boolean, isMarked: boolean, hasLostCopy: boolean}} Repeat
 *   a purchase that was sent twice, with the ids of each answer that was a sale; `isMarked` if the two differ in status or form
 * @typedef {{repeats: Repeat[], outlines: string[], countBefore: number}} Known what `setup` has learned
 */

const URLS = (__ENV.URL || '').split(/[\s,]+(?=https?:)|,?\s+/).filter(Boolean);
const METHOD = (__ENV.METHOD || 'POST').toUpperCase();
const BODY = __ENV.BODY ?? '{"buyer": "{buyer}"}';
const HEADERS = headersOf(__ENV.HEADERS || '');
const SEATS = wholeNumber('SEATS', 1, 1);
const BUYERS = wholeNumber('BUYERS', SEATS + 20, SEATS + 1);
// The buyers who send their purchase twice. Each needs two free seats, or a second ticket could not show.
const TWICE = wholeNumber('TWICE', SEATS < 3 ? SEATS - 1 : Math.min(5, Math.floor((SEATS - 1) / 2)), 0);
const TEMPLATE = [...URLS, BODY, JSON.stringify(HEADERS)].join(' ');
const HAS_NAMED_SEATS = shop.hasNamedSeats || TEMPLATE.includes('{seat}');
const NAMED_SEATS = HAS_NAMED_SEATS ? range(SEATS) : [];
const RETRIES = 10;
if (!URLS.length || !URLS.every((url) => /^https?:\/\//.test(url))) {
  throw new Error('set a URL without spaces, such as http://127.0.0.1:3000/buy');
}
if (URLS.some((url) => /^[^?]*,[\w.-]+:\d+\//.test(url))) throw new Error('begin each URL of a list with http:// or https://');
if (!/^[A-Z]+$/.test(METHOD)) throw new Error(`${setting('METHOD')} must be a method, such as POST`);
if (2 * TWICE > SEATS) throw new Error(`${setting('TWICE')} can be at most half of ${setting('SEATS')}`);

const [sold, soldTwice, counted] = ['sold', 'sold_twice', 'counted'].map((name) => new Counter(name));
const [unknown, unclearRepeats] = ['unknown', 'unclear_repeats'].map((name) => new Counter(name));
// A retry shows what became of a lost answer only if the shop has idempotency keys. Each such retry adds `true`, and a proof of
// keys adds `false`. So the rate is 1 if there are retries and no proof.
const unprovenRetries = new Rate('unproven_retries');
http.setResponseCallback(http.expectedStatuses({ min: 200, max: 499 }));

/** @type {import('k6/options').Options} */
export const options = {
  scenarios: { rush: { executor: 'per-vu-iterations', vus: BUYERS, iterations: 1 } },
  setupTimeout: '5m',
  teardownTimeout: '5m',
  // An open connection would block a server with one thread. And k6 silently repeats a purchase if a reused one is closed.
  noConnectionReuse: true,
  // The shop passes if it meets all of these. Otherwise `handleSummary` tells a failure from an unknown result.
  thresholds: {
    sold: shop.countTickets ? [`count<=${SEATS}`] : [`count<=${SEATS}`, `count>=${SEATS}`],
    ...Object.fromEntries(NAMED_SEATS.map((seat) => [`sold{seat:${seat}}`, ['count<=1']])),
    ...(shop.countTickets && { counted: [`count==${SEATS}`] }),
    ...(TWICE > 0 && { sold_twice: ['count==0'], unclear_repeats: ['count==0'] }),
    unknown: ['count==0'],
    unproven_retries: ['rate<1'],
    iterations: [`count==${BUYERS}`],
  },
};

/** Names a setting as the user writes it: a flag of `loadtest race`, or a variable. @param {string} name */
function setting(name, value = '') {
  if (!__ENV.VERDICT_FILE) return value ? `-e ${name}=${value}` : name;
  const flag = { HEADERS: '-H', METHOD: '-X', BODY: '-d' }[name] ?? `--${name.toLowerCase().replace('_', '-')}`;
  return `${flag} ${value}`.trim();
}

/** @param {string} name @param {number} usual @param {number} least */
function wholeNumber(name, usual, least) {
  const value = Number(__ENV[name] || usual);
  if (!Number.isInteger(value) || value < least) throw new Error(`${setting(name)} must be a whole number, ${least} or more`);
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
  for (const line of items.join('\n').split(/\n|(?:\\r)?\\n(?=\s*[\w-]+\s*:|\s*$)/).filter((line) => line.trim())) {
    const match = line.trim().match(/^([\w.-]+)\s*:\s*(.*)$/);
    if (!match) throw wrong;
    const [name, value] = [match[1].toLowerCase(), match[2]];
    const earlier = headers.get(name);
    headers.set(name, earlier && earlier !== value ? earlier + (name === 'cookie' ? '; ' : ', ') + value : value);
  }
  return Object.fromEntries(headers);
}

// ---- The test ----

// 1. Some buyers send the same purchase twice.
export function setup() {
  shop.reset?.();
  /** @type {Known} */
  const known = { repeats: [], outlines: [], countBefore: countTickets() };
  // Backwards, so that the number of a ticket is not that of its buyer.
  for (const number of range(TWICE).reverse()) attempt(() => buyTwice(number, known));
  if (TWICE > 0 && !known.repeats.length) doubt('The shop refused the first buyers, so no purchase could be repeated.');
  if (TWICE > 0) soldTwice.add(Math.max(0, countTickets() - known.countBefore - TWICE));
  if (!HAS_NAMED_SEATS && /seat(s|_?id|_?no|_?number)?["\s:=/[]+[\w-]*{buyer}/i.test(TEMPLATE)) {
    doubt('Each buyer asked for another seat, so none competed. Write {seat} for the number of the seat.');
  }
  return known;
}

// 2. The rush: more buyers than seats, at the same moment.
/** @param {Known} known */
export default function (known) {
  // At least four buyers want each named seat. Their numbers follow each other, so they use different instances.
  const wanted = Math.min(SEATS - TWICE, Math.floor(BUYERS / 4));
  const seat = TWICE + 1 + Math.floor(((exec.vu.idInTest - 1) * wanted) / BUYERS);
  attempt(() => buyOnce(newBuyer(TWICE + exec.vu.idInTest, seat), known, 'more buyers than seats'));
}

// 3. A shop may refuse buyers in a rush. More buyers now buy the rest one by one, so that a correct shop has sold exactly SEATS.
/** @param {Known} known */
export function teardown(known) {
  const isSoldOut = attempt(() => buyTheRest(known));
  if (shop.countTickets) attempt(() => counted.add(countTickets() - known.countBefore));
  else judgeRepeats(known, isSoldOut ? replay(known) : []);
  note('end', '');
}

/** @param {number} number @param {Known} known */
function buyTwice(number, known) {
  const buyer = newBuyer(number, number);
  const send = prepare(buyer);
  if (!send) return;
  // The first of several buyers waits for its answer, as in a retry. The others click twice.
  const isAtOnce = number < TWICE || TWICE === 1;
  const salesOf = (/** @type {Response[]} */ first) => settle(first, send, known).filter((res) => isSale(res, known));
  const copies = isAtOnce ? send(2, 'the same purchase twice') : send();
  const sales = salesOf(copies);
  if (!sales.length) return;
  countSale(buyer, sales[0]);
  // Also after a double click: the shop may have refused one copy only because the other one was in progress.
  if (sales.length === 1) sales.push(...salesOf(send()));
  const marks = sales.map((res) => outline(res) + String(res.body).match(/\b(true|false)\b/g));
  const [isMarked, hasLostCopy] = [marks[0] !== marks[1], isAtOnce && copies.some(isLost)];
  known.repeats.push({ number, key: buyer.key, ids: sales.map(idsOf), isAtOnce, isMarked, hasLostCopy });
  known.outlines.push(...sales.filter((res) => res.status === 201 || ticketOf(res)).map(outline));
}

/** Returns the last answer to the purchase, if it was sent. @param {Buyer} buyer @param {Known} known */
function buyOnce(buyer, known, together = '') {
  const send = prepare(buyer);
  if (!send) return undefined;
  const first = send(1, together);
  const [res] = settle(first, send, known);
  if (!isSale(res, known)) {
    if (!isLost(res)) note('refusal', show(res));
    return res;
  }
  countSale(buyer, res);
  // The only seat is gone, so only a shop with keys can answer this with a sale.
  if (SEATS === 1 && isLost(first[0]) && isSale(send()[0], known)) unprovenRetries.add(false);
  return res;
}

/** Returns whether the shop refuses in the end. @param {Known} known */
function buyTheRest(known) {
  const tickets = new Set();
  for (const more of range(SEATS + 1)) {
    const res = buyOnce(newBuyer(TWICE + BUYERS + more, Math.min(more, SEATS)), known);
    if (res && isLost(res)) return false;
    if (res && isSale(res, known)) tickets.add(ticketOf(res));
    else if (!HAS_NAMED_SEATS || more > SEATS) return true;
    // Answers that name different tickets are sales. Others may say "sold out" in a way that this script does not know.
    if (res && more > SEATS) note(ticketOf(res) && tickets.size > 1 ? 'sells for ever' : 'never refuses', show(res));
  }
  return false;
}

/** Sends the first purchase three more times, when no seat is left. @param {Known} known @returns {Response[]} */
function replay(known) {
  const [first] = known.repeats;
  try {
    const send = first && prepare(newBuyer(first.number, first.number, first.key));
    return send ? range(3).flatMap(() => send()) : [];
  } catch {
    // An earlier step may work only once for each buyer, as a registration does.
    return [];
  }
}

function countTickets() {
  const count = String(shop.countTickets ? shop.countTickets() : 0);
  if (!/^\s*-?\d+\s*$/.test(count)) throw new Error('countTickets() must return a whole number');
  return Number(count);
}

// ---- One buyer ----

/** @param {number} number @param {number} seat @param {string} key */
function newBuyer(number, seat, key = crypto.randomUUID()) {
  const jar = new http.CookieJar();
  const url = fill(URLS[number % URLS.length], { number, seat, key });
  const origin = url.split(/[/?]/, 3).join('/');
  /** @param {string} method @param {string} path @param {Body | null} [body] @param {Params} [params] @returns {Response} */
  const request = (method, path, body, params) =>
    http.request(method, path.startsWith('/') ? origin + path : path, body, { jar, ...params });
  return {
    number, seat, key, jar, url, origin, request,
    /** @param {string} path @param {Params} [params] */
    get: (path, params) => request('GET', path, null, params),
    /** @param {string} path @param {Body} [body] @param {Params} [params] */
    post: (path, body, params) => request('POST', path, body, params),
    /** @param {string} name */
    cookie: (name) => jar.cookiesForURL(url)[name]?.[0],
  };
}

/** @param {string} text @param {{number: number, seat: number, key: string}} buyer */
function fill(text, { number, seat, key }) {
  return text.replace(/{buyer}/g, String(number)).replace(/{seat}/g, String(seat)).replace(/{key}/g, key);
}

/** Takes the earlier steps. Returns nothing if one of them refuses. @param {Buyer} buyer @returns {Send | undefined} */
function prepare(buyer) {
  /** @type {Purchase} */
  const purchase = { method: METHOD, url: buyer.url, body: fill(BODY, buyer), headers: { 'idempotency-key': buyer.key } };
  for (const [name, value] of Object.entries(HEADERS)) purchase.headers[name] = fill(value, buyer);
  const refusal = shop.prepare?.(buyer, purchase);
  if (refusal) {
    if (refusal.status === undefined) throw new Error('prepare() returns nothing, or the response that refuses the buyer');
    if (isLost(refusal)) throw new Error(`an earlier step got ${show(refusal)}`);
    note('refusal', show(refusal));
    return undefined;
  }
  const { method, body } = purchase;
  /** @type {Record<string, string>} k6 sends an object as a form. */
  const headers = typeof body === 'string' ? { 'content-type': 'application/json' } : {};
  for (const [name, value] of Object.entries(purchase.headers)) {
    // As in curl, an empty value removes a header.
    if (value === '') delete headers[name.toLowerCase()];
    else headers[name.toLowerCase()] = value;
  }
  let turn = buyer.number;
  const ownUrl = purchase.url.startsWith('/') ? buyer.origin + purchase.url : purchase.url;
  const nextUrl = () => (ownUrl === buyer.url ? fill(URLS[turn++ % URLS.length], buyer) : ownUrl);
  return (copies = 1, point = '') => {
    const params = { headers, jar: buyer.jar, tags: { name: 'purchase', ...(point && { together: point }) } };
    return http.batch(range(copies).map(() => ({ method, url: nextUrl(), body, params })));
  };
}

// If all retries of one buyer have failed, the later buyers of the same step make none.
let retriesHelp = true;

/**
 * Retries until the outcome is known, and returns the last answers.
 * @param {Response[]} first @param {Send} send @param {Known} known
 */
function settle(first, send, known) {
  // A purchase without any answer is sent again only if the shop has answered a repeat with the same ticket.
  const [one, other] = known.repeats[0]?.ids ?? [];
  const hasKeys = other && Object.keys(one).some((place) => TICKET.test(place) && one[place] === other[place]);
  const asksForRetry = (/** @type {Response} */ res) =>
    res.status ? (res.status === 429 || res.status >= 500) && !saysSoldOut(res) : hasKeys;
  let answers = first;
  let lost = first.find(isLost);
  const hasSale = () => answers.some((res) => isSale(res, known));
  for (let retry = 1; retriesHelp && !hasSale() && answers.some(asksForRetry); retry++) {
    sleep(retry * (0.15 + Math.random() / 10));
    answers = send();
    lost = lost ?? answers.find(isLost);
    retriesHelp = retry < RETRIES;
  }
  if (answers[0].status === 401) doubt(`The shop did not accept the login of a buyer: ${show(answers[0])}`);
  // The shop's count includes the tickets without an answer. But after a timeout (code 1050), it may sell later.
  if (lost && (!shop.countTickets || lost.error_code === 1050)) {
    note('lost', show(lost));
    if (!hasSale() && answers.some((res) => isLost(res) || asksForRetry(res))) unknown.add(1);
    else unprovenRetries.add(true);
  }
  return answers;
}

/** @param {Buyer} buyer @param {Response} res */
function countSale(buyer, res) {
  note('sale', show(res));
  note('wording', wordingOf(res));
  const isOnlyAccepted = res.status === 202 && !shop.isSale && !__ENV.SOLD_TEXT;
  if (isOnlyAccepted && shop.countTickets) return;
  if (isOnlyAccepted) note('accepted', '');
  sold.add(1, HAS_NAMED_SEATS ? { seat: String(buyer.seat) } : {});
}

// ---- One answer ----

const SOLD_OUT = /sold.?out|out.of.stock|\bno.(more.|free.)?(seats|tickets|stock)|not.enough.(seats|tickets|stock)|agotad[oa]/i;
const TAKEN = /already.(booked|taken|reserved|sold)|fully.booked/i;
const REFUSED_STATUS = /^(rejected|refused|denied|declined|failed|wait.?list(ed)?)$/i;
// The places whose name says that they hold a ticket, such as `id`, `order.id`, "Ticket 7" and /orders/7.
const NOUN = '(ticket|order|booking|reservation|purchase)';
const TICKET = new RegExp(`^(data )?id$|${NOUN}(s?[ _-]?(id|uuid|no|number|code|ref|reference)s?)?$|^url .*${NOUN}s$`);
// The places that describe one answer. Those with other names are found by comparing the answers to one purchase.
const NOISE = /request|trace|span|correlation|time/;

/** @param {Response} res @param {Known} known */
function isSale(res, known) {
  if (isLost(res) || hasText(res, __ENV.REFUSED_TEXT)) return false;
  if (shop.isSale) return res.status < 500 && shop.isSale(res);
  if (res.status < 200 || res.status >= 300) return false;
  if (__ENV.SOLD_TEXT) return hasText(res, __ENV.SOLD_TEXT);
  if (__ENV.REFUSED_TEXT) return true;
  const json = parseJson(res.body);
  if (REFUSED_STATUS.test(json?.status)) return false;
  if (res.status === 201) return true;
  // Many shops refuse with 200. Such an answer says so, or it looks unlike the first sales and names no ticket.
  if (json === false || json?.ok === false || json?.success === false) return false;
  const firstSales = known.repeats.map(({ ids }) => ids[0]);
  // The sale of the last seat may also say that none is left.
  if (saysSoldOut(res)) return !HAS_NAMED_SEATS && hasNewTicket(res, firstSales);
  if (ticketOf(res)) return true;
  if (lacksId(res, firstSales)) return false;
  return !(json?.error && json.error !== '0') && (!known.outlines.length || known.outlines.includes(outline(res)));
}

/** Whether an answer names another ticket than the first sales, in the same place. @param {Response} res @param {Ids[]} sales */
function hasNewTicket(res, sales) {
  // A refused order may have an id, too, and 0 or -1 stands for no ticket.
  const tickets = Object.entries(idsOf(res)).filter(([place, id]) => /ticket[ _]?(id)?$/.test(place) && !/^(0|-1)$/.test(id));
  return sales.length > 0 && tickets.some(([place, id]) => sales.every((ids) => ids[place] && ids[place] !== id));
}

/** Whether an answer without a ticket lacks an id that all first sales had. @param {Response} res @param {Ids[]} sales */
function lacksId(res, sales) {
  const places = Object.keys(sales[0] ?? {}).filter((place) => sales.every((ids) => ids[place]));
  if (parseJson(res.body) === undefined) return places.some((place) => TICKET.test(place));
  const nulls = [...String(res.body).matchAll(/"(\w+)"\s*:\s*null/g)].map(([, name]) => name.toLowerCase());
  const own = idsOf(res);
  return places.some((place) => !own[place] && place.split(' ').some((name) => nulls.includes(name)));
}

/** Returns a value that is equal for answers that differ only in their ids and numbers. @param {Response} res */
function wordingOf(res) {
  const words = textsOf(res).flatMap(([, text]) => text.slice(0, 2000).split(' '));
  // Only a hash goes into the summary, because an answer may repeat a secret.
  return sha256(words.filter((word) => !/\d/.test(word)).join(' '), 'hex');
}

/** Whether the purchase may or may not have a ticket. @param {Response} res */
function isLost(res) {
  return res.status === 0 || (res.status >= 500 && !saysSoldOut(res));
}

/** @param {Response} res */
function saysSoldOut(res) {
  if (__ENV.REFUSED_TEXT) return hasText(res, __ENV.REFUSED_TEXT);
  // A long text may have these words for another reason: it is a whole catalogue, or an error page with source code.
  return textsOf(res).some(([, text]) => text.length < 500 && (SOLD_OUT.test(text) || TAKEN.test(text)));
}

/** @param {Response} res @param {string | undefined} text */
function hasText(res, text) {
  return Boolean(text && `${res.body ?? ''}\n${redirectOf(res)}`.includes(text));
}

/** Returns the path and the query that an answer points to, or has led to. @param {Response} res */
function redirectOf(res) {
  const [from, to] = [res.request.url, res.headers.Location ?? res.url].map((url) => url.replace(/^\w+:\/\/[^/]*/, ''));
  return from === to ? '' : to;
}

/** Returns what all answers of one kind have in common. @param {Response} res */
function outline(res) {
  const json = parseJson(res.body);
  const names = json?.constructor === Object ? Object.keys(json).filter((name) => json[name] !== null).sort() : [];
  return `${res.status} ${redirectOf(res).split(/[/?]/)[1]} ${names}`;
}

/** Returns each text of an answer with its place, which in JSON is the whole path. @param {Response} res */
function textsOf(res) {
  /** @param {string} place @param {unknown} value @returns {string[][]} */
  const walk = (place, value) => {
    if (typeof value === 'string') return [[place, value]];
    return Object.entries(value ?? {}).flatMap(([name, member]) => walk(Array.isArray(value) ? place : `${place} ${name}`, member));
  };
  const body = String(res.body ?? '').slice(0, 100_000);
  const content = parseJson(body) ?? body.replace(/<(script|style)[^]*?<\/\1>|<[^<>]*>/gi, ' ').replace(/\s+/g, ' ');
  return [['url', redirectOf(res)], ...walk('', content)];
}

/** @param {Response} res @returns {Ids} */
function idsOf(res) {
  /** @type {Map<string, string>} */
  const ids = new Map();
  for (const [path, text] of textsOf(res)) {
    // Dates, times and fractions are no ids.
    const words = text.slice(0, 5000).replace(/\d{4}-\d\d-\d\d\S*|\d+[:.]\d\S*/g, '').match(/[\w-]+/g) ?? [];
    // A word with a digit, or a code such as XKQRT.
    const isId = (/** @type {string} */ word) => /\d|^[a-f]{6,}$/.test(word) || (words.length === 1 && /^\w{2,}[A-Z]/.test(word));
    words.forEach((word, at) => {
      if (!isId(word)) return;
      const before = words.slice(Math.max(0, at - 2), at).filter((other) => !isId(other));
      const place = [path, ...before].join(' ').trim().toLowerCase();
      if (TICKET.test(place) || !NOISE.test(place)) ids.set(place, `${ids.get(place) ?? ''} ${word}`.trim());
    });
  }
  return Object.fromEntries(ids);
}

/** Returns the ids whose place says that they are a ticket, or an empty text. @param {Response} res */
function ticketOf(res) {
  return Object.entries(idsOf(res)).filter(([place]) => TICKET.test(place)).join();
}

/** Describes an answer in one line, without the secrets of its request. @param {Response} res */
function show(res) {
  if (!res.status) return `no answer (${oneLine(res.error)})`;
  let text = String(res.body ?? '');
  const isPage = /^\s*<(!doctype|html|head|body|title|h1)/i.test(text);
  if (isPage) text = `"${(text.match(/<title[^>]*>([^<]*)/i)?.[1] ?? textsOf(res)[1][1]).trim()}"`;
  const harmless = /^(content-|accept|user-agent|idempotency|connection)/i;
  const own = Object.entries(res.request.headers ?? {}).filter(([name]) => !harmless.test(name));
  const secrets = own.flatMap(([, value]) => String(value).split(';')).map((part) => part.replace(/^\s*[\w.-]+[ =](?=[^=])/, ''));
  for (const secret of secrets.filter((part) => part.length > 2)) text = text.split(secret).join('***');
  return oneLine(`${res.status} ${isPage || redirectOf(res) ? res.url : ''} ${text}`);
}

/** Removes control characters, and the password and the query of a URL. @param {string} text */
function oneLine(text, most = 140) {
  const line = text.slice(0, 2000).replace(/\/\/[^/\s]*@/g, '//').replace(/\?[^\s"]+/g, '');
  const letters = [...line.replace(/[^!-~\u00a1-\u2027\u2070-\uffff]+/g, ' ').trim()];
  return letters.slice(0, most).join('') + (letters.length > most ? '…' : '');
}

/** Numbers become strings, so that a long id keeps all digits. @param {unknown} text @returns {any} undefined if it is not JSON */
function parseJson(text) {
  if (/^\s*</.test(String(text))) return undefined;
  try {
    return JSON.parse(String(text).replace(/"(?:\\.|[^"\\])*"|(-?\d[\d.eE+-]*)/g, (all, number) => (number ? `"${all}"` : all)));
  } catch {
    return undefined;
  }
}

// ---- One ticket, or two? ----

/** @param {Known} known @param {Response[]} replays */
function judgeRepeats(known, replays) {
  // Without a free seat, only a shop with keys answers with a sale. A refusal proves nothing: it may look at the stock first.
  const hasKeys = replays.some((res) => isSale(res, known));
  if (hasKeys) unprovenRetries.add(false);
  const places = placesOfTickets(known.repeats, replays.map(idsOf));
  for (const repeat of known.repeats) {
    const tickets = ticketsOf(repeat, places, hasKeys);
    note('repeat', tickets);
    unclearRepeats.add(tickets === 'probably two' || tickets === 'no hint');
    if (tickets !== 'two') continue;
    soldTwice.add(1);
    sold.add(1, HAS_NAMED_SEATS ? { seat: String(repeat.number) } : {});
  }
}

/**
 * Returns the places in the answers whose values behave like the id of a ticket.
 * @param {Repeat[]} repeats @param {Ids[]} replays
 */
function placesOfTickets(repeats, replays) {
  return [...new Set(repeats.flatMap(({ ids }) => Object.keys(ids[0])))].filter((place) => {
    const valuesIn = (/** @type {Ids[]} */ answers) => [...new Set(answers.map((ids) => ids[place]).filter(Boolean))];
    const values = repeats.flatMap(({ ids }) => valuesIn(ids));
    const isSharedByBuyers = new Set(values).size < values.length;
    const isNewInEachAnswer = valuesIn(replays).filter((value) => !values.includes(value)).length > 1;
    const isFromRequest = repeats.every(({ ids, key, number }) =>
      valuesIn(ids).every((value) => value.includes(key) || (value.replace(/\D/g, '') === String(number) && !TICKET.test(place))));
    return !isSharedByBuyers && !isNewInEachAnswer && !isFromRequest;
  });
}

/**
 * Says how many tickets the answers show. If they leave it open, `tally` decides.
 * @param {Repeat} repeat @param {string[]} places @param {boolean} hasKeys
 */
function ticketsOf({ ids: [first, second], isAtOnce, isMarked, hasLostCopy }, places, hasKeys) {
  const one = hasLostCopy ? 'probably one' : 'one';
  if (!second) return one;
  const isTicket = (/** @type {string} */ place) => TICKET.test(place);
  const inBoth = places.filter((place) => first[place] && second[place]);
  const different = inBoth.filter((place) => first[place] !== second[place]);
  // With only one such buyer, an equal value may also be the price.
  const equal = inBoth.filter((place) => first[place] === second[place] && (TWICE > 1 || isTicket(place)));
  if (different.some(isTicket) && !equal.some(isTicket)) return 'two';
  if ((hasKeys && !isAtOnce) || (equal.some(isTicket) && !different.length)) return one;
  if (equal.length || isMarked) return 'probably one';
  if (different.length) return 'probably two';
  return hasKeys ? 'probably one' : 'no hint';
}

// ---- The verdict ----

/**
 * @typedef {{checks: {name: string, passes: number}[], groups: Group[]}} Group
 * @typedef {{scenario: string | null, sent: number, within_ms: number, open_at_once: number, incomplete_groups: number}} Meeting
 * @typedef {{values: Record<string, number>, thresholds?: Record<string, {ok: boolean}>}} Metric
 * @typedef {{root_group: Group, metrics: Record<string, Metric>, meeting_points?: Meeting[]}} Summary
 * @typedef {ReturnType<typeof tally>} Tally
 */

/**
 * Passes a text to the summary as the name of a check, because buyers share no memory.
 * @param {string} kind @param {string} text
 */
function note(kind, text) {
  // The name of a check must not contain two colons in a row.
  check(null, { [`${kind}=${text.replace(/:(?=:)/g, ':\t')}`]: () => true });
}

/**
 * Returns the texts of a kind, those of `setup` and `teardown` first.
 * @param {Group} group @param {string} kind @returns {string[]}
 */
function notesIn(group, kind) {
  const own = group.checks.filter(({ name }) => name.startsWith(`${kind}=`));
  const texts = own.flatMap(({ name, passes }) => Array(passes).fill(name.slice(kind.length + 1).replace(/\t/g, '')));
  return [...group.groups.flatMap((inner) => notesIn(inner, kind)), ...texts];
}

/** Prevents a pass. @param {string} reason */
function doubt(reason) {
  unknown.add(1);
  note('doubt', reason);
}

/** @template T @param {() => T} steps */
function attempt(steps) {
  try {
    return steps();
  } catch (error) {
    unknown.add(1);
    note('error', oneLine(String(error).replace(/^Error: /, ''), 300));
    return undefined;
  }
}

/**
 * Counts the tickets. In a shop that is sold out, a seat without a buyer is evidence of a second ticket.
 * @param {Summary} data
 */
function tally(data) {
  const count = (/** @type {string} */ name) => data.metrics[name]?.values.count ?? 0;
  const notes = (/** @type {string} */ kind) => notesIn(data.root_group, kind);
  const repeats = (/** @type {string} */ kind) => notes('repeat').filter((other) => other === kind).length;
  const [probablyOne, probablyTwo, noHint] = ['probably one', 'probably two', 'no hint'].map(repeats);
  const hasEnded = count('iterations') === BUYERS && notes('end').length > 0;
  const isComplete = hasEnded && !count('unknown') && data.metrics.unproven_retries?.values.rate !== 1;
  // If a shop never seems to refuse but changes its words, some of its answers may be refusals with an id.
  const mayHideRefusals = notes('sells for ever').length > 0 && new Set(notes('wording')).size > 1;
  const areSalesSure = !notes('never refuses').length && !notes('accepted').length && !mayHideRefusals;

  // Different answers count as two tickets, unless the number of buyers with a ticket is just right.
  const missing = SEATS - count('sold');
  const byAnswers = missing !== 0 && isComplete && areSalesSure ? probablyTwo : 0;
  // The shop may also have had fewer seats. So the other repeats count only if they explain all seats that are still missing.
  const rest = missing - byAnswers;
  const bySeats = isComplete && !HAS_NAMED_SEATS && rest > 0 && (rest === probablyOne + noHint || rest <= noHint) ? rest : 0;
  const shown = count('sold') + byAnswers + bySeats;
  const tickets = Math.max(shown, count('counted'));
  const secondTickets = count('sold_twice') + byAnswers + bySeats;
  const sharedSeat = areSalesSure ? NAMED_SEATS.find((seat) => count(`sold{seat:${seat}}`) > 1) : undefined;
  return {
    count, notes, hasEnded, isComplete, secondTickets, sharedSeat,
    tickets: areSalesSure || !shop.countTickets ? tickets : count('counted'),
    isOversold: Boolean(sharedSeat) || count('counted') > SEATS || (areSalesSure && shown > SEATS),
    hasOpenRepeats: probablyOne + probablyTwo + noHint > byAnswers + bySeats,
    hasUnclearRepeats: probablyTwo + noHint > byAnswers + bySeats,
    // k6 has no meeting points.
    meetings: data.meeting_points?.filter((point) => point.scenario).sort((a, b) => b.open_at_once - a.open_at_once),
  };
}

const ADD_COUNT = 'Let the shop count: add countTickets() to the script, which `loadtest race --init` writes.';
const IF_REFUSAL = `If that answer means "sold out", name a part of it with ${setting('REFUSED_TEXT', 'TEXT')}.`;

/** Says why an oversell cannot be ruled out, and what to try. Returns nothing if it can. @param {Tally} tally */
function whyUnknown({ count, notes, hasEnded, isComplete, tickets, hasUnclearRepeats, meetings }) {
  const mayMissSales = notes('refusal').some((answer) => answer.startsWith('2'));
  const ifSale = mayMissSales ? [`If a sale was taken for a refusal, name a part of it with ${setting('SOLD_TEXT', 'TEXT')}.`] : [];
  if (!hasEnded) return ['The test did not run to its end.'];
  if (notes('error').length) return [`A step of the script has failed: ${notes('error')[0]}`];
  if (!isComplete && notes('lost').length) return aboutLostAnswers(notes('lost'));
  if (!tickets && !count('sold')) {
    const advice = `Reset the stock, and check the URL, ${setting('BODY')} and ${setting('HEADERS')}.`;
    return [`Nothing was sold. ${advice}`, 'For a login or a cart, see `loadtest race --init`.', ...ifSale];
  }
  if (!isComplete) return notes('doubt').slice(0, 1);
  if (count('sold') > SEATS) {
    if (notes('accepted').length) return ['The shop answers 202, so it may decide later who gets a ticket.', ADD_COUNT];
    const ifNot = `If it is a sale, your shop has more than ${amount(SEATS, 'seat')}, or it does not stop selling.`;
    if (/^[^{]+$/.test(HEADERS['idempotency-key'] ?? '')) return ['All buyers sent one key. Write {key} in the header Idempotency-Key.'];
    const [last] = [...notes('never refuses'), ...notes('sells for ever')];
    return [`The shop never seemed to sell out. The last buyer got: ${last}`, IF_REFUSAL, ifNot];
  }
  if (shop.countTickets && count('counted') < tickets) {
    return [`The answers show ${amount(tickets, 'ticket')}, but countTickets() has risen by ${count('counted')}.`];
  }
  if (tickets !== SEATS) {
    const advice = `Reset the stock, and check ${setting('SEATS')}. If each user may buy only once, write {buyer} into the request.`;
    return [`The answers show only ${amount(tickets, 'ticket')} for ${amount(SEATS, 'seat')}.`, advice, ...ifSale];
  }
  if (hasUnclearRepeats) {
    return ['The answers do not show whether a repeated purchase took a seat.', `Reset the stock, and add ${setting('TWICE', '0')}.`];
  }
  if (meetings && !(meetings[0]?.open_at_once > 1)) {
    return ['No two purchases overlapped. If an earlier step takes the seat, give it the tag `together`.'];
  }
  return undefined;
}

/** @param {string[]} answers */
function aboutLostAnswers(answers) {
  const [first] = answers;
  if (/^no answer.*(refused|no such host|certificate)/.test(first)) {
    return ['The shop could not be reached. Check the URL, and that each instance runs.'];
  }
  const lines = [`${amount(answers.length, 'purchase')} got no clear answer, and may have a ticket.`];
  if (first.startsWith('5')) lines.push(IF_REFUSAL);
  if (first.includes('reset by peer')) lines.push(`A small server may not accept so many connections: try fewer ${setting('BUYERS')}.`);
  return [...lines, ADD_COUNT];
}

/** @param {Tally} tally @param {string[] | undefined} reasons */
function aboutSeats({ count, notes, tickets, isOversold, isComplete, hasOpenRepeats, sharedSeat }, reasons) {
  const isExact = !isOversold || (isComplete && !hasOpenRepeats);
  const result = `your shop sold ${isExact ? '' : 'at least '}${amount(tickets, 'ticket')} for ${amount(SEATS, 'seat')}.`;
  if (!isOversold) return reasons ? 'Unknown: could not tell whether your shop oversells.' : `No oversell: ${result}`;
  if (sharedSeat) return `Oversold: ${result} Seat ${sharedSeat} was sold ${count(`sold{seat:${sharedSeat}}`)} times.`;
  return `Oversold: ${result}${notes('sells for ever').length ? ` It never sold out, so check that ${setting('SEATS')} is right.` : ''}`;
}

/** @param {Tally} tally @param {boolean} isCountRight */
function aboutRepeats({ notes, secondTickets, isComplete, tickets }, isCountRight) {
  if (TWICE === 0) return `A repeated purchase was not tested${SEATS === 1 ? ': that needs 2 seats or more' : ''}.`;
  if (secondTickets) return `A repeated purchase gets a second ticket. To leave out this question, add ${setting('TWICE', '0')}.`;
  const isShown = isComplete && tickets > 0 && notes('repeat').every((kind) => kind === 'one');
  return isShown || isCountRight ? 'A repeated purchase counts once.' : 'Unknown: could not tell whether a repeated purchase counts twice.';
}

/** Describes what was sent, with one answer of each kind. @param {Tally} tally */
function evidence({ notes, meetings, secondTickets }) {
  const rush = meetings?.[0];
  const rows = [
    ['sent twice', secondTickets > 0 && `${amount(TWICE, 'purchase')}, of which ${secondTickets} got a second ticket`],
    ['the rush', rush?.sent ? `${amount(rush.sent, 'buyer')} within ${rush.within_ms.toFixed(1)} ms` : amount(BUYERS, 'buyer')],
    ['warning', meetings?.some((point) => point.incomplete_groups) && 'some buyers were too slow to join the rush'],
    ['a sale', notes('sale')[0]],
    ['a refusal', notes('refusal')[0]],
    ['unclear', notes('lost')[0]],
  ];
  return rows.filter(([, text]) => text).map(([title, text]) => `  ${String(title).padEnd(12)}${text}`);
}

/** @param {Summary} data */
export function handleSummary(data) {
  const result = tally(data);
  const reasons = result.isOversold ? undefined : whyUnknown(result);
  const sentences = [aboutSeats(result, reasons), aboutRepeats(result, !result.isOversold && !reasons)];
  const paragraphs = [evidence(result), ...(reasons ? [reasons] : []), sentences];
  const stdout = paragraphs.map((lines) => `${lines.join('\n')}\n`).join('\n');
  if (!__ENV.VERDICT_FILE) return { stdout };
  const unlessFailed = reasons ? 'unknown' : 'pass';
  return { stdout, [__ENV.VERDICT_FILE]: result.isOversold || result.secondTickets ? 'fail' : unlessFailed };
}

/** @param {number} number @param {string} noun */
function amount(number, noun) {
  return `${number} ${noun}${number === 1 ? '' : 's'}`;
}

/** Returns the numbers from 1 to `last`. @param {number} last */
function range(last) {
  return Array.from({ length: last }, (_, at) => at + 1);
}
