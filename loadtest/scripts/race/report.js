// Prints the evidence and the verdict, for a terminal of 80 columns.
import { isLost } from './answer.js';
import { LONG_WAIT_S } from './count.js';
import { mayHitUserLimit, mayMatchRejections } from './observations.js';
import { aboutComparedSeats } from './seats.js';
import { REFUSED_TEXT, ROUND, SEATS, SOLD_TEXT, TWICE, VERDICT_FILE, setting } from './settings.js';
import { lastOf } from './shapes.js';
import { amount, oneLine } from './text.js';
import { buyersOf, ofKind } from './tickets.js';
import { judge } from './verdict.js';

/** @import { Reading } from './shapes.js' */
/** @import { Shop, Summary, Verdict } from './verdict.js' */

/** @type {Reading['kind'][]} */
const KINDS = [
  'sale',
  'order',
  'second ticket',
  'same ticket',
  'unclear repeat',
  'refusal',
  'retried',
  'unknown',
];
const EXAMPLE_WIDTH = 54;
const GROUPS_OF_A_KIND_MAX = 5;
const USER_LIMIT_WARNING =
  'Warning: all buyers sent the same request, so a per-user limit can hide the race. ' +
  'Use {buyer} to make them different users, or use more seats than one user may buy.';
const SOLD_TEXT_WARNING =
  `Warning: ${setting('SOLD_TEXT')} matched responses of different shapes, and no buyer got "sold out". ` +
  'If one of the examples above is not a sale, choose a text that only sales contain.';

/** @param {Summary} data @param {Shop} shop */
export function report(data, shop) {
  const verdict = judge(data, shop);
  const { result } = verdict;
  const meetsThresholds = Object.values(data.metrics).every(({ thresholds }) =>
    Object.values(thresholds ?? {}).every(({ ok }) => ok),
  );
  const countFlags = VERDICT_FILE ? "--count URL or --count-command 'COMMAND'" : setting('COUNT_URL', 'URL');
  const advice = [
    ...aboutMissingTexts(verdict),
    verdict.conflict,
    verdict.doubt,
    result === 'unknown' && verdict.money?.doubt,
    !VERDICT_FILE &&
      meetsThresholds !== (result === 'pass') &&
      'The exit status comes from thresholds, which disagree with this verdict. Use `loadtest race`.',
  ];
  const textWarning = mayMatchRejections(verdict.readings) && SOLD_TEXT_WARNING;
  const sentences = [
    aboutSeats(verdict),
    textWarning,
    result === 'pass' && mayHitUserLimit(shop) && USER_LIMIT_WARNING,
    aboutRateLimit(verdict),
    aboutRepeats(verdict),
    aboutCharges(verdict, shop),
    result === 'pass' && aboutUntested(verdict, shop),
    aboutEarlyRefusals(verdict),
    result === 'pass' && !shop.hasNamedSeats && aboutComparedSeats(ofKind(verdict.readings, 'sale')),
    !shop.hasCount &&
      verdict.hasSucceeded &&
      `This run counted responses, which can mislead if the shop queues its orders.\nTo count the tickets, add ${countFlags}.`,
    result === 'pass' &&
      SEATS < TWICE + 3 &&
      'With so few seats, a lost update can go undetected. Use more seats.',
    // `loadtest race` sums up the rounds.
    result === 'pass' && !__ENV.ROUND && 'The last seat was contested once. A short race needs several runs.',
    verdict.money?.isOvercharged && 'How to charge once: docs/sql-shop.md#buy-and-retry',
    verdict.isOversold && 'How to fix it: docs/strategies.md#you-may-need-no-lock',
  ];
  const paragraphs = [
    table(verdict),
    ...(ROUND === 0
      ? [[...advice, aboutCheck(verdict), textWarning]]
      : [aboutRun(verdict), advice, sentences]
    ).map(wrap),
  ];
  const stdout = paragraphs
    .filter((lines) => lines.length)
    .map((lines) => `${lines.join('\n')}\n`)
    .join('\n');
  const findings = [
    result,
    verdict.remembersBuyers && 'remembers-buyers',
    verdict.throttled.length > 0 && 'throttled',
    verdict.refusedTooEarly > 0 && 'refused-too-early',
  ];
  return VERDICT_FILE ? { stdout, [VERDICT_FILE]: findings.filter(Boolean).join(' ') } : { stdout };
}

