// The stage: sends buyers without and with a lock, and shows each sale of the shop: to this page, to a shell or to a phone.

import { ask, freshKey } from "./api.js";
import { followQuorum, listen } from "./cluster.js";
import { byId, make, say } from "./dom.js";
import * as faults from "./faults.js";
import { followInvitation, invitation } from "./invitation.js";
import { drawPoll, showLab } from "./lab.js";
import { Lane } from "./lane.js";
import { on } from "./live.js";
import * as buy from "./explore/buy.js";
import * as distance from "./explore/distance.js";
import { describeEmpty, dropForgotten, findForgotten } from "./explore/forgotten.js";
import * as log from "./explore/log.js";
import * as money from "./explore/money.js";
import { dismiss, succeeded } from "./explore/notice.js";
import { followStarts, lookOfRound, play, readAudit } from "./explore/rounds.js";
import * as steps from "./explore/steps.js";
import { LOCK_ALONE, forSeats, halfOf } from "./strategies.js";
import { offerTour } from "./talk/race.js";
import * as timeline from "./timeline.js";
import { sideBySide, stockAddsUp } from "./verdicts.js";
import { fill } from "./view.js";
import { t } from "./words.js";

const KEPT_EVENTS = 40;
const lanes = ["none", LOCK_ALONE].map((preset) => new Lane(preset, (lane) => run([lane])));
const rounds = new Map();
/** The sales to the phones, in the shape of rounds. */
const rooms = new Map();
const sales = new Map();
/** The ids of the rounds that `restoreResult` has brought back. */
const restored = new Set();
let clearedAt;
/** Whether the user has clicked or typed since the page was loaded. */
let hasInteracted = false;

/** Returns those that began after the stage was cleared, the oldest first. A round in progress outlasts "Clear". */
function onStage(all) {
  const began = (round) => Date.parse(round.started_at);
  return [...all].filter((round) => !clearedAt || began(round) >= Date.parse(clearedAt) || restored.has(round.id)).sort((a, b) => began(a) - began(b));
}
const aboutSeats = () => onStage(rounds.values()).filter((round) => !money.isDoubleClick(round) && !round.request.is_benchmark);
const sideOf = ({ strategy }) => halfOf(strategy);
const isRunning = (round) => round?.status === "running";

// --- rounds ---

/** Reads all rounds, and shows them. */
async function readRounds() {
  const running = [...rounds.values()].filter(isRunning);
  const { ok, body } = await ask("GET", "/v1/rounds");
  if (!ok) return;
  // After a restart, the front door does not know its old rounds. A round that was interrupted has no result.
  for (const { id } of running) if (rounds.has(id) && !body.rounds.some((round) => round.id === id)) remember({ ...rounds.get(id), status: "failed", wasInterrupted: true });
  body.rounds.forEach(remember);
  // Without a result, the visitor needs the button that sends the buyers.
  if (location.hash === "#race" && !aboutSeats().length) location.replace("#seats");
  showRounds();
}

function receiveRound(round) {
  const isNew = !rounds.has(round.id);
  remember(round);
  // The round before, or its last message, was missed if the next one started at once.
  if (isNew) readRounds();
  showRounds();
}

/** Messages and answers arrive in any order, so a finished round stays finished. */
function remember(round) {
  if (rounds.has(round.id) && !isRunning(rounds.get(round.id))) return;
  rounds.set(round.id, round);
  if (round.status === "failed") addAudit(round);
}

/** The stream may have missed sales of a round without a result. Only the records have them all. */
async function addAudit(round) {
  const isKept = () => rounds.get(round.id) === round;
  const audit = await readAudit(round, isKept);
  if (!audit || !isKept()) return;
  rounds.set(round.id, { ...round, audit });
  showRounds();
}

function showRounds() {
  const shown = sideBySide(onStage([...aboutSeats(), ...rooms.values()]), sideOf);
  restoreForm(shown.find(Boolean)?.request);
  lanes.forEach((lane, at) => showLane(lane, shown[at], shown[1 - at]));
  const isLeftOver = [...rounds.values()].some((round) => isRunning(round) && !onStage([round]).length);
  say(byId("left-over"), isLeftOver ? t("The cleared round is still running. You can send buyers again when it has ended.") : "");
  showGuess();
  showNextStep();
  showScores();
  showTimeline();
}

/** The halls survive a reload, so the form takes their numbers until the user takes over. */
function restoreForm(request) {
  if (!request || hasInteracted || byId("send").matches(":focus-within")) return;
  for (const name of ["capacity", "buyers"]) {
    const field = byId("send").elements[name];
    // A sale to the phones has no number of buyers, and a round from a shell can exceed the form's limits.
    field.value = request[name] <= Number(field.max) ? request[name] : field.defaultValue;
  }
}

