// The view "Audit": the figures of one event, and each promise with its verdict. A promise opens to show the
// evidence.

import { ask } from "../api.js";
import { figure, look, make, say } from "../dom.js";
import { icon, picture, text } from "../pictures/draw.js";
import { find, whileShown } from "../view.js";
import { LANGUAGE, ifEnglish, t } from "../words.js";
import { chosen, menu } from "./events.js";
import { onSubmit } from "./forms.js";
import { sayWhy } from "./notice.js";

const REFRESH_MS = 1000;
const TIMEOUT_MS = 3000;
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
/** @type {Record<string, string>} For a page in another language than the audit's sentences. */
const SUMMARIES = {
  pass: "The records show that it was kept.",
  fail: "The records show that it was broken.",
  unknown: "Records are missing, or purchases are in progress.",
};
const field = /** @type {HTMLInputElement} */ (find("#audit-form input"));
/** @type {{ report?: Record<string, any> }} The newest request. Its report is on the screen. */
let newest = {};

export function start() {
  field.value = chosen;
  onSubmit("#audit-form", run);
  menu.addEventListener("change", followMenu);
  whileShown(find("#report"), REFRESH_MS, checkAge);
}

/**
 * While this view is shown, the menu changes only because its list has arrived. That must not replace a typed
 * id.
 */
function followMenu() {
  const isShown = !find("#audit").hidden;
  if (isShown && field.value) return;
  field.value = chosen;
  if (isShown) run();
}

/** Audits the event in the field. First removes the last report, which may be about another event. */
export async function run() {
  newest = {};
  const request = newest;
  const eventId = field.value.trim();
  find("#report").hidden = true;
  say(find("#audit-age"), "");
  if (!eventId) return say(find("#audit-state"), t("Enter the id of an event."));
  say(find("#audit-state"), t("Reading the databases…"));
  const { ok, status, words, body: report } = await ask("GET", `/v1/audit/${encodeURIComponent(eventId)}`);
  if (request !== newest) return;
  sayWhy(find("#audit-state"), { status, words });
  if (!ok) return;
  request.report = report;
  find("#report").hidden = false;
  find("#audit-verdict").replaceChildren(
    make("span", { "data-look": look(report.verdict) }, t(report.verdict)),
  );
  say(find("#audit-age"), t("{0}, read at {1}.", report.event_id, new Date().toLocaleTimeString(LANGUAGE)));
  find("#audit-figures").replaceChildren(...figuresOf(report));
  find("#promises").replaceChildren(
    ...Object.entries(PROMISES).map(([id, promise]) => drawPromise(id, promise, report.invariants[id])),
  );
}

/**
 * Takes the green from a report when the event's stock has changed. Without inventory's records, a report has
 * no stock.
 */
async function checkAge() {
  const { report } = newest;
  if (!report?.capacity) return;
  const { ok, body } = await ask("GET", `/v1/events/${report.event_id}`, { timeoutMs: TIMEOUT_MS });
  if (
    !ok ||
    report !== newest.report ||
    ["available", "held", "sold"].every((name) => report[name] === body[name])
  ) {
    return;
  }
  for (const kept of document.querySelectorAll("#report [data-look=good]")) kept.removeAttribute("data-look");
  say(find("#audit-age"), t("The sale has changed since this audit. Run it again."));
}

/** @type {(id: string, promise: string, finding?: { verdict: string, detail: string }) => HTMLElement} */
function drawPromise(id, promise, { verdict, detail } = { verdict: "", detail: "" }) {
  const mark =
    verdict === "pass" || verdict === "fail"
      ? icon(verdict === "pass" ? "yes" : "no", 0, 0)
      : text(0, 8, "bold middle", verdict ? "?" : "–");
  return make(
    "details",
    { "data-look": look(verdict), "open": verdict === "fail" },
    make(
      "summary",
      {},
      picture(t(verdict || "skipped"), [mark], [-14, -14, 28, 28]),
      make("small", {}, id),
      t(promise),
    ),
    make(
      "p",
      {},
      verdict ? (ifEnglish(detail) ?? t(SUMMARIES[verdict])) : t("Checked only in rounds, by the buyers."),
    ),
    verdict && !ifEnglish(detail)
      ? make("p", {}, t("The numbers, in English: "), make("q", { lang: "en" }, detail))
      : null,
  );
}

/** @type {(report: Record<string, any>) => HTMLElement[]} */
function figuresOf({ purchases, ...report }) {
  /** @type {(term: string, count: number) => HTMLElement} */
  const harm = (term, count) => figure(term, count, { "data-look": count > 0 && "bad" });
  return [
    figure(t("sold, of seats"), `${report.sold} / ${report.capacity}`),
    harm(t("oversold"), report.oversold),
    harm(t("undersold"), report.undersold),
    figure(t("completed"), purchases.completed),
    figure(t("declined"), purchases.declined),
    figure(t("sold out"), purchases.sold_out),
    figure(t("pending"), purchases.pending),
    figure(t("charged"), report.charged),
    harm(t("charged twice"), report.double_charged),
    harm(t("charged, no ticket"), report.charged_without_ticket),
    harm(t("ticket, no charge"), report.ticket_without_charge),
    figure(t("stale tokens refused"), report.stale_tokens_rejected),
  ];
}