/** Lists the answers in groups of one kind and one shape. @param {Verdict} verdict */
function table({ readings }) {
  const lines = [row('answers', 'counted as', 'example')];
  const echoes = readings.map((answer) => answer.echoes).join();
  for (const kind of KINDS) {
    const answers = ofKind(readings, kind);
    const shapes = [...new Set(answers.map(({ shape }) => shape))].slice(0, GROUPS_OF_A_KIND_MAX);
    for (const shape of shapes) {
      const group = answers.filter((answer) => answer.shape === shape);
      const mark = markOf(
        group,
        readings.filter((other) => other.shape !== shape && other.kind !== 'same ticket'),
        echoes,
      );
      lines.push(row(group.length, kind, example(group[0], mark)));
      // The shop may have saved a ticket before its error.
      const needsCount = isLost(group[0]) && shape !== lastOf(readings)?.shape;
      if (kind !== 'unknown' || !mark || needsCount) continue;
      if (group[0].status < 300) {
        lines.push(row('', '', `if a sale:    ${setting('SOLD_TEXT', `'${mark}'`)}`));
      }
      lines.push(row('', '', `if a refusal: ${setting('REFUSED_TEXT', `'${mark}'`)}`));
    }
    const more = answers.filter(({ shape }) => !shapes.includes(shape)).length;
    if (more) lines.push(row(more, kind, '(other shapes)'));
  }
  return readings.length ? lines : [];
}

/** @param {number | string} answers @param {string} kind @param {string} text */
function row(answers, kind, text) {
  return `${String(answers).padStart(7)}  ${kind.padEnd(16)}${text}`;
}

/**
 * Returns a JSON member or a word that only this group has. It has no character that is special within a
 * shell's single quotes. It is not a name or an id: several buyers have received it, and none has sent it.
 * @param {Reading[]} group
 * @param {Reading[]} others
 * @param {string} echoes
 */