function showLane(lane, round, other) {
  if (!round) {
    const then = isRunning(other) && other.request.then;
    if (then && lanes[sideOf(then)] === lane) {
      if (lane.awaited !== other.id) lane.empty(then.strategy, other.request.capacity, other.id);
    } else {
      if (lane.eventId || lane.awaited) lane.empty(lane.strategy, 0);
      say(lane.status, describeEmpty());
    }
    return;
  }
  if (lane.dismissed === round.event_id) return;
  lane.open(round.event_id, round.request.strategy, round.request.capacity);
  lane.stockAddsUp = Boolean(round.stockAddsUp);
  lane.add(sales.get(round.event_id) ?? []);
  if (rooms.has(round.id)) lane.move();
  lane.earlier.hidden = !other || isRunning(round) || round.next === other.id || onStage([round, other])[0] !== round;
  // The phones are offered only the newest room.
  if (rooms.has(round.id)) say(lane.status, t(onStage(rooms.values()).at(-1) === round ? "The room buys." : "This sale has ended."));
  else lane.report(round, lane === lanes[0] && byId("send").elements.guess.value);
}

/** Asks for a guess only while the left hall does not show the answer. A guess that was made stays. */
function showGuess() {
  const form = byId("send").elements;
  const isAnswered = ["capacity", "buyers"].every((name) => lanes[0].round?.request[name] === Number(form[name].value));
  byId("guess").hidden = isAnswered && !form.guess.value;
}

/** Sums up an oversold hall, and offers what to see next. */
function showNextStep() {
  const { request, result } = lanes[0].round ?? {};
  byId("next-step").hidden = !result?.oversold || Boolean(lanes[1].awaited) || isRunning(lanes[1].round);
  say(byId("damage"), result && request.strategy === "none" ? t("Without a lock, the shop sold {0} tickets instead of {1}.", result.sold, result.capacity) : "");
}

function showScores() {
  money.show(onStage(rounds.values()));
  const rows = aboutSeats().filter(({ status }) => status !== "skipped").reverse().map((round) => {
    const { request, event_id: event, status, result } = round;
    const { strategy, buyers, capacity } = request;
    const counts = result ?? round.audit;
    const numbers = counts ? [counts.sold, counts.oversold] : [t(status), ""];
    const audit = make("a", { href: `/explore?event=${event}#audit` }, t(result?.verdict ?? "Audit"));
    const cells = [buyers, capacity, ...numbers, audit].map((value) => make("td", {}, value));
    return make("tr", { "data-look": lookOfRound(round) }, make("th", { scope: "row" }, strategy), ...cells);
  });
  fill(byId("score-rows"), rows);
  byId("no-score").hidden = rows.length > 0;
}

/** Runs a round for each of these lanes, one after the other: two at the same time would slow each other down. */
async function run(which) {
  const form = byId("send").elements;
  if (!byId("send").reportValidity()) return;
  setBusy(true);
  const [first, then] = which.map(({ strategy }) => forSeats(strategy));
  // The old results stay until the new round replaces them, because the shop may refuse it.
  await play({ ...first, then, capacity: Number(form.capacity.value), buyers: Number(form.buyers.value) });
  await readRounds();
  setBusy(false);
}

function setBusy(isBusy) {
  for (const control of [byId("send-both"), byId("run-again"), ...lanes.flatMap((lane) => [lane.button, lane.select])]) control.disabled = isBusy;
}

/** Empties the stage when the presenter has cleared it, in this tab or in another one. */
function receiveCleared(at) {
  const isNew = at && clearedAt !== undefined && at !== clearedAt;
  // A front door that has restarted does not know the time.
  clearedAt = at ?? clearedAt ?? null;
  if (clearedAt) dropForgotten();
  else findForgotten().then(showRounds);
  if (!isNew) return showRounds();
  restored.clear();
  history.replaceState(null, "");
  for (const kept of [rounds, rooms]) {
    const staying = onStage(kept.values());
    for (const [id, round] of kept) if (!staying.includes(round) && !isRunning(round)) kept.delete(id);
  }
  for (const lane of lanes) lane.empty(lane.preset, 0);
  byId("send").reset();
  for (const view of [buy, distance, log, money, steps]) view.clear();
  dismiss();
  faults.refresh();
  showRounds();
  readRounds();
}

/** The talk clears the stage, and the front door then forgets its rounds. So the browser's history keeps the result for the Back button. */
function saveResult() {
  const finished = lanes.filter((lane) => lane.round?.result);
  history.replaceState({ rounds: finished.map((lane) => lane.round), sales: finished.flatMap((lane) => [...lane.sales.values()]) }, "");
}

