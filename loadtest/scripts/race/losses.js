// Step 3 of a run, with --payment-proxy: for each payment call of a purchase, one buyer loses its reply. The
// card may then be charged, and the shop does not know. The charge count at the end of the run shows how the
// shop handled that. The notes from here only name the cause.
import { sleep } from 'k6';
import { newBuyer, prepare, send, withRetries } from './buyer.js';
import { CHARGES, LONG_WAIT_S, TICKETS, readCount, stableCount } from './count.js';
import { countSecondTickets, untilAccepted } from './early.js';
import { note } from './notes.js';
import { endLoss, readCalls, recordCalls } from './proxy.js';
import { isLost, isSuccess } from './response.js';
import { CALLS_MAX, COUNT_WAIT_S, IS_QUEUED, PAYMENT_PROXY_URL, SEATS, TWICE, setting } from './settings.js';
import { oneLine } from './text.js';

/**
 * @import { Call, Target } from './proxy.js'
 * @import { Shop, Start } from './run.js'
 * @typedef {object} Loss what followed a lost reply
 * @property {string} call
 * @property {number} charges how far the charge count rose meanwhile
 * @property {boolean} hasTicket
 * @property {boolean} hasPersisted whether the shop repeated the call until it got a reply, without an error
 *   for the buyer
 * @property {'another key' | 'no key' | 'ignored key'} [retry] why a retry may have charged again
 */

const USE_PROXY = `Set the shop's payment URL to ${PAYMENT_PROXY_URL}, in every instance.`;

/**
 * Returns the calls of the first purchase, which may continue after its response.
 * @param {Shop} shop @param {Start} start
 */
export function callsOfFirstPurchase(shop, start) {
  const isCharged = awaitCharges(shop, start.chargesBefore + 1) > start.chargesBefore;
  const calls = readCalls().filter((call) => call.isSuccess || !call.reply);
  if (calls.length === 0) {
    note({ lossDoubt: `No payment reply was lost, because no call reached the proxy. ${USE_PROXY}` });
  } else if (!isCharged) {
    note({
      lossDoubt:
        `The charge count did not rise within ${LONG_WAIT_S} seconds of the first purchase, so a later ` +
        `payment call may be untested. Check the count, or raise ${setting('COUNT_WAIT')}.`,
    });
  } else if (calls.length > CALLS_MAX) {
    note({
      lossDoubt: `A purchase made ${calls.length} payment calls, but only ${CALLS_MAX} can be tested.`,
    });
  }
  return calls;
}

/** Names the call that may explain why the first purchase failed. */
export function noteFailedCall() {
  const call = readCalls().at(-1);
  if (call?.status && !call.isSuccess) {
    note({ lossDoubt: `The shop's payment call ${oneLine(call.name, 80)} got status ${call.status}.` });
  }
}

/** @param {Shop} shop @param {Start} start @param {Call[]} calls those of the first purchase */
export function loseReplies(shop, start, calls) {
  // A shop that sells a repeat again has failed already, and would do so on each retry.
  if (calls.length === 0 || start.secondTickets) return;
  // The charges of the earlier buyers must not count as those of the next one.
  let charges = awaitCharges(shop, start.chargesBefore + start.taken);
  try {
    for (const [at, { route }] of calls.slice(0, CALLS_MAX).entries()) {
      const skip = calls.slice(0, at).filter((earlier) => earlier.route === route).length;
      const { hasTicket, hasError, decidedAt } = buyWithLoss(shop, start, { route, skip }, charges);
      const after = awaitCharges(shop, charges + Number(hasTicket));
      // After the count, so that each of its charges has a call.
      const seen = readCalls();
      const lost = seen.find((call) => call.isLost);
      const isUsual =
        seen.length > 0 && seen.every((call) => calls.some((usual) => usual.route === call.route));
      if (lost) {
        const retry = retryOf(lost, seen, isUsual && after - charges > 1);
        const name = oneLine(lost.name, 80);
        const hasPersisted = !hasError && seen.some((call) => call.request === lost.request && !call.isLost);
        note({ loss: { call: name, charges: after - charges, hasTicket, hasPersisted, retry } });
        if (isOpen(seen, decidedAt)) note({ lossDoubt: aboutOpenPayment(name) });
        start.hasSecondCharge ||= after - charges > 1;
      } else if (!hasTicket || !isUsual) {
        // Otherwise the purchase only omitted a call of the first one, such as the request for an access
        // token.
        const advice = seen.length ? 'Does each purchase make the same calls?' : USE_PROXY;
        note({ lossDoubt: `The reply to ${oneLine(calls[at].name, 80)} could not be lost. ${advice}` });
      }
      charges = after;
    }
  } finally {
    recordCalls();
  }
}

/**
 * One buyer buys alone, and retries after an error as all buyers do.
 * @param {Shop} shop @param {Start} start @param {Target} target @param {number} chargesBefore
 */
