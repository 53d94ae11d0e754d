// A buyer's card statement. It is red if it has more than one charge.

import { make } from "./dom.js";
import { money } from "./price.js";
import { t } from "./words.js";

/**
 * @typedef {import("./price.js").Money} Money
 * @typedef {{ buyer: string, charges: Money[] }} Statement
 */

/**
 * @param {string} name
 * @param {Money[] | undefined} charges `undefined` if they are not known
 * @returns {HTMLElement}
 */
export function statement(name, charges) {
  const lines = charges?.map((charge) => make("span", { class: "charge" }, money(charge))) ?? [];
  const empty = make("span", { class: "empty" }, charges ? t("no charge") : "?");
  return make("li", { class: lines.length > 1 ? "statement twice" : "statement" }, make("b", {}, name), ...(lines.length ? lines : [empty]));
}
