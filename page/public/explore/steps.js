// Ana and Ben, step by step. The buttons release real requests, which wait inside the services; the view
// shows what they report.

import { ask } from "../api.js";
import { make, say } from "../dom.js";
import { invitation } from "../invitation.js";
import { PAGE, on } from "../live.js";
import { dismiss, succeeded } from "./notice.js";
import { drawRace } from "../pictures/race.js";
import { drawStackedRace } from "../pictures/race-stacked.js";
import { money } from "../price.js";
import {
  STEPS,
  buyersOf,
  describeResponse,
  describeStep,
  emptyScene,
  hasLock,
  isAboutSeats,
  levelOf,
  namesOf,
  questionOf,
  resultOf,
} from "../scene.js";
import { enable, fill, find, isNarrowerThan, onPress } from "../view.js";
import { t } from "../words.js";

/**
 * @typedef {import("../scene.js").Scene} Scene
 * @typedef {import("../scene.js").Setup} Setup
 * @typedef {import("../scene.js").Column} Column
 */

/** In a window with room for less text, the words of the wide picture would be too small. */
const WIDE_REM = 44;

const view = find("#steps");
const selects = [...view.querySelectorAll("select")];
/** @type {Scene | null} */
let scene = null;
let revision = 0;
/** Whether the shop has dropped the last scene between its first step and its result. */
let wasInterrupted = false;
/** Clicks are sent one after the other, because their order is the experiment. */
let queue = Promise.resolve();
let queued = 0;

const chosen = () =>
  /** @type {Setup} */ (Object.fromEntries(selects.map(({ name, value }) => [name, value])));
/** @param {string} action */
const button = (action) => find(`[value=${action}]`, view);
/** @param {Column} column */
const isBusy = (column) =>
  !column.answer && (column.steps.length < column.started || column.keep_alive === "stopped");

/** @param {() => Promise<unknown>} work */
function enqueue(work) {
  queued++;
  view.ariaBusy = "true";
  queue = queue
    .then(work)
    .catch(reportError)
    .then(() => {
      queued--;
      draw();
    });
}

/**
 * @param {string} method
 * @param {string} path
 * @param {object} body
 */
async function send(method, path, body) {
  const response = await ask(method, path, { body });
  if (succeeded(response)) receive(response.body);
}

const reset = () => send("PUT", `/v1/scene?page=${PAGE}`, chosen());

/**
 * Starts the scene of the menus. Only the seats can have a transaction, so the other menu may return to its
 * first choice.
 * @param {HTMLSelectElement} changed
 */
function choose(changed) {
  const [challenge, protection] = selects;
  if (levelOf(chosen()) && !isAboutSeats(chosen())) {
    (changed === challenge ? protection : challenge).selectedIndex = 0;
  }
  enqueue(reset);
}

/** @param {string} action */
async function act(action) {
  if (!scene) await reset();
  if (scene) await send("POST", "/v1/scene/actions", { action });
}

/** @param {{ revision: number, scene: Scene | null }} newer */
function receive(newer) {
  if (newer.revision < revision) return;
  // A refused action may fit the scene now.
  if (JSON.stringify(newer.scene?.columns) !== JSON.stringify(scene?.columns)) dismiss("scene");
  if (scene) wasInterrupted = !newer.scene && !scene.result && scene.columns.some(({ started }) => started);
  ({ revision, scene } = newer);
  draw();
}

export function draw() {
  // The purchases of an interrupted scene may have been charged.
  const shown = scene ?? { ...emptyScene(chosen()), statements: wasInterrupted ? null : [] };
  const { setup, columns, row } = shown;
  // The menus label what is on the screen, also if another tab has started it.
  if (!queued) for (const select of selects) select.value = setup[/** @type {keyof Setup} */ (select.name)];
  view.ariaBusy = String(queued > 0 || columns.some(isBusy));
  // The presenter chooses the order, so a write is known to be next only after the other one.
  const next = [0, 1].find((at) => columns[1 - at].sql);
  fill(find(".race", view), [(isNarrowerThan(WIDE_REM) ? drawStackedRace : drawRace)(shown, { next })]);
  view.querySelectorAll(".actor").forEach((card, at) => drawActor(card, shown, at));
  const fields = Object.entries(row ?? {}).filter(([name]) => name !== "table");
  say(find("#row"), fields.map(([name, value]) => `${name}=${value}`).join(" ") || (scene ? "?" : ""));
  drawLock(shown);
  enable(
    button("lose-reply"),
    columns.some(({ answer, started, loses_reply: loses }) => !answer && !loses && started < STEPS.length),
  );
  drawVote(shown);
}

/**
 * Shows the button of a request, and how far it has come.
 * @type {(card: Element, scene: Scene, at: number) => void}
 */
