// Shows the audit of an event: the promises and their verdicts.

import { ask } from "./api.js";
import { badge, byId, figure, make, say } from "./dom.js";
import { sayWhy } from "./notice.js";
import { LANGUAGE, ifEnglish, t } from "./words.js";

const PROMISES = {
  I1: "The seats add up",
  I2: "No seat is sold twice",
  I3: "Each purchase is charged once",
  I4: "One purchase per purchase key",
  I5: "No refund is too high",
  I6: "Nothing stays unfinished",
  I7: "Each hold ends once",
  I8: "Fencing tokens never decrease",
  I9: "No errors under load",
  I10: "No free seat is refused",
  I11: "The records of all services agree about each purchase",
};
/** For a page in another language than the audit's sentences. */
const SUMMARIES = {
  pass: "The records show that it was kept.",
  fail: "The records show that it was broken.",
  unknown: "Records are missing, or purchases are in progress.",
};
/** The report on the screen. */
let shown = null;
let readings = 0;

/** Connects the form. */
export function start() {
  byId("audit-form").addEventListener("submit", (e) => {
    e.preventDefault();
    read(e.target.elements.event.value);
  });
}

/** Puts an event into the form, except while the user types there. */
export function suggest(eventId) {
  const field = byId("audit-form").elements.event;
  if (document.activeElement !== field) field.value = eventId;
  if (shown && shown.event_id !== eventId) remove("");
}

export const current = () => shown;

/** Takes the colours from a report if the stock that was read after it is different. */
export function compare(report, stock) {
  if (!report || report !== shown || report.event_id !== stock.id) return;
  // Without inventory's records, a report has no stock.
  if (!report.capacity || ["available", "held", "sold"].every((name) => report[name] === stock[name])) return;
  for (const verdict of byId("audit").querySelectorAll(".verdict.good")) verdict.className = "verdict plain";
  say(byId("audit-age"), t("The sale has changed since this audit. Run it again."));
}

function remove(words) {
  shown = null;
  byId("audit-table").hidden = byId("audit-figures").hidden = true;
  say(byId("audit-age"), "");
  say(byId("audit-verdict"), words);
}

/** Runs the audit of an event and shows the result. */
export async function read(eventId) {
  byId("audit-form").elements.event.value = eventId;
  remove(t("Reading the databases…"));
  const reading = ++readings;
  const answer = await ask("GET", `/v1/audit/${encodeURIComponent(eventId)}`);
  if (reading !== readings) return;
  byId("audit-table").hidden = byId("audit-figures").hidden = !answer.ok;
  if (!answer.ok) {
    sayWhy(byId("audit-verdict"), answer);
    return;
  }
  const report = answer.body;
  shown = report;
  say(byId("audit-age"), t("{0}, read at {1}.", report.event_id, new Date().toLocaleTimeString(LANGUAGE)));
  byId("audit-verdict").replaceChildren(badge(report.verdict));
  byId("audit-figures").replaceChildren(...figures(report));
  const names = [...new Set(["I9", ...Object.keys(report.invariants)])].sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
  const rows = names.map((name) => row(name, PROMISES[name] ?? "", report.invariants[name]));
  byId("audit-table").tBodies[0].replaceChildren(...rows);
  byId("audit").scrollIntoView({ block: "start" });
}

function row(name, words, invariant) {
  const verdict = invariant ? badge(invariant.verdict) : make("span", { class: "verdict plain" }, "–");
  const detail = invariant ? (ifEnglish(invariant.detail) ?? summary(invariant)) : t("Checked only in rounds, by the buyers.");
  return make("tr", {}, make("th", { scope: "row" }, make("b", {}, name), ` ${t(words)}`), make("td", {}, verdict), make("td", {}, detail));
}

function summary({ verdict, detail }) {
  const original = make("p", { lang: "en" });
  const more = make("details", {}, make("summary", {}, t("The numbers, in English")), original);
  more.addEventListener("toggle", () => say(original, more.open ? detail : ""));
  return make("div", {}, t(SUMMARIES[verdict]), more);
}

function figures(report) {
  const { purchases } = report;
  const plain = (term, value) => figure(t(term), value);
  const alarm = (term, value) => figure(t(term), value, value > 0 ? { class: "alarm" } : {});
  return [
    plain("sold, of seats", `${report.sold} / ${report.capacity}`),
    alarm("oversold", report.oversold),
    alarm("undersold", report.undersold),
    plain("completed", purchases.completed),
    plain("declined", purchases.declined),
    plain("sold out", purchases.sold_out),
    plain("pending", purchases.pending),
    plain("charged", report.charged),
    alarm("charged twice", report.double_charged),
    alarm("charged, no ticket", report.charged_without_ticket),
    alarm("ticket, no charge", report.ticket_without_charge),
    plain("stale tokens refused", report.stale_tokens_rejected),
  ];
}