function buyWithLoss(shop, start, target, chargesBefore) {
  /** @type {Call[]} */
  let seen = [];
  let decidedAt = -1;
  const responses = untilAccepted(
    start,
    newBuyer(TWICE + ++start.crowd, SEATS - start.buyers++),
    (buyer) => {
      recordCalls(target);
      const prepared = prepare(shop, buyer);
      /** @type {typeof prepared.read} */
      const read = (res, step) => {
        const response = prepared.read(res, step);
        // The buyer's retry must get through. After a success, the shop may be paying in the background.
        if (!isSuccess(response)) endLoss();
        const calls = readCalls();
        const isFinal = !IS_QUEUED && response.status !== 202 && !isLost(response);
        decidedAt = isFinal && calls.some((call) => call.isClosed) ? calls.length : -1;
        return response;
      };
      const purchase = { ...prepared, read };
      const own = withRetries(send([purchase], 'lossy'), purchase, start.hasKeys);
      seen = awaitReaction(shop, chargesBefore, decidedAt);
      return own;
    },
    // After a lost reply, a 402 may also mean that the shop gave up. Only the stub's reply shows a decline.
    () => !seen.some((call) => call.isLost) && seen.some((call) => !call.isSuccess),
  );
  start.responses.push(...responses);

  const takenBefore = start.taken;
  if (shop.hasCount) {
    const mayHaveTicket = responses.at(-1)?.stated !== 'refusal';
    const expected = start.countBefore + start.taken + Number(mayHaveTicket);
    start.taken = stableCount(shop, TICKETS, expected, expected) - start.countBefore;
    if (start.taken > start.buyers) countSecondTickets(shop, start, start.buyers);
  } else if (responses.some(isSuccess)) start.taken++;
  return { hasTicket: start.taken > takenBefore, hasError: !responses.every(isSuccess), decidedAt };
}

/**
 * Whether the shop has yet to react to the lost reply, so that its reaction may come after the run.
 * @param {Call[]} calls
 * @param {number} decidedAt the number of calls at its final response to the buyer, or -1 if none followed
 *   the loss
 */
function isOpen(calls, decidedAt) {
  return calls.length !== decidedAt && Boolean(calls.at(-1)?.isLost);
}

/** @param {string} call */
function aboutOpenPayment(call) {
  return (
    `The reply to ${call} was lost, and the shop made no further call within ${LONG_WAIT_S} seconds. ` +
    `A later retry could charge again. To wait for it, raise ${setting('COUNT_WAIT')}.`
  );
}

/**
 * Returns the calls once the shop has retried the lost one, or has been silent for a while. A shop that pays
 * in the background may not even have made that call yet.
 * @param {Shop} shop @param {number} chargesBefore @param {number} decidedAt
 */
function awaitReaction(shop, chargesBefore, decidedAt) {
  let known = 0;
  let activeAt = Date.now();
  for (;;) {
    const calls = readCalls();
    const at = calls.findIndex((call) => call.isLost);
    const isRetry = (/** @type {Call} */ call) =>
      call.route === calls[at].route && call.reply && !call.isLost;
    if (at >= 0 && calls.slice(at).some(isRetry)) return calls;

    // The proxy limits the number of calls in its list, and the time of each.
    if (calls.length > known || calls.some(({ reply }) => !reply)) activeAt = Date.now();
    known = calls.length;
    const isPaying =
      at < 0 && calls.every((call) => call.isSuccess) && readCount(shop, CHARGES) <= chargesBefore;
    const silenceS = (Date.now() - activeAt) / 1000;
    if (silenceS >= (isPaying || isOpen(calls, decidedAt) ? LONG_WAIT_S : COUNT_WAIT_S)) return calls;
    // Losing each repeat of a shop that backs off would take minutes.
    if (silenceS >= COUNT_WAIT_S) endLoss();
    sleep(0.05);
  }
}

/**
 * @param {Call} lost
 * @param {Call[]} seen the calls of its purchase
 * @param {boolean} isUnexplained whether the count rose too far, although only the usual calls were made
 * @returns {Loss['retry']}
 */
function retryOf(lost, seen, isUnexplained) {
  const retries = seen.slice(seen.indexOf(lost) + 1).filter(({ route }) => route === lost.route);
  if (retries.some(({ key }) => !key)) return 'no key';
  if (retries.some(({ key }) => key !== lost.key)) return 'another key';
  // A stub that honours keys replays its first reply, or rejects another request with that key. If its
  // replies are constant, only the count shows what it did.
  const isHandledAgain = retries.some(
    ({ reply, isSuccess }) => isSuccess && (reply !== lost.reply || isUnexplained),
  );
  return isHandledAgain ? 'ignored key' : undefined;
}

/** @param {Shop} shop @param {number} expected */
function awaitCharges(shop, expected) {
  return stableCount(shop, CHARGES, expected, expected);
}
