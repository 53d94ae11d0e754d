// Finds out what a run can test, and rejects settings that cannot work before the first purchase.
import { CHARGES, TICKETS, hasCounter } from './count.js';
import { CALLS_MAX, PAYMENT_PROXY_URL, SEATS, TEMPLATE, TWICE, setting } from './settings.js';

/** The first buyer needs one seat, the crowd two and the rush one. */
const BASIC_SEATS = 4;
/** The first cart needs two seats, and the rush two more. */
const SEATS_FOR_CARTS = 4;

/** Returns the user's steps, and what follows from them. @param {import('./buyer.js').Shop} steps */
export function shopOf(steps) {
  if (__ENV.NEEDS_RESET && !steps.reset) {
    throw new Error('--rounds needs --reset, --reset-command, or reset() in a script');
  }
  const hasNamedSeats = steps.hasNamedSeats || TEMPLATE.includes('{seat}');
  const hasCarts = steps.hasCarts || TEMPLATE.includes('{quantity}');
  if (hasCarts && hasNamedSeats) {
    throw new Error('carts ({quantity}) and named seats ({seat}) cannot be tested in one run');
  }
  const hasCharges = hasCounter(steps, CHARGES);
  if (PAYMENT_PROXY_URL && !hasCharges) {
    throw new Error('--payment-proxy needs --charges, --charges-command, or countCharges() in a script');
  }
  if (PAYMENT_PROXY_URL && __ENV.TWICE === '0') {
    throw new Error(
      '--payment-proxy cannot be used with --twice 0: a shop without idempotency keys cannot be retried safely',
    );
  }
  const hasCount = hasCounter(steps, TICKETS);
  return { ...steps, hasNamedSeats, hasCarts, hasCount, hasCharges, repeaters: repeatersOf(hasCarts) };
}

/**
 * Returns how many buyers repeat their purchase. The default shrinks, so that carts and lost replies have
 * enough seats.
 * @param {boolean} hasCarts
 */
function repeatersOf(hasCarts) {
  if (!hasCarts && !PAYMENT_PROXY_URL) return TWICE;
  const others = BASIC_SEATS + (hasCarts ? SEATS_FOR_CARTS : 0) + (PAYMENT_PROXY_URL ? CALLS_MAX : 0);
  const repeaters = __ENV.TWICE ? TWICE : Math.max(1, Math.min(TWICE, SEATS - others));
  if (SEATS < others + repeaters) {
    const tests = [hasCarts && 'carts', PAYMENT_PROXY_URL && '--payment-proxy'].filter(Boolean).join(' and ');
    throw new Error(`with ${tests}, ${setting('SEATS')} must be at least ${others + repeaters}`);
  }
  return repeaters;
}
