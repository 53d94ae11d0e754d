// The stage: sends buyers without and with a lock, and shows each sale of the shop: to this page, to a shell or to a phone.

import { ask, freshKey } from "./api.js";
import { listen } from "./cluster.js";
import { byId, make, say, switchTheme, refuseSeparators } from "./dom.js";
import * as faults from "./faults.js";
import { showLab } from "./lab.js";
import { Lane } from "./lane.js";
import * as log from "./log.js";
import * as money from "./money.js";
import { lookOf, play } from "./rounds.js";
import * as steps from "./steps.js";
import * as timeline from "./timeline.js";
import { succeeded, whileShown } from "./view.js";
import { t, translate } from "./words.js";

/** These strategies can sell a seat twice. Their rounds are on the left. */
const WEAK = ["none", "process", "raft-unfenced", "raft-early", "redis"];
const SAFE = ["raft", "raft-global", "atomic", "optimistic", "row", "advisory", "etcd", "consul"];
const FAULTS_REFRESH_MS = 2000;
const KEPT_EVENTS = 40;
const lanes = [WEAK, SAFE].map((strategies) => new Lane(strategies, strategies === SAFE, (lane) => run([lane])));
const rounds = new Map();
const sales = new Map();
let clearedAt;

const newestFirst = () => [...rounds.values()].sort((a, b) => b.started_at.localeCompare(a.started_at));
const aboutSeats = () => newestFirst().filter((round) => !money.isDoubleClick(round));
const laneOf = (strategy) => lanes[WEAK.includes(strategy) ? 0 : 1];

// --- rounds ---

/** Reads all rounds, and shows the newest one of each side. */
async function readRounds() {
  const { ok, body } = await ask("GET", "/v1/rounds");
  if (!ok) return;
  const isRunning = (id) => rounds.get(id)?.status === "running";
  // After a restart, the front door does not know its old rounds. A round that was interrupted has no result.
  for (const id of rounds.keys()) if (isRunning(id) && !body.rounds.some((round) => round.id === id)) rounds.delete(id);
  for (const round of body.rounds) if (!rounds.has(round.id) || isRunning(round.id)) rounds.set(round.id, round);
  for (const lane of lanes) {
    const newest = aboutSeats().find((round) => laneOf(round.request.strategy) === lane);
    if (newest) showRound(newest);
  }
  showScores();
}

function receiveRound(round) {
  const isNew = !rounds.has(round.id);
  rounds.set(round.id, round);
  if (!money.isDoubleClick(round)) showRound(round);
  showScores();
  // The round before, or its last message, was missed if the next one started at once.
  if (isNew) readRounds();
}

function showRound(round) {
  const { strategy, capacity } = round.request;
  const lane = laneOf(strategy);
  show(lane, round.event_id, strategy, capacity, round.started_at);
  if (lane.eventId === round.event_id) lane.report(round, lane === lanes[0] && byId("send").elements.guess.value);
}

/** Shows an event, except if the lane shows one that began later. */
function show(lane, eventId, strategy, capacity, since) {
  if (lane.since > since || lane.dismissed === eventId) return;
  lane.since = since;
  lane.open(eventId, strategy, capacity);
  lane.add(sales.get(eventId) ?? []);
  showTimeline();
}

function showScores() {
  money.show(newestFirst());
  const rows = aboutSeats().map(({ request, event_id: event, status, result }) => {
    const { strategy, buyers, capacity } = request;
    const numbers = result ? [result.sold, result.oversold, Math.round(result.purchases_per_s)] : [t(status), "", ""];
    const audit = make("a", { href: `/workbench?event=${event}#audit` }, t(result?.verdict ?? "Audit"));
    const cells = [buyers, capacity, ...numbers, audit].map((value) => make("td", {}, value));
    return make("tr", { class: lookOf(result) === "bad" ? "alarm" : "" }, make("th", { scope: "row" }, strategy), ...cells);
  });
  byId("score-rows").replaceChildren(...rows);
  byId("no-score").hidden = rows.length > 0;
}

