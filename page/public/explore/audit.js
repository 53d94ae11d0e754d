// The view "Audit": the verdicts on the latest run of each experiment and protection, and on the user's own
// event. For one of them, it shows the figures and each promise. A promise opens to show the evidence.

import { ask } from "../api.js";
import { figure, look, make, say } from "../dom.js";
import { on } from "../live.js";
import { icon, picture, text } from "../pictures/draw.js";
import { fill, find, whileShown } from "../view.js";
import { LANGUAGE, ifEnglish, t } from "../words.js";
import {
  EXAMPLE,
  describeWrongStock,
  experimentOf,
  isListed,
  isOneOfSeveral,
  lastExperiments,
  readEvent,
  readRounds,
  timeOf,
  titleOf,
} from "./catalog.js";
import { chosen, menu } from "./events.js";
import { onSubmit } from "./forms.js";
import { dismiss, sayWhy, succeeded } from "./notice.js";
import { describe, lookOfRound } from "./rounds.js";

/**
 * @typedef {import("./catalog.js").Event} Event
 * @typedef {{ id: string, event?: Event, time: string, isEarlier?: boolean }} Subject
 * @typedef {import("./rounds.js").Round} Round
 * @typedef {{ verdict: string, finding: string }} Judgement
 * @typedef {{ title: string, report: Record<string, any>, readAt: string, isOld?: boolean }} Reading
 * @typedef {Subject & Judgement & Reading} Audit
 */

const REFRESH_MS = 1000;
const TIMEOUT_MS = 3000;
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
const field = /** @type {HTMLInputElement} */ (find("#audit-form input"));
/** @type {{ audits?: Audit[], mustRepeat?: boolean }} The newest reading, which is on the screen. */
let newest = {};
/** The event that the user has named, or has bought from. */
let own = "";
/** The value of `own` in the last list. A mistyped id does not replace it. */
let listedOwn = "";
/** The event whose details the user wants. Without one, the view opens the damage. */
let opened = "";

export function start() {
  prefer(chosen);
  field.value = chosen;
  onSubmit("#audit-form", ({ event }) => {
    if (event) own = opened = event;
    dismiss("other");
    run();
  });
  menu.addEventListener("change", () => prefer(chosen));
  // Following a score's link would also choose its sold-out event in "Buy".
  find("#score-rows").addEventListener("click", (click) => {
    const link = click.target instanceof Element && click.target.closest("a");
    if (!link || click.ctrlKey || click.metaKey || click.shiftKey) return;
    click.preventDefault();
    prefer(new URL(link.href).searchParams.get("event") ?? "");
    location.hash = link.hash;
  });
  on("round", () => {
    newest.mustRepeat ||= !opened;
  });
  whileShown(find("#audit"), REFRESH_MS, async () =>
    newest.mustRepeat ? read() : Promise.all(newest.audits?.map(checkAge) ?? []),
  );
}

/** @param {string} eventId The next audit opens this event. */
export function prefer(eventId) {
  own = opened = eventId;
  field.value = "";
}

/** @param {string} hash of the view that is now shown */
export function followView(hash) {
  if (hash === "#audit") run();
  else if (hash !== "#sale" && hash !== "#lock") {
    // The other views run experiments. After one of those, the user expects its audit.
    opened = "";
    field.value = "";
  }
}

/** First removes the last reports, which may be about other events. */
function run() {
  showState({ words: t("Reading the databases…") });
  read();
}

/** @param {{ words: string, status?: number }} state */
function showState({ words, status = 200 }) {
  find("#report").hidden = Boolean(words);
  sayWhy(find("#audit-state"), { status, words });
}

/** @returns {Promise<void>} */
async function read() {
  newest = { audits: newest.audits };
  const reading = newest;
  const rounds = await readRounds();
  const isRunning = rounds.some(({ status }) => status === "running");
  const list = await ask("GET", "/v1/events");
  const events = list.body?.events ?? [];
  // Half a round could pass, so an experiment gets no verdict before its end.
  const subjects = await findSubjects(events, rounds, isRunning);
  const answers = await Promise.all(
    subjects.map(({ id }) => ask("GET", `/v1/audit/${encodeURIComponent(id)}`)),
  );
  if (reading !== newest) return;

  const failure = answers.find(({ ok, status }) => !ok && status !== 404);
  if (failure) return showState(failure);
  // A mistyped id is reported only while it is the user's question.
  if (answers.some(({ ok }, at) => !ok && subjects[at].id === opened)) {
    succeeded({ ok: false, status: 404, words: t("No event has the id “{0}”.", opened) });
    own = listedOwn;
    opened = "";
    return read();
  }
  listedOwn = own;
  const readAt = new Date().toLocaleTimeString(LANGUAGE);
  const audits = answers.flatMap(({ ok, body }, at) => {
    if (!ok) return [];
    const { id, event } = subjects[at];
    const name = event ? titleOf(event, body) : id;
    const title = event && isOneOfSeveral(event, events) ? t("{0}, one of several events", name) : name;
    const round = rounds.find((it) => it.event_id === id);
    return { ...subjects[at], ...judge(body, round), title, report: body, readAt };
  });
  reading.mustRepeat ||= isRunning || !audits.length || audits.some(({ report }) => report.purchases.pending);
  if (!audits.length) {
    const why = isRunning
      ? "The buyers are still buying. The audit follows…"
      : "Nothing was sold yet. Send the buyers, or buy a ticket.";
    return showState(list.ok ? { words: t(why) } : list);
  }
  reading.audits = audits;
  const wasHidden = find("#report").hidden;
  showState({ words: "" });
  draw();
  if (wasHidden) find("#audited [aria-pressed=true]").scrollIntoView({ block: "nearest" });
}

