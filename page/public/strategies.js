// Which strategies this shop offers, and how the page compares them.

import { ask } from "./api.js";
import { STRATEGIES } from "./strategy-list.js";

/** @typedef {import("./verdicts.js").Protection} Protection */

/** What "With the lock" runs. `raft` also checks the write, which would hide a broken lock. */
export const LOCK_ALONE = "raft-unfenced";

/**
 * Returns the settings for a round about seats. By default, the lock alone would also protect the money,
 * and so differ from `none` in more than the seat lock.
 * @type {(strategy: string) => Protection}
 */
export const forSeats = (strategy) =>
  strategy === LOCK_ALONE ? { strategy, charge_strategy: "none" } : { strategy };

/**
 * Returns the strategy that a round tests: with double clicks, that of the money.
 * @param {Protection & { clicks?: number }} request
 */
export const testedIn = ({ clicks = 1, strategy, charge_strategy: ofMoney }) =>
  (clicks > 1 && ofMoney) || strategy;

/** @type {(strategy: string) => boolean} Whether damage is ruled out even if a lock holder is paused. */
export const isSafe = (strategy) => !STRATEGIES.some((it) => it.name === strategy && !it.isSafe);

/** @type {(strategy: string) => number} The left half (0) shows the race, and the right half its fix. */
export const halfOf = (strategy) => (isSafe(strategy) || strategy === LOCK_ALONE ? 1 : 0);

/** @returns {Promise<string[] | undefined>} the strategies that have a server, if the shop responds */
export async function offeredStrategies() {
  const { ok, body } = await ask("GET", "/v1/strategies");
  return ok ? body.strategies : undefined;
}

/** Hides the other strategies in all menus. */
export async function hideUnavailable() {
  const offered = await offeredStrategies();
  if (!offered) return;
  for (const option of document.querySelectorAll("option")) {
    if (option.closest(".strategies")) option.hidden = option.disabled = !offered.includes(option.value);
  }
}

/**
 * Returns the end of an experiment's event name, from which the box office and `explore/labels.js` know what ran.
 * @type {(scenario: string, headers: Record<string, string>) => string} The headers are those of its purchases.
 */
export function settingsOf(scenario, headers) {
  const { "lock-strategy": seats, "charge-strategy": charges, "payment-key": keys = "stable" } = headers;
  return `${scenario} seats=${seats} charges=${charges} keys=${keys}`;
}
