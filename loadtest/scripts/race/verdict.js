// Decides the verdict. A pass needs buyers who competed for the last seat, and a count that agrees with the
// answers. Without a count, the answers give a lowest and a highest number: "Oversold" must be true of the
// lowest, and "No oversell" of the highest.
import { isLost, isSuccess } from './answer.js';
import { notesIn } from './notes.js';
import { refusedBeforeSale, throttledIn } from './observations.js';
import { aboutMove } from './redirects.js';
import { doubtAboutSeats, provenSharedSeat } from './seats.js';
import {
  BUYERS,
  IS_QUEUED,
  REFUSED_TEXT,
  ROUND,
  SEATS,
  SOLD_TEXT,
  TEMPLATE,
  TWICE,
  setting,
} from './settings.js';
import { lastOf, soldOutTest } from './shapes.js';
import { amount, oneLine } from './text.js';
import { buyersOf, ofKind, readTickets } from './tickets.js';

/**
 * @import { Count, Group } from './notes.js'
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
 * @typedef {{hasCount: boolean, hasNamedSeats: boolean}} Shop
 * @typedef {{
 *   least: number,
 *   most: number,
 *   secondTickets: number,
 *   sharedSeat?: {seat: string | number, buyers: number},
 *   conflict?: string,
 *   doubt?: string,
 * }} Tickets
 * @typedef {ReturnType<typeof judge>} Verdict
 */

const CHECK_STOCK = __ENV.ROUND
  ? 'Check that the reset restores the seats and clears all caches. Also check'
  : 'Reset the stock, and check';
const CHECK_SEATS =
  `${CHECK_STOCK} ${setting('SEATS')}.` +
  (TEMPLATE.includes('{buyer}') ? '' : ' If each user may buy only once, use {buyer} in the request.');
const TELL_APART = `Identify sales with ${setting('SOLD_TEXT', 'TEXT')}, or rejections with ${setting('REFUSED_TEXT', 'TEXT')}.`;

/** @param {Summary} data @param {Shop} shop */
export function judge(data, shop) {
  const notes = notesIn(data.root_group);
  const answers = notes.flatMap(({ answer }) => answer ?? []);
  const { readings, isSoldOut } = readTickets(answers.filter(({ step }) => step !== 'return'));
  // A success proves no ticket if the shop decides later, or if it has given the last buyer the same answer.
  const neverRefuses = lastOf(readings)?.kind === 'sale';
  for (const answer of ofKind(readings, 'sale', 'second ticket', 'unclear repeat', 'unknown').filter(
    isSuccess,
  )) {
    if (IS_QUEUED || (answer.status === 202 && !answer.isNamed)) answer.kind = 'order';
    else if (neverRefuses && !answer.isNamed) answer.kind = 'unknown';
  }
  const beforeRush = readings.filter(({ step }) => step === 'first' || step === 'repeat');
  const early = beforeRush.filter(({ kind }) => kind !== 'refusal');
  const count = notes.find((note) => note.count)?.count;
  if (count) count.isLate = notes.some((note) => note.isLate);
  const tickets = count ? byCount(count, readings, early, shop) : byAnswers(readings, isSoldOut, shop);
  const taken = readings.filter(({ kind }) => kind !== 'refusal' && kind !== 'retried');
  const served = [...early, ...taken.filter(({ step }) => step === 'crowd')];
  const freeSeats = shop.hasNamedSeats
    ? 1
    : SEATS - (count?.beforeRush ?? buyersOf(served) + tickets.secondTickets);
  const { competitors, stopped } = competitorsIn(readings, freeSeats);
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
  if (data.metrics.iterations?.values.count !== BUYERS || !notes.at(-1)?.hasEnded) {
    doubt = 'The test did not finish.';
  }
  const last = readings.at(-1);
  // Some shops refuse with a 500.
  if (last && isLost(last) && last.status !== 500 && readings.some((answer) => !isLost(answer))) {
    doubt = `The shop stopped responding. The last purchase got: ${oneLine(last.text)}`;
    tickets.conflict = '';
  }
  const isExact = !doubt && tickets.least === tickets.most;
  // The check of a reset has no burst. In the other rounds, a redirect also explains the doubts below.
  const move = readings.find((answer) => answer.move)?.move;
  if (move && ROUND > 0) doubt ??= aboutMove('the purchases', move);
  doubt ??= hasSucceeded ? tickets.doubt : whyNoSuccess(readings);
  if (ROUND > 0) {
    if (TWICE > 0 && !wasRepeated) {
      doubt ??= 'The shop rejected the first buyers, so no purchase could be repeated.';
    }
    if (freeSeats < 1 || (freeSeats > 1 && competitors && ROUND !== 2)) {
      doubt ??= `The final burst found ${freeSeats} free seats instead of one. ${count || tickets.secondTickets ? '' : TELL_APART}`;
    }
    if (!competitors && stopped) doubt ??= whyNoCompetition(stopped);
    if (!competitors || !haveMet) {
      doubt ??=
        'The purchases did not overlap. If an earlier step reserves the seat, give it the tag `together`.';
    }
    if (__ENV.ROUND && taken[0]?.step === 'rest') {
      doubt ??=
        'The first sale came after the final burst. Does the reset return too early? If not, use more seats.';
    }
  }

  const isOversold = tickets.least > SEATS || Boolean(tickets.sharedSeat);
  const areRepeatsClear = count
    ? isExact
    : ofKind(early, 'unknown', 'order', 'unclear repeat', 'retried').length === 0;
  const countsOnce = !doubt || (isOversold && wasRepeated && areRepeatsClear);
  const seatDoubt = hasSucceeded && doubtAboutSeatsIn(readings);
  if (seatDoubt) doubt = doubt ? `${doubt}\n${seatDoubt}` : seatDoubt;
  return {
    ...tickets,
    readings,
    count,
    meetings,
    freeSeats,
    hasSucceeded,
    isOversold,
    isExact,
    countsOnce,
    competitors: haveMet ? competitors : 0,
    doubt: isOversold ? undefined : doubt,
    throttled: isOversold ? [] : throttledIn(readings),
    // In an oversold shop, a lost update explains why a seat came back.
    refusedTooEarly: isOversold || tickets.doubt ? 0 : refusedBeforeSale(readings, shop.hasNamedSeats),
    remembersBuyers: notes.some((note) => note.remembersBuyers),
  };
}