function markOf(group, others, echoes) {
  if (!group[0].status || !others.length || buyersOf(group) < 2) return undefined;
  const pieces =
    group[0].text
      .slice('200 '.length)
      .match(/"\w+": ?(true|false|null|-?\d+)|[\w\u00c0-\u1fff\u3040-\ud7ff]{2,22}(?!\w*":)/g) ?? [];
  const own = pieces.filter(
    (piece) =>
      !echoes.includes(piece) &&
      !others.some(({ text }) => text.includes(piece)) &&
      group.every(({ text }) => text.includes(piece)),
  );
  return own.find((piece) => /^\D{4,}$/.test(piece)) ?? own[0];
}

/**
 * Shortens an answer to its beginning, or to the part that differs from the others.
 * @param {Reading} answer
 */
function example({ status, text }, mark = '') {
  const at = text.indexOf(mark);
  return oneLine(
    at + mark.length > EXAMPLE_WIDTH ? `${status} …${text.slice(Math.max(0, at - 16))}` : text,
    EXAMPLE_WIDTH,
  );
}

/** @param {Verdict} verdict */
function aboutRun({ meetings, count, readings, competitors, quantity }) {
  const rush = readings.filter(({ step }) => step === 'rush');
  const time = meetings?.[0]?.sent ? ` within ${meetings[0].within_ms.toFixed(1)} ms` : '';
  const moved = buyersOf(rush.filter(({ move }) => move));
  const contest = moved
    ? `. ${moved} of them were redirected to another URL.`
    : `${time}. ${competitors} of them competed for ${quantity > 1 ? 'free seats' : 'a free seat'}.`;
  return [
    rush.length
      ? `Final burst: ${buyersOf(rush)} ${quantity > 1 ? `carts of ${quantity}` : 'buyers'}${contest}`
      : 'No buyer reached the final burst.',
    count && `Ticket count: ${count.before} before the run, and ${count.after} after it.`,
    meetings?.some((point) => point.incomplete_groups) &&
      'Warning: some buyers were too slow to join the final burst.',
    competitors > 0 &&
      rush.every(({ kind }) => kind === 'refusal') &&
      'Warning: the shop rejected every buyer in the final burst.',
  ];
}

/** @param {Verdict} verdict */
function aboutSeats({ least, most, isOversold, isExact, sharedSeat, freeSeats, secondTickets, doubt }) {
  if (doubt && secondTickets && freeSeats <= 0) {
    return 'Overselling was not tested: a repeated purchase took the last seat.';
  }
  if (doubt) return 'Unknown: could not tell whether your shop oversells.';
  const result = `${amount(isOversold ? least : most, 'ticket')} for ${amount(SEATS, 'seat')}.`;
  if (!isOversold) return `No oversell: your shop sold ${isExact ? '' : 'at most '}${result}`;
  return `Oversold: your shop sold ${isExact ? '' : 'at least '}${result}${aboutSharedSeat(sharedSeat)}`;
}

/** @param {Verdict} verdict */
function aboutRateLimit({ throttled }) {
  const statuses = [...new Set(throttled.map(({ status }) => status))].sort().join(' or ');
  return (
    throttled.length > 0 &&
    `Warning: ${amount(throttled.length, 'request')} got ${statuses}. A rate limit can hide the race, ` +
      'because it spaces out buyers who share an IP address. If you have one, turn it off.'
  );
}

/** @param {Verdict} verdict */
function aboutEarlyRefusals({ refusedTooEarly }) {
  return (
    refusedTooEarly > 0 &&
    `${amount(refusedTooEarly, 'buyer')} got "sold out" although a later purchase got a seat, which happens ` +
      'with optimistic locking that does not retry, or when a hold is released.'
  );
}

/** The check of a reset gives no verdict on the shop. @param {Verdict} verdict */
function aboutCheck({ least, isOversold, sharedSeat }) {
  const sold = `Sequential purchases got ${amount(least, 'ticket')} for ${amount(SEATS, 'seat')}.`;
  return isOversold && sold + aboutSharedSeat(sharedSeat);
}

/** @param {Verdict['sharedSeat']} shared */
function aboutSharedSeat(shared) {
  return shared ? ` Seat ${shared.seat} was sold ${shared.buyers} times.` : '';
}

/** @param {Verdict} verdict */
function aboutRepeats({ secondTickets, countsOnce, count, money, readings, quantity }) {
  if (TWICE === 0) return undefined;
  if (secondTickets) {
    const hasOneId =
      count && !ofKind(readings, 'second ticket').length && readings.some(({ repeatsId }) => repeatsId);
    return (
      `A repeated purchase gets a second ticket. To skip this test, add ${setting('TWICE', '0')}.` +
      (hasOneId
        ? `\nIts responses show only one. If you counted payments, use ${setting('CHARGES_URL')}.`
        : '')
    );
  }
  if (!countsOnce) return 'Unknown: could not tell whether a repeated purchase counts twice.';
  const mayChargeTwice = money?.isOvercharged || money?.doubt;
  // No cart is repeated, and a shop may handle those in other code.
  const purchase = `A repeated purchase${quantity > 1 ? ' of one seat' : ''}`;
  return `${purchase} ${mayChargeTwice ? 'gets no second ticket' : 'counts once'}.`;
}

/** @param {Verdict} verdict @param {Shop} shop */
function aboutCharges({ money, result }, { hasCharges }) {
  const { charges = 0, purchases = 0 } = money ?? {};
  const total = `${amount(charges, 'charge')} for ${amount(purchases, 'purchase')}`;
  if (money?.isOvercharged) {
    return (
      `Overcharged: your shop kept ${total} that could have tickets. ` +
      'Buyers were charged twice, or charged without a ticket. ' +
      'The count must omit refunded payments, and have one per purchase, not per seat. ' +
      `If refunds take more than ${LONG_WAIT_S} seconds, raise ${setting('COUNT_WAIT')}.`
    );
  }
  if (result === 'pass') return money && `No extra charge: your shop kept ${total}.`;
  return hasCharges && result === 'unknown' && 'Unknown: could not tell whether each buyer is charged once.';
}

/** @param {Verdict} verdict @param {Shop} shop */
function aboutUntested({ quantity }, { hasCharges, hasCarts, hasNamedSeats }) {
  const withoutCarts = hasNamedSeats ? '{quantity} in place of {seat}' : '{quantity}';
  const untested = [
    TWICE === 0 && `repeats (${SEATS === 1 ? '2 seats or more' : setting('TWICE')})`,
    !hasCharges && `charges (${setting('CHARGES_URL')})`,
    quantity === 1 && `carts (${hasCarts ? 'the shop rejected one' : withoutCarts})`,
  ].filter(Boolean);
  return untested.length > 0 && `Not tested: ${untested.join('; ')}.`;
}

/** @param {Verdict} verdict */
function aboutMissingTexts({ readings }) {
  if (!readings.some(({ status }) => status)) return [];
  return [
    SOLD_TEXT && !readings.some(({ hasSoldText }) => hasSoldText) && 'SOLD_TEXT',
    REFUSED_TEXT && !readings.some(({ hasRefusedText }) => hasRefusedText) && 'REFUSED_TEXT',
  ].map((name) => name && `No response contains the text of ${setting(name)}.`);
}

/** @param {(string | false | undefined)[]} texts */
function wrap(texts) {
  return texts.flatMap((text) => (text || '').match(/\S.{0,79}(?=\s|$)|\S+/g) ?? []);
}