/** Runs a round for each of these lanes, one after the other: two at the same time would slow each other down. */
async function run(which) {
  const form = byId("send").elements;
  if (!byId("send").reportValidity()) return;
  setBusy(true);
  const strategies = which.map((lane) => lane.strategy);
  for (const lane of which) {
    lane.clear(Number(form.capacity.value));
    say(lane.status, t("Waiting for the other round…"));
  }
  for (const strategy of strategies) {
    if (!succeeded(await play({ strategy, capacity: Number(form.capacity.value), buyers: Number(form.buyers.value) }))) break;
  }
  await readRounds();
  for (const lane of which) if (!lane.eventId) lane.clear();
  setBusy(false);
}

function setBusy(isBusy) {
  for (const button of [byId("send-both"), ...lanes.map((lane) => lane.button)]) button.disabled = isBusy;
}

/** Empties the stage when the presenter has cleared it, in this tab or in another one. */
function receiveCleared(at) {
  if (at && clearedAt !== undefined && at !== clearedAt) {
    rounds.clear();
    sales.clear();
    for (const lane of lanes) {
      lane.select.selectedIndex = 0;
      lane.clear();
    }
    byId("send").reset();
    log.clear();
    showScores();
    showPanel();
  }
  clearedAt = at;
}

// --- sales ---

function addSales(list) {
  for (const sale of list) {
    if (!sales.has(sale.event_id)) {
      sales.set(sale.event_id, []);
      if (sale.event_id.startsWith("room-")) showRoom(sale.event_id);
    }
    sales.get(sale.event_id).push(sale);
  }
  for (const old of [...sales.keys()].slice(0, -KEPT_EVENTS)) sales.delete(old);
  for (const lane of lanes) lane.add(list);
  showTimeline();
}

function showTimeline() {
  if (byId("timeline").closest("[hidden]")) return;
  lanes.forEach((lane, at) => timeline.draw(byId(`race-${at}`), lane.sales.values()));
}

// --- phones ---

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
  const { ok, body } = await ask("GET", `/v1/events/${id}`);
  const strategy = id.slice("room-".length, id.lastIndexOf("-"));
  if (!ok) return;
  const lane = laneOf(strategy);
  show(lane, id, strategy, body.capacity, body.created_at);
  if (lane.eventId === id) say(lane.status, t("The room buys."));
}

// --- panels ---

function receiveLab(lab) {
  showLab(lab);
  showPanel();
}

function showPanel() {
  for (const menu of ["#views", "#tabs"]) {
    const links = [...document.querySelectorAll(`${menu} a`)];
    const chosen = links.find((link) => link.hash === location.hash) ?? links[0];
    for (const link of links) {
      byId(link.hash.slice(1)).hidden = link !== chosen;
      link.ariaCurrent = link === chosen;
    }
  }
  if (["#cluster", "#faults", "#log"].includes(location.hash)) faults.refresh();
  if (location.hash === "#phones") for (const code of document.querySelectorAll(".qr")) code.src = `/qr.svg?origin=${encodeURIComponent(location.origin)}`;
  showTimeline();
}

translate();
switchTheme();
refuseSeparators();
for (const part of [faults, money, log, steps]) part.start();
for (const id of ["cluster", "faults", "log"]) whileShown(byId(id), FAULTS_REFRESH_MS, faults.refresh);
byId("clear").addEventListener("click", async () => succeeded(await ask("DELETE", "/v1/stage")));
byId("lanes").addEventListener("change", showTimeline);
byId("lanes").append(...lanes.map((lane) => lane.card));
byId("send").addEventListener("submit", (event) => { event.preventDefault(); run(lanes); });
byId("slowly").addEventListener("click", () => lanes.forEach((_, at) => timeline.playSlowly(byId(`race-${at}`))));
for (const button of document.querySelectorAll("#phones [value]")) button.addEventListener("click", () => sellToRoom(button.value));
say(byId("address"), `${location.host}/buy`);
byId("unreachable").hidden = !/^(localhost|127\.|\[::1\])/.test(location.hostname);
addEventListener("hashchange", showPanel);
addEventListener("resize", showTimeline);
showPanel();
listen({ open: readRounds, cleared: receiveCleared, lab: receiveLab, round: receiveRound, sales: addSales });
