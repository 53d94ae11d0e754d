// The panel "Distance": delays the messages between the lock nodes, and measures what that costs, as lab 3
// does.
//
// The delay stays when the panel is closed, so that the other views can be tried with it. The line of states
// shows it meanwhile.

import { ask, freshKey } from "../api.js";
import { make, ms, say } from "../dom.js";
import * as faults from "../faults.js";
import { icon, line, picture } from "../pictures/draw.js";
import { lookOf } from "../verdicts.js";
import { enable, fill, find, onPress, whileShown } from "../view.js";
import { t } from "../words.js";
import { createExperiment } from "./catalog.js";
import { succeeded } from "./notice.js";
import { play } from "./rounds.js";

/** @typedef {{ strategy: string, charge_strategy: string }} Protection */
/**
 * @typedef {number | "unknown" | "running"} Figure It is unknown if a buyer got no ticket, or if the delay
 *   has changed.
 */
/**
 * @typedef {{
 *   name: string,
 *   delayMs: number,
 *   radio: HTMLInputElement,
 *   cells: HTMLElement[],
 *   figures: Figure[][],
 * }} Place
 */

const POINT = "raft.round-trip";
const REFRESH_MS = 1000;
/** The buyers who come one by one. There is a seat for each. */
const ONE_BY_ONE = 5;
/** The buyers who come at once. There is a seat for each. */
const AT_ONCE = 30;
/** @type {Protection[]} Three locks, and the control with none. */
const PROTECTIONS = [
  { strategy: "raft", charge_strategy: "raft" },
  { strategy: "atomic", charge_strategy: "unique" },
];
const COLUMNS = [
  { measure: fastestPurchase, format: ms },
  { measure: salesPerSecond, format: Math.round },
];

/** @type {Place[]} Each has a figure for each column and each protection, once it is measured. */
const places = Object.entries({
  "No delay": 0,
  "One building": 2,
  "One region": 30,
  "Two continents": 80,
}).map(([name, delayMs]) => ({
  name,
  delayMs,
  radio: make("input", { type: "radio", name: "distance" }),
  cells: COLUMNS.map(() => make("td")),
  figures: [],
}));
const chip = make("li", { id: "chip-distance", class: "unsure" });
/**
 * The changes of the delay wait for each other: two requests at the same time could arrive in the other
 * order.
 */
let lastChange = Promise.resolve();
let changing = 0;
let isMeasuring = false;

/**
 * Returns the place whose delay all nodes have. A delay that was set from a shell may fit none.
 * @param {{
 *   rule?: { effect: string, percent: number, scope?: string },
 *   armed: number,
 *   instances: number,
 * }} [point]
 */
function placeOf(point) {
  if (!point?.rule) return point && places[0];
  const { effect, percent, scope } = point.rule;
  const isEverywhere = point.armed === point.instances && percent === 100 && !scope;
  return places.find(({ delayMs }) => isEverywhere && effect === `delay=${delayMs}ms`);
}

/** Asks the shop, because another tab or a lab can change the delay. */
async function currentPlace() {
  const { body } = await ask("GET", "/v1/faults");
  return placeOf(body?.points?.find((/** @type {{ point: string }} */ { point }) => point === POINT));
}

/** @param {Place} place */
function choose({ delayMs }) {
  changing++;
  lastChange = lastChange.then(async () => {
    await faults.set(POINT, delayMs && { effect: `delay=${delayMs}ms` });
    await faults.refresh();
    changing--;
    draw();
  });
}

/**
 * Measures one figure after the other, and stops at the first that is unknown.
 * @param {Place} place
 */
async function measureAt(place) {
  /** @type {Figure[][]} */
  const figures = COLUMNS.map(() => []);
  place.figures = figures;
  for (const [column, { measure }] of COLUMNS.entries()) {
    // The control comes first, because it has a figure even if the lock cluster is down.
    for (const [at, protection] of [...PROTECTIONS.entries()].reverse()) {
      figures[column][at] = "running";
      draw();
      const figure = await measure(protection);
      figures[column][at] = (await currentPlace()) === place ? figure : "unknown";
      const wasCleared = place.figures !== figures;
      if (wasCleared || figures[column][at] === "unknown") return;
    }
  }
}

/**
 * Other work on the computer only adds time, so the fastest purchase is the least disturbed.
 * @param {Protection} protection
 * @returns {Promise<Figure>} milliseconds
 */
