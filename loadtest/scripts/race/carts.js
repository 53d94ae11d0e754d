// Plans a run with carts. A shop can protect its last seat, and still sell two seats when one is left.
//
// Each buyer of the rush then wants two seats, and an odd number is free. So the carts compete, and one of
// them must find a single seat, whatever their order.
import { ROUND } from './settings.js';

/** @typedef {{buyer: {number: number, quantity: number}}} Purchase */

export const CART_SEATS = 2;

/**
 * Returns how many seats the rush must find.
 * @param {number} free
 * @param {number} quantity what each of its buyers wants
 */
export function seatsForRush(free, quantity) {
  if (ROUND === 0) return 0;
  if (ROUND !== 2) return quantity === 1 ? 1 : quantity + 1;
  return quantity > 1 && free % quantity === 0 ? free - 1 : free;
}

/** @param {Purchase} purchase */
export function isCart({ buyer }) {
  return buyer.quantity > 1;
}

/** Adds up the seats that these purchases want. @param {Purchase[]} purchases */
export function seatsOf(purchases) {
  return purchases.reduce((seats, { buyer }) => seats + buyer.quantity, 0);
}

/** Like `seatsOf`, but a buyer's retries count once. @param {Purchase[]} purchases */
export function seatsOfBuyers(purchases) {
  return seatsOf([...new Map(purchases.map((purchase) => [purchase.buyer.number, purchase])).values()]);
}
