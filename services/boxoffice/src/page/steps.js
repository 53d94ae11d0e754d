// Ana and Ben, step by step. The buttons release real requests, which wait inside the services; the view shows what they report.

import { ask } from "./api.js";
import { figure, make, say } from "./dom.js";
import { PAGE, on } from "./live.js";
import { dismiss, succeeded } from "./notice.js";
import { STEPS, buyersOf, decidingLine, describeAnswer, describeStep, hasLock, isAboutSeats, questionOf, resultOf } from "./scene.js";
import { statement } from "./statement.js";
import { enable, fill, find, onPress } from "./view.js";
import { t } from "./words.js";

/**
 * @typedef {import("./scene.js").Scene} Scene
 * @typedef {import("./scene.js").Setup} Setup
 * @typedef {import("./scene.js").Column} Column
 */

/** @type {Column} */
const NOT_STARTED = { started: 0, steps: [], numbers: [], sql: null, keep_alive: "normal", loses_reply: false, answer: null };
const view = find("#steps");
const selects = [...view.querySelectorAll("select")];
/** @type {Scene | null} */
let scene = null;
let revision = 0;
/** Clicks are sent one after the other, because their order is the experiment. */
let queue = Promise.resolve();
let queued = 0;

const chosen = () => /** @type {Setup} */ (Object.fromEntries(selects.map(({ name, value }) => [name, value])));
/** @param {string} action */
const button = (action) => find(`[value=${action}]`, view);
/** @param {Column} column */
const isBusy = (column) => !column.answer && (column.steps.length < column.started || column.keep_alive === "stopped");

/** @param {() => Promise<unknown>} work */
function enqueue(work) {
  queued++;
  view.ariaBusy = "true";
  queue = queue.then(work).catch(reportError).then(() => {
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
  const answer = await ask(method, path, { body });
  if (succeeded(answer)) receive(answer.body);
}

const reset = () => send("PUT", `/v1/scene?page=${PAGE}`, chosen());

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
  ({ revision, scene } = newer);
  draw();
}

function draw() {
  const setup = scene?.setup ?? chosen();
  const columns = scene?.columns ?? [NOT_STARTED, NOT_STARTED];
  const names = isAboutSeats(setup) ? buyersOf(setup) : [1, 2].map((click) => t("click {0}", click));
  // The menus label what is on the screen, also if another tab has started it.
  if (!queued) for (const select of selects) select.value = setup[/** @type {keyof Setup} */ (select.name)];
  view.ariaBusy = String(queued > 0 || columns.some(isBusy));
  view.querySelectorAll(".actor").forEach((card, at) => drawColumn(card, setup, columns[at], names[at]));
  drawRow();
  drawLock(setup, columns, names);
  const statements = scene ? scene.statements : [];
  /** @param {string} name */
  const chargesOf = (name) => (statements ? (statements.find(({ buyer }) => buyer === name)?.charges ?? []) : undefined);
  fill(find(".statements", view), (isAboutSeats(setup) ? names : ["Ana"]).map((name) => statement(name, chargesOf(name))));
  enable(button("lose-reply"), columns.some(({ answer, started, loses_reply: loses }) => !answer && !loses && started < STEPS.length));
  drawVote(setup);
}

/**
 * @param {Element} card
 * @param {Setup} setup
 * @param {Column} column
 * @param {string} name
 */
function drawColumn(card, setup, column, name) {
  say(find("h2", card), isAboutSeats(setup) ? name : `Ana, ${name}`);
  say(find("button", card), t("Step {0}", name));
  enable(find("button", card), !column.answer && !isBusy(column));
  fill(find("ol", card), STEPS.map((step, at) => {
    const [words, state] = describeStep(setup, column, at);
    return make("li", { class: at === 0 && column.keep_alive === "expired" ? "expired" : state },
      make("i", { class: "order" }, String(column.numbers[at] ?? "")), make("b", {}, t(step)), make("span", {}, words),
      step === "write" && column.sql ? sqlLine(column.sql, column.steps[at]) : null);
  }));
  say(find(".answer", card), describeAnswer(column));
}

/**
 * @param {string} sql
 * @param {import("./scene.js").Step} write
 */
function sqlLine(sql, write) {
  const conditions = decidingLine(sql, write).flatMap(([keyword, text, hasFailed]) => [" ", make("samp", {}, keyword, hasFailed ? make("mark", {}, text) : text)]);
  return make("code", { title: sql.trim().replace(/\n +/g, "\n") }, ...conditions.slice(1));
}

function drawRow() {
  const columns = Object.entries(scene?.row ?? {}).filter(([name]) => name !== "table");
  fill(find("#row"), columns.length ? columns.map(([name, value]) => figure(name, value ?? "–")) : [figure("\u00a0", scene ? "?" : "–")]);
}

/**
 * @param {Setup} setup
 * @param {Column[]} columns
 * @param {string[]} names
 */
function drawLock(setup, columns, names) {
  const { state, token } = scene?.lock ?? { state: "free" };
  const at = columns.findIndex(({ steps }) => token && steps[0]?.token === token);
  const isExpiring = columns[at]?.keep_alive === "stopped";
  const holder = [names[at], t("token {0}", token)].filter(Boolean).join(", ");
  say(find("#holder"), !hasLock(setup) ? t("no lock") : token ? holder : t(state === "free" ? "free" : "no answer"));
  find("#holder").className = isExpiring ? "expiring" : token ? "held" : "";
  say(button("expire-lock"), t(isExpiring ? "No more keep-alives…" : "Let the lock expire"));
  enable(button("expire-lock"), at >= 0 && !isExpiring && !columns[at].answer && columns[at].started <= STEPS.indexOf("unlock"));
}

/** @param {Setup} setup */
function drawVote(setup) {
  const { yes, no } = scene?.votes ?? { yes: 0, no: 0 };
  say(find("#question"), questionOf(setup));
  fill(find("#tally"), Object.entries({ Yes: yes, No: no }).map(([guess, count]) =>
    make("label", {}, t(guess), make("progress", { value: count, max: yes + no || 1 }), make("b", {}, String(count)))));
  const [result, look] = scene ? resultOf(scene) : ["", ""];
  const hint = !scene ? "No scene is running. Reset starts one." : scene.votes.is_closed ? "The vote is closed." : "Vote at {0}";
  say(find("#result"), result || t(hint, `${location.host}/buy`));
  find("#result").dataset.look = look;
}

/** Returns the menus to their first choices. */
export function clear() {
  if (scene || queued) return;
  for (const select of selects) select.selectedIndex = 0;
  draw();
}

export function start() {
  for (const select of selects) select.addEventListener("change", () => enqueue(reset));
  onPress(find("#reset"), () => enqueue(reset));
  for (const action of ["step-first", "step-second", "expire-lock", "lose-reply"]) onPress(button(action), () => enqueue(() => act(action)));
  // A front door that has restarted has no scene, and no revision yet.
  on("open", () => { revision = 0; });
  on("scene", receive);
  draw();
}
