// Shows the audit of one event: its verdict in a sentence, its figures, and each promise with the evidence.

import { figure, look, make } from "../dom.js";
import { icon, picture, text } from "../pictures/draw.js";
import { ifEnglish, t } from "../words.js";
import { describeWrongStock } from "./catalog.js";
import { isComplete, verdictOf } from "../verdicts.js";
import { describe, whyUntested } from "./rounds.js";

/**
 * @typedef {Record<string, any>} Report the response to `GET /v1/audit/{event_id}`
 * @typedef {{ verdict: string, finding: string }} Judgement
 */

const PROMISES = {
  I1: "The seats add up",
  I2: "No more tickets than seats",
  I3: "Each purchase is charged once",
  I4: "One purchase and one charge per key",
  I5: "No refund is too high",
  I6: "Nothing stays unfinished",
  I7: "Each hold ends once",
  I8: "Fencing tokens never decrease",
  I9: "No server errors except “busy”",
  I10: "No free seat is refused",
  I11: "The records of all services agree about each purchase",
};
/** @type {Record<string, string>} For a page in another language than the audit's sentences. */
const SUMMARIES = {
  pass: "The records show that it was kept.",
  fail: "The records show that it was broken.",
  unknown: "Records are missing, or purchases are in progress.",
};
/** The audit's detail if I8 passes only because there was nothing to check. */
const NO_TOKENS = "no write had a fencing token";

/** @type {(verdict: string, isOld?: boolean) => string} */
export const colourOf = (verdict, isOld) => look(isOld && verdict === "pass" ? "" : verdict);

/**
 * Puts the verdict on an event into words. A user's own event has only that of its audit.
 * @param {Report} report
 * @param {{
 *   experiment?: import("./labels.js").Experiment,
 *   judged?: import("../verdicts.js").Experiment,
 *   round?: import("./rounds.js").Round,
 * }} known
 * @returns {Judgement}
 */
export function describeVerdict(report, { experiment, judged, round }) {
  // A round that has ended without a result is unknown.
  const verdict = experiment
    ? verdictOf(report, judged ?? (round && { verdict: "unknown" }))
    : report.verdict;
  if (verdict === report.verdict) return { verdict, finding: findingOf(report) };
  if (round && verdict !== "race not reproduced") {
    const extra = round.result?.storm?.double_charged;
    const damage = extra ? t("Extra charges after repeated requests, on a second event: {0}.", extra) : "";
    return { verdict, finding: describe(round, "", damage) };
  }

  const why = {
    "records agree": t("No verdict on the race: the shop has no result for this run."),
    "race not reproduced": whyUntested(Boolean(judged?.has_raced), experiment?.tests === "checkout"),
  }[String(verdict)];
  return { verdict, finding: `${describeSales(report)} ${why ?? t("The buyers’ responses allow no pass.")}` };
}

/** @param {Report} report */
function describeSales(report) {
  const sales = t("Seats: {0}. Sold: {1}.", report.capacity, report.sold);
  const keepsSeats = countRefunds(report) && !report.returned;
  return keepsSeats ? `${sales} ${t("This event still counts cancelled seats as sold.")}` : sales;
}

/** @param {Report} report */
function findingOf(report) {
  const { verdict, oversold, double_charged: extra } = report;
  if (verdict === "unknown") return t(SUMMARIES.unknown);
  const damage = [
    oversold ? t("Oversold: {0}.", oversold) : describeWrongStock(report),
    extra && t("Extra charges: {0}.", extra),
  ]
    .filter(Boolean)
    .join(" ");
  const otherwise = verdict === "pass" ? t("No damage.") : t("The audit has found a broken promise.");
  return `${describeSales(report)} ${damage || otherwise}`;
}

/**
 * The report has no such count. But if I3 holds, only completed purchases have kept their charge.
 * @type {(report: Report) => number | undefined}
 */
function countRefunds({ invariants, charged, purchases }) {
  if (invariants.I3.verdict !== "pass" || purchases.pending) return undefined;
  // A free ticket is completed without a charge.
  return Math.max(charged - purchases.completed, 0);
}

/** @type {(report: Report, isOld?: boolean) => HTMLElement[]} */
export const drawPromises = (report, isOld) =>
  Object.entries(PROMISES).map(([id, promise]) => drawPromise(id, promise, report, isOld));

/** @type {(id: string, promise: string, report: Report, isOld?: boolean) => HTMLElement} */
function drawPromise(id, promise, report, isOld) {
  const { verdict: reported = "", detail = "" } = report.invariants[id] ?? {};
  const hasNoTokens = detail === NO_TOKENS;
  const verdict = hasNoTokens ? "" : reported;
  const whySkipped = hasNoTokens
    ? t("There was nothing to check.")
    : t("Checked only in rounds, by the buyers.");
  // If I3 holds, each extra charge has its own purchase.
  const hasSecondPurchases = id === "I3" && verdict === "pass" && report.double_charged > 0;
  let title = t(promise);
  if (hasSecondPurchases) title = t("{0}, but double clicks created second purchases", title);
  if (hasNoTokens) title = t("{0}: no write had a token", title);
  const mark =
    verdict === "pass" || verdict === "fail"
      ? icon(verdict === "pass" ? "yes" : "no", 0, 0)
      : text(0, 8, "bold middle", verdict ? "?" : "–");
  return make(
    "details",
    { "data-look": colourOf(verdict, isOld), "open": verdict === "fail" },
    make(
      "summary",
      {},
      picture(t(verdict || "skipped"), [mark], [-14, -14, 28, 28]),
      make("small", {}, id),
      title,
    ),
    make("p", {}, verdict ? (ifEnglish(detail) ?? t(SUMMARIES[verdict])) : whySkipped),
    verdict && !ifEnglish(detail)
      ? make("p", {}, t("The numbers, in English: "), make("q", { lang: "en" }, detail))
      : null,
  );
}

/** @type {(report: Report) => HTMLElement[]} */
export function drawFigures(report) {
  const { purchases } = report;
  // The audit also reports 0 for records that it could not read.
  const known = (/** @type {number} */ count) => (count || isComplete(report) ? count : "?");
  /** @type {(term: string, count: number) => HTMLElement} */
  const plain = (term, count) => figure(term, known(count));
  /** @type {(term: string, count: number) => HTMLElement} */
  const harm = (term, count) => figure(term, known(count), { "data-look": count > 0 && "bad" });
  const hasOthers = purchases.other > 0;
  return [
    figure(t("sold, of seats"), `${known(report.sold)} / ${known(report.capacity)}`),
    harm(t("oversold"), report.oversold),
    harm(t("undersold"), report.undersold),
    plain(t("completed"), purchases.completed),
    plain(t("declined"), purchases.declined),
    plain(t("sold out"), purchases.sold_out),
    ...(hasOthers ? [plain(t("cancelled or other"), purchases.other)] : []),
    plain(t("pending"), purchases.pending),
    plain(t("charged"), report.charged),
    ...(hasOthers ? [figure(t("refunded"), countRefunds(report) ?? "?")] : []),
    harm(t("extra charges"), report.double_charged),
    harm(t("charged, no ticket"), report.charged_without_ticket),
    harm(t("ticket, no charge"), report.ticket_without_charge),
    plain(t("stale tokens refused"), report.stale_tokens_rejected),
  ];
}
