// A payment whose first reply is lost: billing calls the bank again, with a new payment key or the same. Time
// runs downward.
//
// The charges are those of the card gateway's ledger. The letters stand for the keys, which are long random
// ids.

import { money } from "../price.js";
import { t } from "../words.js";
import { arrow, box, disc, group, icon, line, moved, text } from "./draw.js";
import { fitted } from "./fit.js";
import { drawHalf } from "./half.js";

/**
 * @typedef {object} Payment
 * @property {string} eventId
 * @property {import("../price.js").Money[]} [charges] missing until they are read
 * @property {boolean} [isJudged] whether the purchase was followed to its end. Otherwise a charge may follow.
 */

const BILLING = 28;
const BANK = 356;
const MIDDLE = (BILLING + BANK) / 2;

/** @type {(kind: "fresh" | "stable", payment?: Payment) => SVGElement} Draws one half of a slide. */
export function drawRetry(kind, payment) {
  const charges = payment?.charges ?? [];
  const isTwice = charges.length > 1;
  // A restart of billing can add a further call.
  const retries = Math.max(charges.length - 1, 1);
  const isJudged = Boolean(payment?.isJudged);
  const stroke = isJudged ? "ink" : "grey dashed";
  /**
   * @type {(
   *   y: number,
   *   words: string,
   *   key: string,
   *   charge: string | undefined,
   *   look: string,
   * ) => SVGElement}
   */
  const call = (y, words, key, charge, look) =>
    moved(
      0,
      y,
      text(MIDDLE, -14, "t24 middle", words),
      arrow(BILLING + 8, BANK - 8, 0, stroke),
      text(MIDDLE, 32, "t24 bold middle", t("payment key {0}", key)),
      box(BANK, -34, 160, 68, charge || isJudged ? look : "stroke thin dashed grey"),
      charge || isJudged
        ? fitted(
            BANK + 80,
            10,
            148,
            28,
            `bold middle white ${charge ? "charge" : ""}`,
            charge ?? t("no charge"),
          )
        : text(BANK + 80, 11, "t32 bold middle soft", "?"),
    );
  return drawHalf(
    {
      title: t(kind === "fresh" ? "A new key for each call" : "The same key again"),
      eventId: payment?.eventId,
      look: !payment ? "" : isTwice ? "bad" : isJudged ? "good" : "unsure",
      finding: t(
        ["Ana pays once", "Ana pays twice"][charges.length - 1] ?? "Ana pays {0} times",
        charges.length,
      ),
      count: payment?.charges?.length,
    },
    () => [
      line(`M${BILLING} 40V356`, "thin edge"),
      icon("member", BILLING, 32, 0.85),
      text(BILLING + 32, 41, "t24 bold", t("Billing, locks on")),
      icon("card", BANK + 36, 32, 0.45, "soft"),
      text(BANK + 70, 41, "t24 bold", t("Bank")),
      call(120, t("“Charge Ana’s card”"), "A", charges[0] && money(charges[0]), "soft"),
      group(
        "soft",
        line(`M${BANK + 80} 164v24q0 20-20 20H${BANK - 30}`, "dotted"),
        disc(BANK - 50, 208, 19, ""),
        icon("no", BANK - 50, 208, 1, "white"),
        text(BANK - 80, 216, "t24 end", t("reply lost")),
      ),
      call(
        300,
        t(retries > 1 ? "tries {0} more times" : "tries again", retries),
        kind === "fresh" ? (retries > 1 ? "B, C…" : "B") : "A",
        charges[1] && `${retries > 1 ? `${retries} × ` : ""}${money(charges[1])}`,
        isTwice ? "bad" : "good",
      ),
    ],
  );
}