function restoreResult() {
  if (!history.state) return;
  for (const round of history.state.rounds) {
    restored.add(round.id);
    remember(round);
  }
  addSales(history.state.sales);
}

// --- sales ---

function addSales(list) {
  for (const sale of list) {
    if (!sales.has(sale.event_id)) sales.set(sale.event_id, []);
    sales.get(sale.event_id).push(sale);
  }
  for (const id of new Set(list.map((sale) => sale.event_id))) if (id.startsWith("room-")) showRoom(id);
  for (const old of [...sales.keys()].slice(0, -KEPT_EVENTS)) sales.delete(old);
  for (const lane of lanes) lane.add(list);
  showTimeline();
}

function showTimeline() {
  if (byId("timeline").closest("[hidden]")) return;
  lanes.forEach((lane, at) => timeline.draw(byId(`race-${at}`), lane.sales.values()));
}

// --- phones ---

function showInvitation() {
  say(byId("address"), invitation.address);
  byId("unreachable").hidden = invitation.isReachable;
  if (location.hash === "#phones") for (const code of document.querySelectorAll(".qr")) code.src = invitation.qrCode;
  drawPoll();
  steps.draw();
}

/** Opens a sale for the phones. The front door takes the strategy from the event's id. */
async function sellToRoom(strategy) {
  if (!byId("send").reportValidity()) return;
  const id = `room-${strategy}-${freshKey()}`;
  const capacity = Number(byId("send").elements.capacity.value);
  const price = { amount_minor: 4900, currency: "EUR" };
  await faults.set("inventory.critical-section", { effect: "delay=1s", scope: id });
  const answer = await ask("POST", "/v1/events", { body: { id, name: "Last Ticket", capacity, price } });
  if (succeeded(answer)) showRoom(id);
}

async function showRoom(id) {
  const seen = sales.get(id)?.length ?? 0;
  if (rooms.has(id)) rooms.get(id).stockAddsUp = false;
  else if (await isRehearsal(id)) return;
  const { ok, body } = await ask("GET", `/v1/events/${id}`);
  const strategy = id.slice("room-".length, id.lastIndexOf("-"));
  if (!ok) return;
  // The stock is evidence only for the sales that were known before it was read.
  if (rooms.has(id) && seen < (sales.get(id)?.length ?? 0)) return;
  rooms.set(id, { id, event_id: id, started_at: body.created_at, request: { strategy, capacity: body.capacity }, stockAddsUp: stockAddsUp(body) });
  showRounds();
}

/** Whether a room has sold nothing since the front door started. The stream also has such a room's sales. */
async function isRehearsal(id) {
  if (!sales.has(id)) return false;
  const { body } = await ask("GET", "/v1/room");
  return sales.get(id)?.every((sale) => sale.read_us / 1000 < Date.parse(body?.cleared_at));
}

// --- panels ---

function receiveLab(lab) {
  showLab(lab);
  document.body.classList.toggle("lab-ended", Boolean(lab?.why));
  showPanel();
}

export function showPanel() {
  showInvitation();
  showTimeline();
}

export function start() {
  byId("clear").addEventListener("click", async () => succeeded(await ask("DELETE", "/v1/stage")));
  byId("lanes").addEventListener("change", showRounds);
  byId("lanes").append(...lanes.map((lane) => lane.card));
  byId("send").elements.capacity.addEventListener("input", () => lanes.forEach((lane) => lane.move()));
  for (const name of ["capacity", "buyers"]) byId("send").elements[name].addEventListener("input", showGuess);
  byId("send").addEventListener("submit", (event) => { event.preventDefault(); run(lanes); });
  byId("slowly").addEventListener("click", () => lanes.forEach((_, at) => timeline.playSlowly(byId(`race-${at}`))));
  for (const button of document.querySelectorAll("#phones [value]")) button.addEventListener("click", () => sellToRoom(button.value));
  for (const link of document.querySelectorAll("a[href^='/#']")) link.addEventListener("click", saveResult);
  offerTour(saveResult);
  for (const name of ["click", "input"]) addEventListener(name, () => { hasInteracted = true; });
  restoreResult();
  followQuorum(showRounds);
  followStarts(receiveRound);
  for (const name of ["open", "error"]) on(name, () => lanes.forEach((lane) => lane.move()));
  followInvitation(showInvitation);
  addEventListener("resize", showTimeline);
  listen({ open: readRounds, cleared: receiveCleared, lab: receiveLab, round: receiveRound, sales: addSales });
}
