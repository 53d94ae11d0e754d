// Weighs the evidence of a run, from which cases.js words the verdict. A pass needs buyers who competed for
// the last seat, totals that rule out an oversell and, if the charges are counted, one for each purchase.
import { isCart, seatsForRush, seatsOf, seatsOfBuyers } from './carts.js';
import { judgeCharges } from './charges.js';
import { notesIn } from './notes.js';
import { mayHitUserLimit, missedRush, refusedBeforeSale, throttledIn } from './observations.js';
import { aboutMove } from './redirects.js';
import { isDeclined, isLost, isSuccess } from './response.js';
import { doubtAboutSeats } from './seats.js';
import { IS_QUEUED, ROUND, SEATS, TWICE, VUS, setting } from './settings.js';
import { lastOf, soldOutTest } from './shapes.js';
import { amount, oneLine } from './text.js';
import { buyersOf, lateRetryIn, ofKind, readTickets } from './tickets.js';
import { CHECK_STOCK, TELL_APART, aboutUnknown, byResponses, byCount, undecidedIn } from './totals.js';

/**
 * @import { Group } from './notes.js'
 * @import { Reading } from './shapes.js'
 * @typedef {{
 *   scenario: string | null,
 *   sent: number,
 *   within_ms: number,
 *   open_at_once: number,
 *   incomplete_groups: number,
 * }} Meeting
 * @typedef {{values: Record<string, number>, thresholds?: Record<string, {ok: boolean}>}} Metric
 * @typedef {{root_group: Group, metrics: Record<string, Metric>, meeting_points?: Meeting[]}} Summary
 * @typedef {ReturnType<typeof import('./plan.js').shopOf>} Shop
 * @typedef {ReturnType<typeof judge>} Verdict
 */

const USER_LIMIT =
  'All buyers sent the same request, so a per-user limit can hide the race. ' +
  'Use {buyer} to make them different users, or use more seats than one user may buy.';

