// Writes and reads amounts of money. The decimal places are the shop's, from ISO 4217: a browser has others,
// for COP for example.

import { DIGITS } from "./currencies.js";
import { LANGUAGE, t } from "./words.js";

/** @typedef {{ amount_minor: number | bigint, currency: string }} Money */

/**
 * Formats an amount in the language of the page.
 * @param {Money} amount
 * @returns {string}
 */
export function money({ amount_minor: minor, currency }) {
  const places = DIGITS[currency];
  const format = new Intl.NumberFormat(LANGUAGE, {
    style: "currency",
    currency,
    minimumFractionDigits: places,
    maximumFractionDigits: places,
  });
  // As text, because a division would round large amounts.
  return format.format(/** @type {any} */ (`${minor}e-${places}`));
}

/**
 * Reads a price in English or Spanish notation: 1200.5, 1,200.50, 1.200,50 or 1 200,50.
 * @param {string} typed
 * @param {string} currency
 * @returns {{ minor?: number, refusal?: string }} the amount in minor units, or why there is none
 */
export function readPrice(typed, currency) {
  const text = typed.trim().replace(/\s/g, " ");
  const places = DIGITS[currency];
  const plain = /^(?=.*\d)(?<whole>\d*)(?:[.,](?<fraction>\d*))?$/.exec(text)?.groups;
  const grouped = /^(?<whole>[1-9]\d{0,2}([., '])\d{3}(?:\2\d{3})*)(?:(?!\2)[.,](?<fraction>\d*))?$/.exec(
    text,
  )?.groups;
  let reading = plain ?? grouped;
  if (!reading) return { refusal: t("Write the price as a number of 0 or more, such as 49.90.") };
  // 1,200 has two readings. One is chosen only if the language of the page and the currency agree on it.
  if (plain && grouped) {
    const hasDecimalSign = text.includes(LANGUAGE === "es" ? "," : ".");
    if (hasDecimalSign !== places >= 3) {
      return {
        refusal: t(
          "{0} can be read in two ways. If you mean {1}, write it like that.",
          text,
          text.replace(/\D/, ""),
        ),
      };
    }
    reading = hasDecimalSign ? plain : grouped;
  }
  const fraction = (reading.fraction ?? "").replace(/0+$/, "");
  if (fraction.length > places) return { refusal: t("{0} has {1} decimal places.", currency, places) };
  const minor = Number(reading.whole.replace(/\D/g, "") + fraction.padEnd(places, "0"));
  return Number.isSafeInteger(minor) ? { minor } : { refusal: t("This price is too high.") };
}
