// Decides the verdict. The shop's count is the number of tickets. Without a count, the answers give a lowest and a highest
// possible number: "Oversold" must be true of the lowest, and "No oversell" of the highest.
import { isLost } from './answer.js';
import { notesIn } from './notes.js';
import { BUYERS, SEATS, TWICE, setting } from './settings.js';
import { lastOf } from './shapes.js';
import { amount, oneLine } from './text.js';
import { ofKind, readTickets } from './tickets.js';

/**
 * @typedef {import('./shapes.js').Reading} Reading
 * @typedef {{scenario: string | null, sent: number, within_ms: number, open_at_once: number, incomplete_groups: number}} Meeting
 * @typedef {{values: Record<string, number>, thresholds?: Record<string, {ok: boolean}>}} Metric
 * @typedef {{root_group: import('./notes.js').Group, metrics: Record<string, Metric>, meeting_points?: Meeting[]}} Summary
 * @typedef {{hasCount: boolean, hasNamedSeats: boolean}} Shop
 * @typedef {{least: number, most: number, hasSecondTicket: boolean, sharedSeat?: number[], doubt?: string}} Tickets
 * @typedef {ReturnType<typeof judge>} Verdict
 */

const CHECK_SEATS = `Reset the stock, and check ${setting('SEATS')}. If each user may buy only once, write {buyer} into the request.`;

/** @param {Summary} data @param {Shop} shop */
export function judge(data, shop) {
  const notes = notesIn(data.root_group);
  const { readings, isSoldOut } = readTickets(notes.flatMap(({ answer }) => answer ?? []));
  // A success proves no ticket if the shop decides later (202), or if it has given the last buyer the same answer.
  const neverRefuses = lastOf(readings)?.kind === 'sale';
  for (const answer of ofKind(readings, 'sale', 'second ticket', 'unclear repeat')) {
    if (!answer.isNamed && (answer.status === 202 || neverRefuses)) answer.kind = 'unknown';
  }
  const count = notes.find((note) => note.count)?.count;
  const tickets = shop.hasCount ? byCount(count) : byAnswers(readings, isSoldOut, shop.hasNamedSeats);
  // k6 has no meeting points.
  const meetings = data.meeting_points?.filter((point) => point.scenario).sort((a, b) => b.open_at_once - a.open_at_once);

  let doubt = notes.find((note) => note.doubt)?.doubt;
  if (data.metrics.iterations?.values.count !== BUYERS || !notes.at(-1)?.hasEnded) doubt = 'The test did not run to its end.';
  const isExact = !doubt && tickets.least === tickets.most;
  if (readings.every(({ status }) => !status)) doubt ??= 'The shop did not answer. Check the URL, and that each instance runs.';
  doubt ??= tickets.doubt;
  if (meetings && !(meetings[0]?.open_at_once > 1)) {
    doubt ??= 'No two purchases overlapped. If an earlier step takes the seat, give it the tag `together`.';
  }
  const early = readings.filter(({ step }) => step === 'first' || step === 'repeat');
  const copiesOf = (/** @type {Reading} */ { buyer }) => early.filter((other) => other.buyer.number === buyer.number).length;
  const wasRepeated = early.some((answer) => answer.kind !== 'refusal' && copiesOf(answer) > 1);
  if (TWICE > 0 && !wasRepeated) doubt ??= 'The shop refused the first buyers, so no purchase could be repeated.';

  const isOversold = tickets.least > SEATS || Boolean(tickets.sharedSeat);
  const areRepeatsClear = shop.hasCount ? isExact : ofKind(early, 'unknown', 'unclear repeat', 'retried').length === 0;
  const countsOnce = !doubt || (isOversold && wasRepeated && areRepeatsClear);
  return { ...tickets, readings, count, meetings, isOversold, isExact, countsOnce, doubt: isOversold ? undefined : doubt };
}