/** @param {Summary} data @param {Shop} shop */
export function judge(data, shop) {
  const notes = notesIn(data.root_group);
  const responses = notes.flatMap(({ response }) => response ?? []);
  const { readings, isSoldOut } = readTickets(responses.filter(({ step }) => step !== 'return'));
  // A success proves no ticket if the shop decides later, or if it has given the last buyer the same
  // response.
  const neverRefuses = lastOf(readings)?.kind === 'sale';
  for (const response of ofKind(readings, 'sale', 'second ticket', 'unclear repeat', 'unknown').filter(
    isSuccess,
  )) {
    if (IS_QUEUED || (response.status === 202 && !response.isNamed)) response.kind = 'order';
    else if (neverRefuses && !response.isNamed) response.kind = 'unknown';
  }
  const beforeRush = readings.filter(({ step }) => step === 'first' || step === 'repeat');
  const early = beforeRush.filter(({ kind }) => kind !== 'refusal');
  const count = notes.find((note) => note.count)?.count;
  if (count) count.isLate = notes.some((note) => note.isLate);
  const tickets = count ? byCount(count, readings, early, shop) : byResponses(readings, isSoldOut, shop);
  const taken = readings.filter(({ kind }) => kind !== 'refusal' && kind !== 'retried');
  const served = [...early, ...taken.filter(({ step }) => step === 'lossy' || step === 'crowd')];
  const freeSeats = shop.hasNamedSeats
    ? 1
    : SEATS - (count?.beforeRush ?? seatsOfBuyers(served) + tickets.secondTickets);
  const quantity = readings.find(({ step }) => step === 'rush')?.buyer.quantity ?? 1;
  const { competitors, stopped } = competitorsIn(readings, freeSeats, served.some(isCart));
  // k6 has no meeting points.
  const meetings = data.meeting_points
    ?.filter((point) => point.scenario)
    .sort((a, b) => b.open_at_once - a.open_at_once);
  const haveMet = meetings?.some((point) => point.open_at_once > 1 && point.sent >= competitors) ?? true;
  const hasSucceeded = taken.some(isSuccess);
  const wasRepeated = early.some(
    ({ buyer }) => beforeRush.filter((other) => other.buyer.number === buyer.number).length > 1,
  );

  let doubt = notes.find((note) => note.doubt)?.doubt;
  if (data.metrics.iterations?.values.count !== VUS || !notes.at(-1)?.hasEnded) {
    doubt = 'The test did not finish.';
  }
  const last = readings.at(-1);
  // Some shops refuse with a 500.
  if (last && isLost(last) && last.status !== 500 && readings.some((response) => !isLost(response))) {
    doubt = `The shop stopped responding. The last purchase got: ${oneLine(last.text)}`;
    tickets.conflict = '';
  }
  const isExact = !doubt && tickets.least === tickets.most;
  const charges = notes.find((note) => note.charges)?.charges;
  const losses = notes.flatMap(({ loss }) => loss ?? []);
  const undecided = undecidedIn(readings);
  const purchases = { least: tickets.purchases.least, most: tickets.purchases.most + undecided };
  // After a timeout or a failed step, a purchase can still be on its way to a ticket or a refund.
  const money = charges && ROUND > 0 && !doubt ? judgeCharges(charges, purchases, losses) : undefined;
  // The check of a reset has no burst. In the other rounds, a redirect also explains the doubts below.
  const move = readings.find((response) => response.move)?.move;
  if (move && ROUND > 0) doubt ??= aboutMove('the purchases', move);
  if (undecided && tickets.doubt && tickets.least < SEATS) doubt ??= aboutUndecided(undecided);
  doubt ??= hasSucceeded ? tickets.doubt : whyNoSuccess(readings);
  const limited = buyersOf(readings.filter(missedRush));
  if (ROUND > 0) {
    if (limited) doubt ??= aboutRateLimit(limited);
    if (mayHitUserLimit(shop)) doubt ??= USER_LIMIT;
    if (TWICE > 0 && !wasRepeated) {
      doubt ??= 'The shop rejected the first buyers, so no purchase could be repeated.';
    }
    const planned = Math.max(1, seatsForRush(freeSeats, quantity));
    if (freeSeats < 1 || (competitors && freeSeats !== planned)) {
      doubt ??= `The final burst found ${freeSeats} free seats instead of ${planned}. ${count || tickets.secondTickets ? '' : TELL_APART}`;
    }
    if (quantity > 1 && ofKind(readings, 'sale').filter(({ step }) => step === 'rest').length >= quantity) {
      doubt ??= 'The shop rejected carts although their seats were free, so none met the last seat.';
    }
    if (!competitors && stopped) doubt ??= whyNoCompetition(stopped);
    if (!competitors || !haveMet) {
      doubt ??=
        'The purchases did not overlap. If an earlier step reserves the seat, give it the tag `together`.';
    }
    if (__ENV.ROUND && taken[0]?.step === 'rest' && !readings.some(isDeclined)) {
      doubt ??=
        'The first sale came after the final burst. Does the reset return too early? If not, use more seats.';
    }
  }

  const isOversold = tickets.least > SEATS || Boolean(tickets.sharedSeat);
  const cartRepeats = readings.filter(({ step }) => step === 'cart repeat');
  const areRepeatsClear = count
    ? isExact
    : ofKind([...early, ...cartRepeats], 'unknown', 'order', 'unclear repeat', 'retried').length === 0;
  const countsOnce = !doubt || (isOversold && wasRepeated && areRepeatsClear);
  const seatDoubt = hasSucceeded && doubtAboutSeatsIn(readings);
  if (seatDoubt) doubt = doubt ? `${doubt}\n${seatDoubt}` : seatDoubt;
  return {
    ...tickets,
    readings,
    count,
    money,
    // The charges are right only if the purchases are known, and if some buyers lost a race.
    moneyDoubt: money?.doubt ?? doubt,
    losses,
    lossDoubt: notes.find((note) => note.lossDoubt)?.lossDoubt,
    lateRetry: lateRetryIn(readings),
    meetings,
    freeSeats,
    quantity,
    hasSucceeded,
    isOversold,
    isExact,
    countsOnce,
    competitors: haveMet ? competitors : 0,
    doubt: isOversold ? undefined : doubt,
    throttled: isOversold || doubt === aboutRateLimit(limited) ? [] : throttledIn(readings),
    // In an oversold shop, a lost update explains why a seat came back.
    refusedTooEarly: isOversold || tickets.doubt ? 0 : refusedBeforeSale(readings, shop.hasNamedSeats),
    remembersBuyers: notes.some((note) => note.remembersBuyers),
  };
}

