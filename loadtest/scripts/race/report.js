// Prints the evidence and the verdict, for a terminal of 80 columns.
import { LATE_RETRY, aboutSharedSeat, casesOf } from './cases.js';
import { mayMatchRejections } from './observations.js';
import { isLost } from './response.js';
import { aboutComparedSeats } from './seats.js';
import {
  CASES_FILE,
  PAYMENT_PROXY_URL,
  REFUSED_TEXT,
  ROUND,
  SEATS,
  SOLD_TEXT,
  TWICE,
  VERDICT_FILE,
  setting,
} from './settings.js';
import { lastOf } from './shapes.js';
import { amount, oneLine } from './text.js';
import { buyersOf, ofKind } from './tickets.js';
import { judge } from './verdict.js';

/** @import { Case } from './cases.js' */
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
const EXAMPLE_WIDTH = 53;
const GROUPS_OF_A_KIND_MAX = 5;
const SOLD_TEXT_WARNING =
  `Warning: ${setting('SOLD_TEXT')} matched responses of different shapes, and no buyer got "sold out". ` +
  'If one of the examples above is not a sale, choose a text that only sales contain.';

/** @param {Summary} data @param {Shop} shop */
export function report(data, shop) {
  const verdict = judge(data, shop);
  const cases = casesOf(verdict, shop);
  const [{ result }] = cases;
  const meetsThresholds = Object.values(data.metrics).every(({ thresholds }) =>
    Object.values(thresholds ?? {}).every(({ ok }) => ok),
  );
  const countFlags = VERDICT_FILE ? "--count URL or --count-command 'COMMAND'" : setting('COUNT_URL', 'URL');
  const advice = [
    ...aboutMissingTexts(verdict),
    verdict.conflict,
    verdict.doubt,
    result === 'unknown' && verdict.money?.doubt,
    result === 'unknown' && verdict.lossDoubt,
    !VERDICT_FILE &&
      meetsThresholds !== (result === 'pass') &&
      'The exit status comes from thresholds, which disagree with this verdict. Use `loadtest race`.',
  ];
  const textWarning = mayMatchRejections(verdict.readings) && SOLD_TEXT_WARNING;
  const sentences = [
    ...verdictLines(cases),
    textWarning,
    aboutRateLimit(verdict),
    result === 'pass' && aboutUntested(cases),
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
    aboutSkipping(cases),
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
  if (!VERDICT_FILE) return { stdout };
  const forFiles = cases.map((found) => ({ name: found.name, result: found.result, text: textOf(found) }));
  return {
    stdout,
    [VERDICT_FILE]: findings.filter(Boolean).join(' '),
    [CASES_FILE]: JSON.stringify(forFiles),
  };
}

/**
 * Returns the lines of the cases, worst first, and each failure's fix after its lines. Beside a failure, only
 * the two basic tests are worth a line.
 * @param {Case[]} cases
 */
function verdictLines(cases) {
  const always = ['overselling', 'repeats'];
  const names = cases[0].result === 'fail' ? always : [...always, 'charges', 'lost payment replies'];
  const shown = cases.filter(
    ({ name, result }) => result === 'fail' || (result !== 'skipped' && names.includes(name)),
  );
  // Two cases can have one cause.
  return [
    ...new Set(shown.flatMap(({ line, fix }) => [...line.split('\n'), fix && `How to fix it: ${fix}`])),
  ];
}

/** @param {Case} found */
function textOf({ result, line, reason, fix }) {
  if (result === 'skipped') return `Not tested (${line}).`;
  return [line, reason, fix && `How to fix it: ${fix}`].filter(Boolean).join('\n');
}

/** Lists the responses in groups of one kind and one shape. @param {Verdict} verdict */
function table({ readings }) {
  const lines = [row('responses', 'counted as', 'example')];
  const echoes = readings.map((response) => response.echoes).join();
  for (const kind of KINDS) {
    const responses = ofKind(readings, kind);
    const shapes = [...new Set(responses.map(({ shape }) => shape))].slice(0, GROUPS_OF_A_KIND_MAX);
    for (const shape of shapes) {
      const group = responses.filter((response) => response.shape === shape);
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
    const more = responses.filter(({ shape }) => !shapes.includes(shape)).length;
    if (more) lines.push(row(more, kind, '(other shapes)'));
  }
  return readings.length ? lines : [];
}

/** @param {number | string} responses @param {string} kind @param {string} text */
function row(responses, kind, text) {
  return `${String(responses).padStart(9)}  ${kind.padEnd(15)}${text}`;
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
 * Shortens a response to its beginning, or to the part that differs from the others.
 * @param {Reading} response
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

/** @param {Case[]} cases */
function aboutUntested(cases) {
  const skipped = cases.filter(
    ({ result, name }) => result === 'skipped' && (TWICE > 0 || name !== LATE_RETRY),
  );
  return (
    skipped.length > 0 && `Not tested: ${skipped.map(({ name, line }) => `${name} (${line})`).join('; ')}.`
  );
}

/** The payment proxy needs the repeats. @param {Case[]} cases */
function aboutSkipping(cases) {
  const hasFailed = cases.some(
    ({ name, result }) => result === 'fail' && ['repeats', LATE_RETRY].includes(name),
  );
  return (
    hasFailed && !PAYMENT_PROXY_URL && `To skip the test of repeated purchases, add ${setting('TWICE', '0')}.`
  );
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