/** @param {Reading[]} readings */
function doubtAboutSeatsIn(readings) {
  const sales = ofKind(readings, 'sale', 'second ticket');
  const possible = [...sales, ...ofKind(readings, 'order', 'unknown').filter(isSuccess)];
  // If these are more than the seats, some will get no ticket, and their answer may only repeat a wish.
  const holders = buyersOf(possible) > SEATS ? sales : possible;
  return doubtAboutSeats(sales, holders);
}

/**
 * Counts the buyers who came together, were more than the free seats, and got a ticket or "sold out".
 * @param {Reading[]} readings @param {number} free
 */
function competitorsIn(readings, free) {
  const isSoldOut = soldOutTest(readings);
  /** @param {Reading} answer */
  function hasCompeted(answer) {
    const isTaken = !answer.reason && (answer.kind === 'sale' || answer.kind === 'order');
    return isTaken || isSoldOut(answer);
  }
  const rush = readings.filter(({ step }) => step === 'rush');
  const competitors = [];
  for (const turn of [0, 1]) {
    const group = rush.filter((answer) => (answer.retry ?? 0) === turn && hasCompeted(answer));
    if (free > 0 && group.length > free) competitors.push(...group);
    free -= ofKind(group, 'sale', 'order').length;
  }
  return { competitors: buyersOf(competitors), stopped: rush.find((answer) => !hasCompeted(answer)) };
}

/**
 * @param {Count} count
 * @param {Reading[]} readings
 * @param {Reading[]} early
 * @param {Shop} shop
 * @returns {Tickets}
 */
function byCount({ before, after, secondTickets, isLate }, readings, early, shop) {
  const tickets = after - before;
  const sales = ofKind(readings, 'sale');
  const sure = sales.length + secondTickets;
  const later = readings.filter((answer) => answer.kind !== 'refusal' && !early.includes(answer));
  const possible = buyersOf(early) + secondTickets + later.length;
  // The count must show that all unclear answers have a ticket, or none. An error that the last buyer also
  // gets is ignored.
  const last = lastOf(readings)?.buyer.number;
  const errors = readings
    .filter((answer) => isLost(answer) && answer.buyer.number === last)
    .map(({ shape }) => shape);
  const unclear = ofKind(readings, 'unknown').filter(({ shape }) => !errors.includes(shape));
  const agrees =
    tickets === sure || (tickets <= possible && tickets >= buyersOf([...sales, ...unclear]) + secondTickets);
  const conflict = agrees
    ? ''
    : `The ticket count and the responses disagree: ${amount(tickets, 'ticket')}, but ${amount(sales.length, 'sale')}` +
      (unclear.length ? ` and ${buyersOf(unclear)} unclear.` : '.');
  if (tickets > possible) {
    return {
      least: sales.length,
      most: tickets,
      secondTickets: 0,
      conflict,
      doubt: 'Unless the count includes a waiting list, that is an oversell.',
    };
  }
  let doubt;
  if (tickets < 0) doubt = 'The count went down. It must be the number of tickets, not of free seats.';
  else if (tickets < SEATS) {
    doubt =
      `The count rose by only ${tickets}. ${sure > tickets ? 'Check that it counts these tickets.' : CHECK_SEATS}` +
      (isLate || ofKind(readings, 'order').length
        ? ` For a slow queue, add ${setting('COUNT_WAIT', '10')}.`
        : '');
  } else if (!agrees) {
    if (isLate) {
      doubt = `Tickets appeared after the responses. If your shop queues its orders, add ${setting('QUEUED')}.`;
    } else if (unclear.length) doubt = aboutUnknown(unclear);
    else doubt = 'See docs/your-service.md#count-the-tickets.';
  }
  const sharedSeat = agrees ? (provenSharedSeat(sales) ?? sharedSeatOf(sales, shop)) : undefined;
  return { least: tickets, most: Math.max(tickets, sure), secondTickets, sharedSeat, conflict, doubt };
}