/** @param {Reading[]} readings */
function doubtAboutSeatsIn(readings) {
  const sales = ofKind(readings, 'sale', 'second ticket');
  const possible = [...sales, ...ofKind(readings, 'order', 'unknown').filter(isSuccess)];
  // If these are more than the seats, some will get no ticket, and their response may only repeat a wish.
  const holders = seatsOfBuyers(possible) > SEATS ? sales : possible;
  return doubtAboutSeats(sales, holders);
}

/**
 * Counts the buyers who came together, wanted more than the free seats, and got a ticket or "sold out".
 * @param {Reading[]} readings @param {number} free
 * @param {boolean} sellsCarts if not, a cart may have been rejected for its size
 */
function competitorsIn(readings, free, sellsCarts) {
  const isSoldOut = soldOutTest(readings);
  /** @param {Reading} response */
  function hasCompeted(response) {
    const isTaken = !response.reason && (response.kind === 'sale' || response.kind === 'order');
    return isTaken || (isSoldOut(response) && (sellsCarts || !isCart(response)));
  }
  const rush = readings.filter(({ step }) => step === 'rush');
  const competitors = [];
  for (const turn of [0, 1]) {
    const group = rush.filter((response) => (response.retry ?? 0) === turn && hasCompeted(response));
    if (seatsOf(group) > free && free >= group[0]?.buyer.quantity) competitors.push(...group);
    free -= seatsOf(ofKind(group, 'sale', 'order'));
  }
  return { competitors: buyersOf(competitors), stopped: rush.find((response) => !hasCompeted(response)) };
}

/** @param {Reading[]} readings */
function whyNoSuccess(readings) {
  const first = readings.find(isLost) ?? readings[0];
  const limit = first?.text.match(/^no response \(the body has more than (\d+ MiB)/)?.[1];
  if (limit) return `A response exceeded the limit of ${limit}. Check the URL.`;
  if (readings.every(({ status }) => !status)) {
    return 'The shop did not respond. Check the URL, and that every instance is running.';
  }
  const login =
    first.reason === 'login'
      ? `The shop requires a login. If that page confirms a sale, add ${setting('SOLD_TEXT', 'TEXT')}.\n`
      : '';
  const endpoint = [404, 405].includes(first.status)
    ? "Use the purchase request's URL from your browser's network tab, not the page's.\n"
    : '';
  return (
    `No purchase succeeded. Buyer ${first.buyer.number} received:\n${oneLine(first.text, 500)}\n${login}${endpoint}` +
    (isLost(first)
      ? aboutUnknown(readings)
      : `${CHECK_STOCK} the URL, ${setting('BODY')} and ${setting('HEADERS')}. ` +
        'For a login or a cart, see `loadtest race --init`.')
  );
}

/** @param {Reading} stopped a response of the rush that is neither a sale nor "sold out" */
function whyNoCompetition(stopped) {
  return (
    `Too few buyers got a ticket or "sold out". Others got:\n${oneLine(stopped.text, 300)}\n` +
    (stopped.reason ? `That looks like a ${stopped.reason}. ` : '') +
    `If this response means "sold out", identify it with ${setting('REFUSED_TEXT', 'TEXT')}.`
  );
}

/** @param {number} buyers */
function aboutRateLimit(buyers) {
  return (
    `${amount(buyers, 'buyer')} in the final burst got 429. A rate limit can hide the race, because it spaces ` +
    'out buyers who share an IP address. Turn it off for this test.'
  );
}

/** @param {number} purchases */
function aboutUndecided(purchases) {
  return (
    `After a lost payment reply, ${amount(purchases, 'purchase')} got no ticket, and no other buyer got ` +
    'the seat. If the shop reconciles such payments later, count the tickets, and raise ' +
    `${setting('COUNT_WAIT')}.`
  );
}