async function fastestPurchase({ strategy, charge_strategy: chargeStrategy }) {
  const strategies = { "lock-strategy": strategy, "charge-strategy": chargeStrategy };
  const eventId = await createExperiment("speed", ONE_BY_ONE, strategies);
  if (!eventId) return "unknown";
  const times = [];
  while (times.length < ONE_BY_ONE) {
    const response = await ask("POST", "/v1/purchases", {
      headers: { "idempotency-key": freshKey(), ...strategies },
      body: { buyer: "Ana", items: [{ event_id: eventId, quantity: 1 }], card: "card_ok" },
    });
    if (!succeeded(response) || response.status !== 201) return "unknown";
    times.push(response.ms);
  }
  return Math.min(...times);
}

/**
 * The box office sends these buyers, because a browser sends only six requests at a time.
 * @param {Protection} protection
 * @returns {Promise<Figure>}
 */
async function salesPerSecond(protection) {
  const response = await play({ ...protection, capacity: AT_ONCE, buyers: AT_ONCE, is_benchmark: true });
  const result = response.body?.result;
  return lookOf(result) === "good" && result?.sold === AT_ONCE ? result.purchases_per_s : "unknown";
}

function draw() {
  const point = faults.stateOf(POINT);
  for (const place of places) {
    if (!changing) place.radio.checked = place === placeOf(point);
    place.radio.disabled = !point || isMeasuring;
  }
  enable(find("#measure"), Boolean(placeOf(point)) && !isMeasuring);
  if (point?.rule) {
    say(chip, t("round trip: +{0}", point.rule.effect.replace(/^\w+=([\d.]+)/, "$1 ")));
    find("#chips").append(chip);
  } else chip.remove();
  COLUMNS.forEach((_, column) => drawBars(column));
}

/** @param {number} column Its bars have one scale. */
function drawBars(column) {
  const largest = Math.max(
    ...places.flatMap(({ figures }) => figures[column] ?? []).map((figure) => Number(figure) || 0),
  );
  for (const { cells, figures } of places) {
    fill(
      cells[column],
      PROTECTIONS.map(({ strategy }, at) => {
        const figure = figures[column]?.[at];
        const bar = make("i", { class: strategy });
        const isKnown = typeof figure === "number";
        bar.style.setProperty("--share", isKnown ? figure / largest : 0);
        const words = isKnown
          ? COLUMNS[column].format(figure)
          : ({ running: "…", unknown: t("unknown") }[figure] ?? "?");
        return make(
          "p",
          {},
          make("span", { class: "sr" }, `${strategy}: `),
          bar,
          make("b", { class: !isKnown && "empty" }, words),
        );
      }),
    );
  }
}

async function showRoundTrip() {
  const { body } = await ask("GET", "/v1/cluster");
  /** @type {{ round_trip_ms: number | null }[]} */
  const measured = body?.round_trips ?? [];
  const times = measured.flatMap(({ round_trip_ms: time }) => time ?? []);
  const words = t(
    "Measured round trip to the nearest member: {0}",
    times.length ? ms(Math.min(...times)) : "?",
  );
  say(find("#round-trip"), faults.stateOf(POINT) ? words : t("This shop cannot delay the messages."));
}

/** @param {number} step The nodes are further apart with each step. */
function drawNodes(step) {
  const gap = [50, 66, 98, 140][step];
  const nodes = picture(
    "",
    [line(`M${-gap} 0H${gap}`, "soft dotted"), ...[-gap, 0, gap].map((x) => icon("member", x, 0))],
    [-166, -26, 332, 52],
  );
  nodes.setAttribute("aria-hidden", "true");
  return nodes;
}

/** Removes the figures, and ends a measurement. */
export function clear() {
  for (const place of places) place.figures = [];
  draw();
}

export function start() {
  places.forEach((place, step) => {
    place.radio.addEventListener("change", () => choose(place));
    const name = make(
      "span",
      {},
      t(place.name),
      " ",
      make("small", {}, t("round trip: +{0}", ms(place.delayMs))),
    );
    const label = make("label", { class: "check" }, place.radio, name, drawNodes(step));
    find("#distance tbody").append(make("tr", {}, make("th", { scope: "row" }, label), ...place.cells));
  });
  onPress(find("#measure"), async () => {
    isMeasuring = true;
    draw();
    await lastChange;
    const place = await currentPlace();
    if (place) await measureAt(place);
    isMeasuring = false;
    draw();
  });
  faults.onChange(draw);
  draw();
  whileShown(find("#distance"), REFRESH_MS, showRoundTrip);
}
