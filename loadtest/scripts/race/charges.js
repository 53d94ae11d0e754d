// Decides whether each purchase was charged once, from the number of payments that the shop has kept.
import { LONG_WAIT_S } from './count.js';
import { setting } from './settings.js';
import { amount } from './text.js';

/**
 * @import { Loss } from './losses.js'
 * @typedef {object} Money
 * @property {number} [charges]
 * @property {number} [purchases]
 * @property {boolean} [isOvercharged]
 * @property {string} [cause] how a lost reply led to the extra charge, if one did
 * @property {string} [doubt]
 */

/**
 * @param {import('./notes.js').Charges} count
 * @param {{least: number, most: number}} purchases how many have tickets
 * @param {Loss[]} losses
 * @returns {Money}
 */
export function judgeCharges(count, { least, most }, losses) {
  if ('error' in count) return { doubt: count.error };
  const charges = count.after - count.before;
  // Only an excess for which the run has waited counts, because the shop may still refund it.
  if (charges > most && (charges > count.expected || count.hasAwaitedRefunds)) {
    const cause = losses.map(causeOf).find(Boolean);
    const ignored = losses.find(({ retry }) => retry === 'ignored key');
    if (cause || !ignored) return { charges, purchases: most, isOvercharged: true, cause };
    return {
      doubt:
        `The stub ignores idempotency keys: the shop repeated ${ignored.call} with the same key, and the ` +
        "stub handled it again. Make the stub replay a key's first reply, as a payment gateway does.",
    };
  }
  // If the responses leave the purchases open, a correct shop's number is the lowest that sells all seats.
  const purchases = least === most ? most : count.expected;
  if (charges === purchases) return { charges, purchases };

  const range = least === most ? amount(most, 'purchase') : `${least} to ${most} purchases`;
  const advice =
    charges < purchases
      ? `Check that it counts their payments. If those take more than ${LONG_WAIT_S} seconds, raise ${setting('COUNT_WAIT')}.`
      : 'For an exact number, count the tickets, and buy one seat per purchase.';
  return { doubt: `The charge count rose by ${charges}, for ${range} with tickets. ${advice}` };
}

/**
 * Blames a lost reply only if the count rose too far right after it. Many calls are harmless to repeat.
 * @param {Loss} loss
 */
function causeOf({ call, charges, hasTicket, retry }) {
  const lost = `The reply to ${call} was lost, and the shop`;
  if (charges === 1 && !hasTicket) {
    return (
      `${lost} gave up: it took a lost reply for a failed payment, but the card was charged. ` +
      `If a refund takes more than ${LONG_WAIT_S} seconds, raise ${setting('COUNT_WAIT')}.`
    );
  }
  if (charges < 2 || retry === 'ignored key') return undefined;
  if (retry === 'another key') return `${lost} retried with another Idempotency-Key header.`;
  if (retry === 'no key') return `${lost} retried without an Idempotency-Key header.`;
  return `${lost} then paid with another call.`;
}