/** @type {(events: Event[], rounds: Round[], isRunning: boolean) => Promise<Subject[]>} */
async function findSubjects(events, rounds, isRunning) {
  /** @type {(event: Event) => Subject} */
  const subjectOf = (event) => ({ id: event.id, event, time: experimentOf(event) ? timeOf(event) : "" });
  if (isRunning && !opened) return [];
  const sides = (isRunning ? [] : lastExperiments(events, rounds)).flatMap((experiment, at) =>
    experiment.flatMap((event) =>
      auditedIds(event, rounds).map((id) => ({ ...subjectOf(event), id, isEarlier: at > 0 })),
    ),
  );
  const id = own || events.find((event) => isListed(event) && !experimentOf(event))?.id;
  if (!id || sides.some((side) => side.id === id)) return sides;
  const { ok, body } = await readEvent(id, TIMEOUT_MS);
  if (ok && body === EXAMPLE) return sides;
  // The audit also answers while inventory is down.
  return [...sides, ok ? subjectOf(body) : { id, time: "" }];
}

/**
 * A round repeats requests on a second event. That one is listed if it has damage, which a pass would hide.
 * @type {(event: Event, rounds: Round[]) => string[]}
 */
function auditedIds({ id }, rounds) {
  const storm = rounds.find((round) => round.event_id === id)?.result?.storm;
  return storm?.double_charged ? [id, id.replace(/^round0-/, "storm-")] : [id];
}

/**
 * Takes the green from a report when the event's stock has changed. Without inventory's records, a report has
 * no stock.
 * @param {Audit} audit
 */
async function checkAge(audit) {
  const { id, report, isOld } = audit;
  if (!report.capacity || isOld) return;
  const { ok, body } = await ask("GET", `/v1/events/${id}`, { timeoutMs: TIMEOUT_MS });
  audit.isOld = ok && ["available", "held", "sold"].some((name) => report[name] !== body[name]);
  if (audit.isOld) draw();
}

function draw() {
  const { audits } = newest;
  if (!audits) return;
  const open =
    audits.find(({ id }) => id === opened) ??
    audits.find(({ verdict, isEarlier }) => look(verdict) === "bad" && !isEarlier) ??
    audits[0];
  const { title, report, readAt, isOld } = open;
  const verdictOf = (/** @type {Audit} */ audit) => drawVerdict(audit, audit === open);
  const earlier = audits.filter(({ isEarlier }) => isEarlier).map(verdictOf);
  fill(find("#audited"), [
    ...audits.filter(({ isEarlier }) => !isEarlier).map(verdictOf),
    ...(earlier.length ? [make("p", { id: "earlier-audits" }, t("Earlier:"), ...earlier)] : []),
  ]);
  say(
    find("#audit-age"),
    isOld ? t("The sale has changed since this audit. Run it again.") : t("{0}, read at {1}.", title, readAt),
  );
  fill(find("#audit-figures"), figuresOf(report));
  fill(
    find("#promises"),
    Object.entries(PROMISES).map(([id, promise]) => drawPromise(id, promise, open)),
  );
}

/** @type {(verdict: string, isOld?: boolean) => string} */
const colourOf = (verdict, isOld) => look(isOld && verdict === "pass" ? "" : verdict);

/** @type {(audit: Audit, isOpen: boolean) => HTMLElement} */
function drawVerdict({ id, title, time, verdict, finding, isOld }, isOpen) {
  const button = make(
    "button",
    { "type": "button", "value": id, "aria-pressed": String(isOpen) },
    make("b", {}, title),
    make("b", { "class": "verdict", "data-look": colourOf(verdict, isOld) }, t(verdict)),
    make("span", { class: "finding" }, finding),
    make("small", {}, time),
  );
  button.addEventListener("click", () => {
    opened = id;
    draw();
    find("#audited [aria-pressed=true]").focus();
  });
  return button;
}

/**
 * The records also agree if every buyer got an error. Only the round's judge has seen the responses, so its
 * verdict replaces a pass. Damage from repeated requests has its own entry.
 * @type {(report: Record<string, any>, round?: Round) => Judgement}
 */
function judge(report, round) {
  const isOverruled = ["unsure", "bad"].includes(lookOfRound(round)) && !round?.result?.storm?.double_charged;
  return round && isOverruled && report.verdict === "pass"
    ? { verdict: round.result?.verdict ?? "unknown", finding: describe(round, "", "") }
    : { verdict: report.verdict, finding: findingOf(report) };
}

/** @type {(report: Record<string, any>) => string} */
function findingOf(report) {
  const { verdict, sold, capacity, oversold, double_charged: extra } = report;
  if (verdict === "unknown") return t(SUMMARIES.unknown);
  const damage = [
    oversold ? t("Oversold: {0}.", oversold) : describeWrongStock(report),
    extra && t("Extra charges: {0}.", extra),
  ]
    .filter(Boolean)
    .join(" ");
  const otherwise = verdict === "pass" ? t("No damage.") : t("The audit has found a broken promise.");
  return `${t("Seats: {0}. Sold: {1}.", capacity, sold)} ${damage || otherwise}`;
}

/** @type {(id: string, promise: string, audit: Audit) => HTMLElement} */
function drawPromise(id, promise, { report, isOld }) {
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
    harm(t("extra charges"), report.double_charged),
    harm(t("charged, no ticket"), report.charged_without_ticket),
    harm(t("ticket, no charge"), report.ticket_without_charge),
    figure(t("stale tokens refused"), report.stale_tokens_rejected),
  ];
}