function drawActor(card, { setup, columns, statements }, at) {
  const column = columns[at];
  say(find("button", card), t("Step {0}", namesOf(setup)[at]));
  enable(find("button", card), !column.answer && !isBusy(column));
  const steps = STEPS.map((_, step) => describeStep(setup, column, step));
  fill(
    find("ol", card),
    steps.map(([title, state], step) =>
      make(
        "li",
        { class: step === 0 && column.keep_alive === "expired" ? "expired" : state, title },
        make("i", { class: "order" }, String(column.numbers[step] ?? "")),
        make("b", {}, t(STEPS[step])),
      ),
    ),
  );
  const [words, state] = steps.find(([, state]) => state === "refused") ??
    steps[column.started - 1] ?? ["", ""];
  say(find(".doing", card), words);
  find(".doing", card).className = `doing ${state}`;
  say(find(".answer", card), describeResponse(column));

  // Both clicks of Ana use one card, which is shown once.
  const buyer = buyersOf(setup)[at];
  const charges = (statements?.find((it) => it.buyer === buyer)?.charges ?? []).map((it) =>
    make("b", { class: "charge" }, money(it)),
  );
  const willLose = column.loses_reply && !column.answer;
  const empty = make("span", {}, !statements ? "?" : willLose ? t("the reply will be lost") : t("no charge"));
  const statement = [
    make("span", {}, t("{0}’s card:", buyer)),
    ...charges,
    ...(willLose || !charges.length ? [empty] : []),
  ];
  fill(find(".charges", card), at === 0 || isAboutSeats(setup) ? statement : willLose ? [empty] : []);
}

/** @param {Scene} scene */
function drawLock({ setup, columns, lock: { state, token } }) {
  const at = columns.findIndex(({ steps }) => token && steps[0]?.token === token);
  const isExpiring = columns[at]?.keep_alive === "stopped";
  const holder = token
    ? [namesOf(setup)[at], t("token {0}", token)].filter(Boolean).join(", ")
    : t(state === "free" ? "free" : "no answer");
  say(find("#holder"), hasLock(setup) ? t("Lock: {0}", holder) : t("no lock"));
  find("#holder").className = isExpiring ? "expiring" : token ? "held" : "";
  say(button("expire-lock"), t(isExpiring ? "No more keep-alives…" : "Let the lock expire"));
  enable(
    button("expire-lock"),
    at >= 0 && !isExpiring && !columns[at].answer && columns[at].started <= STEPS.indexOf("unlock"),
  );
}

/** @param {Scene} shown */
function drawVote(shown) {
  const { yes, no, is_closed: hasClosed } = shown.votes;
  const isClosed = hasClosed || !shown.has_vote;
  const [result, look] = resultOf(shown);
  say(find("#question"), questionOf(shown.setup));
  // A tally before the result would change the guesses.
  say(
    find("#tally"),
    yes + no === 0 ? "" : result ? t("Votes: {0} yes, {1} no", yes, no) : t("Answers: {0}", yes + no),
  );
  const isInviting = !isClosed && invitation.isReachable;
  const next = shown.columns.every(({ answer }) => answer) ? "" : "Choose who takes the next step.";
  const otherwise = isClosed && yes + no > 0 ? "The vote is closed." : next;
  const start = wasInterrupted
    ? "The last run was interrupted, so its result is unknown. Press a “Step” button to begin again."
    : "Press a “Step” button to begin.";
  const hint = !scene ? start : isInviting ? "Vote at {0}" : otherwise;
  const harm = result ? "" : describeHarm(shown);
  say(find("#result"), result || harm || t(hint, invitation.address));
  find("#result").dataset.look = harm ? "bad" : look;
}

/**
 * The audit waits for the end of both purchases, but the picture is red from the second accepted write on.
 * @param {Scene} scene
 */
function describeHarm({ setup, columns }) {
  // A purchase that ends without a ticket undoes its write.
  const haveBothWritten = columns.every(
    ({ steps, answer }) => steps.some(({ step }) => step === "written") && (!answer || answer === "ticket"),
  );
  if (!haveBothWritten) return "";
  return t(isAboutSeats(setup) ? "Ana and Ben now both hold the seat." : "Each click has saved a purchase.");
}

/** Returns the menus to their first choices. */
export function clear() {
  wasInterrupted = false;
  if (scene || queued) return;
  for (const select of selects) select.selectedIndex = 0;
  draw();
}

export function start() {
  for (const select of selects) select.addEventListener("change", () => choose(select));
  onPress(find("#reset"), () => enqueue(reset));
  for (const action of ["step-first", "step-second", "expire-lock", "lose-reply"]) {
    onPress(button(action), () => enqueue(() => act(action)));
  }
  // A box office that has restarted has no scene, and no revision yet.
  on("open", () => {
    revision = 0;
  });
  on("scene", receive);
  addEventListener("resize", draw);
  draw();
}
