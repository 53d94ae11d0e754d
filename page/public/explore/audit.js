// The view "Audit": the verdicts on the latest run of each experiment and protection, and on the user's own
// event. For one of them, it shows the figures and each promise. A promise opens to show the evidence.

import { ask } from "../api.js";
import { look, make, say } from "../dom.js";
import { on } from "../live.js";
import { fill, find, whileShown } from "../view.js";
import { LANGUAGE, t } from "../words.js";
import {
  EXAMPLE,
  experimentOf,
  isOfUser,
  isOneOfSeveral,
  lastExperiments,
  readEvent,
  readRounds,
  readVerdicts,
  timeOf,
  titleOf,
} from "./catalog.js";
import { chosen, menu } from "./events.js";
import { onSubmit } from "./forms.js";
import { readHistory } from "./history.js";
import { dismiss, sayWhy, succeeded } from "./notice.js";
import { colourOf, describeVerdict, drawFigures, drawPromises } from "./report.js";
import { isComplete } from "../verdicts.js";

/**
 * @typedef {import("./catalog.js").Event} Event
 * @typedef {{ id: string, event?: Event, time: string, isEarlier?: boolean }} Subject
 * @typedef {import("./rounds.js").Round} Round
 * @typedef {import("./report.js").Judgement} Judgement
 * @typedef {{ title: string, report: import("./report.js").Report, readAt: string, isOld?: boolean }} Reading
 * @typedef {Subject & Judgement & Reading} Audit
 */

const REFRESH_MS = 1000;
const TIMEOUT_MS = 3000;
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
  for (const experiment of ["round", "scene", "lab"]) {
    on(experiment, () => {
      newest.mustRepeat ||= !opened;
    });
  }
  on("open", () => {
    newest.mustRepeat ||= Boolean(find("#report").hidden);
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
  const [rounds, verdicts] = [await readRounds(), await readVerdicts()];
  const isRunning = rounds.some(({ status }) => status === "running");
  const list = await readHistory();
  const { events } = list;
  // Half a round could pass, so an experiment gets no verdict before its end.
  const experiments = isRunning ? [] : lastExperiments(events, rounds, verdicts);
  const subjects = isRunning && !opened ? [] : await findSubjects(events, experiments, rounds);
  const responses = await Promise.all(
    subjects.map(({ id }) => ask("GET", `/v1/audit/${encodeURIComponent(id)}`)),
  );
  if (reading !== newest) return;

  const failure = responses.find(({ ok, status }) => !ok && status !== 404 && status !== 400);
  if (failure) return showState(failure);
  // A mistyped id is reported only while it is the user's question.
  if (responses.some(({ ok }, at) => !ok && subjects[at].id === opened)) {
    succeeded({ ok: false, status: 404, words: t("No event has the id “{0}”.", opened) });
    own = listedOwn;
    opened = "";
    return read();
  }
  listedOwn = own;
  const readAt = new Date().toLocaleTimeString(LANGUAGE);
  const audits = responses.flatMap(({ ok, body }, at) => {
    if (!ok) return [];
    const { id, event } = subjects[at];
    const name = event ? titleOf(event, body) : id;
    const title = event && isOneOfSeveral(event, events) ? t("{0}, one of several events", name) : name;
    const round = rounds.find((it) => it.event_id === id);
    const judged = verdicts.find((it) => it.event_id === id);
    const verdict = describeVerdict(body, { experiment: event && experimentOf(event), judged, round });
    return { ...subjects[at], ...verdict, title, report: body, readAt };
  });
  // A sale that has ended since the verdicts were read gets its own with the next reading.
  const hasMissedVerdict = JSON.stringify(verdicts) !== JSON.stringify(await readVerdicts());
  if (reading !== newest) return;
  const isFinal =
    !isRunning &&
    list.ok &&
    audits.length &&
    audits.every(({ report }) => isComplete(report)) &&
    !hasMissedVerdict;
  reading.mustRepeat ||= !isFinal;
  if (!audits.length) {
    const why = isRunning
      ? "The buyers are still buying. The audit follows…"
      : "Nothing was sold yet. Send the buyers, or buy a ticket.";
    return showState(list.ok ? { words: t(why) } : list);
  }
  // The experiments are missing from this list.
  if (!list.ok) succeeded(list);
  reading.audits = audits;
  const wasHidden = find("#report").hidden;
  showState({ words: "" });
  draw();
  if (wasHidden) find("#audited [aria-pressed=true]").scrollIntoView({ block: "nearest" });
}

/** @type {(events: Event[], experiments: Event[][], rounds: Round[]) => Promise<Subject[]>} */
async function findSubjects(events, experiments, rounds) {
  /** @type {(event: Event) => Subject} */
  const subjectOf = (event) => ({ id: event.id, event, time: timeOf(event) });
  const sides = experiments.flatMap((experiment, at) =>
    experiment.flatMap((event) =>
      auditedIds(event, rounds).map((id) => ({ ...subjectOf(event), id, isEarlier: at > 0 })),
    ),
  );
  const id = own || events.find(isOfUser)?.id;
  if (!id || sides.some((side) => side.id === id)) return sides;
  const { ok, body } = await readEvent(id, TIMEOUT_MS);
  if (ok && body === EXAMPLE) return sides;
  // The audit also responds while inventory is down.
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
    audits.find(({ report, isEarlier }) => report.verdict === "fail" && !isEarlier) ??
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
  fill(find("#audit-figures"), drawFigures(report));
  fill(find("#promises"), drawPromises(report, isOld));
}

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
