// Decides whether each purchase was charged once, from the number of payments that the shop has kept.
import { LONG_WAIT_S } from './count.js';
import { setting } from './settings.js';
import { amount } from './text.js';

/** @typedef {{charges?: number, purchases?: number, isOvercharged?: boolean, doubt?: string}} Money */

/**
 * @param {import('./notes.js').Charges} count
 * @param {{least: number, most: number}} purchases how many have tickets
 * @returns {Money}
 */
export function judgeCharges(count, { least, most }) {
  if ('error' in count) return { doubt: count.error };
  const charges = count.after - count.before;
  // The run has waited for refunds only while the charges differed from those of a correct shop.
  if (charges > Math.max(most, count.expected)) return { charges, purchases: most, isOvercharged: true };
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