/** @param {Reading[]} readings @param {boolean} isSoldOut @param {Shop} shop @returns {Tickets} */
function byAnswers(readings, isSoldOut, shop) {
  const sure = ofKind(readings, 'sale', 'second ticket');
  const possible = [...sure, ...ofKind(readings, 'order', 'unclear repeat', 'unknown')];
  const mayOversell = possible.length > SEATS || Boolean(sharedSeatOf(possible, shop));
  const doubt = doubtOf(readings, possible.length, mayOversell, isSoldOut);
  return {
    least: sure.length + (doubt ? 0 : ofKind(readings, 'unclear repeat').length),
    most: possible.length,
    // If the shop is sold out with fewer buyers than seats, the repeats have taken the others.
    secondTickets: doubt ? ofKind(readings, 'second ticket').length : possible.length - buyersOf(possible),
    sharedSeat: provenSharedSeat(sure) ?? sharedSeatOf(sure, shop),
    doubt,
  };
}

/**
 * Says why the answers do not rule out an oversell, and what to try.
 * @param {Reading[]} readings @param {number} most @param {boolean} mayOversell @param {boolean} isSoldOut
 */
function doubtOf(readings, most, mayOversell, isSoldOut) {
  const unknown = ofKind(readings, 'unknown');
  if (unknown.some(isLost)) return aboutUnknown(unknown);
  if (mayOversell && ofKind(readings, 'order').length) return 'The shop may decide later who gets a ticket.';
  if (!isSoldOut) return `The shop never seemed to sell out. ${TELL_APART}`;
  // The last sale may have the text of a refusal, too.
  const advice = REFUSED_TEXT && !SOLD_TEXT ? TELL_APART : CHECK_SEATS;
  if (most < SEATS) {
    return `The responses show only ${amount(most, 'ticket')} for ${amount(SEATS, 'seat')}. ${advice}`;
  }
  if (!mayOversell) return undefined;
  if (unknown.length) return aboutUnknown(unknown);
  return `No id shows whether a repeated purchase took a seat. Reset the stock, and add ${setting('TWICE', '0')}.`;
}

/** @param {Reading[]} readings */
function whyNoSuccess(readings) {
  const first = readings.find(isLost) ?? readings[0];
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

/** @param {Reading} stopped an answer of the rush that is neither a sale nor "sold out" */
function whyNoCompetition(stopped) {
  return (
    `Too few buyers got a ticket or "sold out". Others got:\n${oneLine(stopped.text, 300)}\n` +
    (stopped.reason ? `That looks like a ${stopped.reason}. ` : '') +
    `If this response means "sold out", identify it with ${setting('REFUSED_TEXT', 'TEXT')}.`
  );
}

/** @param {Reading[]} readings */
function aboutUnknown(readings) {
  const lost = buyersOf(readings.filter(isLost));
  return lost
    ? `${amount(lost, 'purchase')} had an unknown outcome, and may have created a ticket.`
    : `Some responses could not be classified. ${TELL_APART}`;
}

/**
 * Returns a seat that the buyers of several answers have chosen.
 * @param {Reading[]} sales
 * @param {Shop} shop
 */
function sharedSeatOf(sales, { hasNamedSeats }) {
  const seats = sales.map(({ buyer }) => buyer.seat).sort((a, b) => a - b);
  const shared = seats.find((seat, at) => seat === seats[at + 1]);
  if (!hasNamedSeats || !shared) return undefined;
  return { seat: shared, buyers: seats.filter((seat) => seat === shared).length };
}