/** @param {import('./notes.js').Count} [count] is missing if it could not be read @returns {Tickets} */
function byCount(count) {
  const tickets = count ? count.after - count.before : 0;
  let doubt;
  if (tickets < 0) doubt = 'The count went down. It must be the number of tickets, not of free seats.';
  else if (tickets < SEATS) {
    doubt = `The count rose by only ${tickets}. Check that it counts these tickets. ${CHECK_SEATS} ` +
      `For a slow queue, add ${setting('COUNT_WAIT', '10')}.`;
  }
  return { least: tickets, most: tickets, hasSecondTicket: Boolean(count?.hasSecondTicket), doubt };
}

/** @param {Reading[]} readings @param {boolean} isSoldOut @param {boolean} hasNamedSeats @returns {Tickets} */
function byAnswers(readings, isSoldOut, hasNamedSeats) {
  const sure = ofKind(readings, 'sale', 'second ticket');
  const possible = [...sure, ...ofKind(readings, 'unclear repeat', 'unknown')];
  const mayOversell = possible.length > SEATS || (hasNamedSeats && Boolean(sharedSeatOf(possible)));
  const doubt = doubtOf(readings, possible.length, mayOversell, isSoldOut);
  // The shop is sold out with fewer buyers than seats, so the repeats have taken the others.
  const repeatsWithSeat = doubt ? 0 : possible.length - new Set(possible.map(({ buyer }) => buyer.number)).size;
  return {
    least: sure.length + (doubt ? 0 : ofKind(readings, 'unclear repeat').length),
    most: possible.length,
    hasSecondTicket: repeatsWithSeat > 0 || ofKind(readings, 'second ticket').length > 0,
    sharedSeat: hasNamedSeats ? sharedSeatOf(sure) : undefined,
    doubt,
  };
}

/**
 * Says why the answers do not rule out an oversell, and what to try.
 * @param {Reading[]} readings @param {number} most @param {boolean} mayOversell @param {boolean} isSoldOut
 */
function doubtOf(readings, most, mayOversell, isSoldOut) {
  const unknown = ofKind(readings, 'unknown');
  const lost = new Set(unknown.filter(isLost).map(({ buyer }) => buyer.number)).size;
  const checkRequest = `Reset the stock, and check the URL, ${setting('BODY')} and ${setting('HEADERS')}. ` +
    'For a login or a cart, see `loadtest race --init`.';
  const tryFewer = unknown.some(({ status }) => !status) ? ` A small server may need fewer ${setting('BUYERS')}.` : '';
  if (lost) return `${amount(lost, 'purchase')} got no clear answer, and may have a ticket.${tryFewer}`;
  if (most === 0) return `Nothing was sold. ${checkRequest}`;
  if (mayOversell && unknown.some(({ status }) => status === 202)) return 'The shop answers 202, so it may decide later who gets a ticket.';
  if (!isSoldOut) {
    return `The shop never seemed to sell out. It may queue its orders, sell without a limit, or refuse all buyers. ${checkRequest}\n` +
      `The last buyer got: ${oneLine(lastOf(readings)?.text ?? '', 58)}\n` +
      `If that is a refusal, name a part of it with ${setting('REFUSED_TEXT', 'TEXT')}.`;
  }
  if (most < SEATS) return `The answers show only ${amount(most, 'ticket')} for ${amount(SEATS, 'seat')}. ${CHECK_SEATS}`;
  if (!mayOversell) return undefined;
  if (unknown.length) return 'Some answers look neither like the first sale nor like the last refusal.';
  return `No id shows whether a repeated purchase took a seat. Reset the stock, and add ${setting('TWICE', '0')}.`;
}

/** Returns a seat that several of these answers are for, and their number. @param {Reading[]} sales */
function sharedSeatOf(sales) {
  const seats = sales.map(({ buyer }) => buyer.seat).sort((a, b) => a - b);
  const shared = seats.find((seat, at) => seat === seats[at + 1]);
  return shared ? [shared, seats.filter((seat) => seat === shared).length] : undefined;
}
