// Reads the shop's events, tells those of experiments from those of users, and gives each a title.
//
// Each experiment creates its own events, and only their ids and names say so.

import { ask, freshKey } from "../api.js";
import { halfOf, settingsOf, testedIn } from "../strategies.js";
import { sideBySide } from "../verdicts.js";
import { LANGUAGE, t } from "../words.js";
import { labelOf, parseName } from "./labels.js";
import { succeeded } from "./notice.js";

/**
 * @typedef {import("./rounds.js").Round} Round
 * @typedef {import("../verdicts.js").Experiment} Judged
 * @typedef {Record<"capacity" | "available" | "held" | "sold" | "oversold" | "returned", number> & {
 *   id: string,
 *   name: string,
 *   price: import("../price.js").Money,
 *   resell_cancelled?: boolean,
 *   created_at: string,
 * }} Event
 */

/** @type {Event} The box office creates this event with its first purchase, which needs no token. */
export const EXAMPLE = {
  id: "example-gala",
  name: "Opening gala",
  capacity: 100,
  available: 100,
  held: 0,
  sold: 0,
  oversold: 0,
  returned: 0,
  price: { amount_minor: 4900, currency: "EUR" },
  created_at: new Date(0).toISOString(),
};
const EXAMPLE_NAMES = [EXAMPLE.name, "The last ticket"];

/**
 * Each pattern is for the id and the name of an event, with a space between them. A scenario in the name
 * replaces the title.
 */
const EXPERIMENTS = [
  { pattern: /^round\d+-\S+ Round \d+ \S+ /, title: "A round" },
  { pattern: /^room-(?<seats>\S+)-\w+ Last Ticket$/, title: "Sale to the phones" },
  { pattern: /^scene-\S+ Step by step(:|$)/, title: "Step by step" },
  { pattern: /^talk-\w+ Last Ticket(:|$)/, title: "A sale of the talk" },
  { pattern: /^gala-[\da-f]{3}([\da-f]{5})? Gala$/, title: "A test of the lock cluster" },
  { pattern: /^(lab|round0)-\S+ Gala(:|$)/, title: "A sale of a lab" },
];

/** @type {(event: Event) => import("./labels.js").Experiment | undefined} */
export function experimentOf({ id, name }) {
  for (const { pattern, ...experiment } of EXPERIMENTS) {
    const match = pattern.exec(`${id} ${name}`);
    if (match) return parseName(name) ?? { ...experiment, tests: "seats", settings: match.groups };
  }
  return undefined;
}

/** @type {(event: Event) => boolean} Rounds create more events for repeated requests. Menus omit them. */
export const isListed = ({ id }) => !/^(storm|probe)-/.test(id);

/** @param {Event} event */
export const isOfUser = (event) => isListed(event) && !experimentOf(event);

/** @type {(eventId: string) => boolean} The box office, a lab or the load test may have run that round. */
const isOfRound = (eventId) => /^round\d+-/.test(eventId);

/** @param {Event} event Its date is left out if it was created today. */
export function timeOf(event) {
  const created = new Date(event.created_at);
  const isToday = created.toDateString() === new Date().toDateString();
  return created.toLocaleString(LANGUAGE, { dateStyle: isToday ? undefined : "short", timeStyle: "medium" });
}

/** @type {() => Promise<Round[]>} The newest first. The box office forgets them when it restarts. */
export const readRounds = async () => (await ask("GET", "/v1/rounds")).body?.rounds ?? [];

/** @type {() => Promise<Judged[]>} The box office forgets them when it restarts. */
export const readVerdicts = async () => (await ask("GET", "/v1/experiments")).body?.experiments ?? [];

/**
 * Creates the event of an experiment whose purchases have these headers. By its id, the box office knows that
 * it must judge them.
 * @type {(scenario: string, capacity: number, headers: Record<string, string>) => Promise<string | undefined>}
 */
export async function createExperiment(scenario, capacity, headers) {
  const body = {
    // The picture of the Raft log has little room for it.
    id: `lab-${freshKey().slice(0, 5)}`,
    name: `Gala: ${settingsOf(scenario, headers)}`,
    capacity,
    price: EXAMPLE.price,
  };
  return succeeded(await ask("POST", "/v1/events", { body })) ? body.id : undefined;
}

/**
 * Reads an event. Until its first purchase, the example is read as an event with only free seats.
 * @param {string} id
 * @param {number} [timeoutMs]
 * @returns {Promise<{ ok: boolean, status: number, words: string, body: Event }>}
 */
export async function readEvent(id, timeoutMs) {
  if (id !== EXAMPLE.id) return ask("GET", `/v1/events/${encodeURIComponent(id)}`, { timeoutMs });
  // Unlike the event's own route, the list does not fill the browser's console with the error 404.
  const response = await ask("GET", `/v1/events?prefix=${id}`, { timeoutMs });
  /** @type {Event[]} */
  const found = response.body?.events ?? [];
  return { ...response, body: found.find((event) => event.id === id) ?? EXAMPLE };
}

/**
 * Replaces the names that the shop has chosen. Those of users stay as they are.
 * @type {(event: Event, report?: Record<string, any>) => string}
 */
export function titleOf(event, report) {
  const { id, name } = event;
  const experiment = experimentOf(event);
  if (experiment) return labelOf(experiment, report);
  return id.startsWith("example-") && EXAMPLE_NAMES.includes(name) ? t(name) : name;
}

/**
 * Describes the stock that a lost write leaves. Returns "" if the seats add up.
 * @type {(stock: Record<string, any>) => string}
 */
export function describeWrongStock({ capacity, available, held, sold }) {
  const taken = sold + held;
  if (taken + available === capacity) return "";
  return t(
    "Wrong stock: {0} taken + {1} free = {2}, not {3}.",
    taken,
    available,
    taken + available,
    capacity,
  );
}

/** @type {(event: Event) => string} A load test's sale can have the events "round0-…", "round1-…" and so on. */
export const saleOf = (event) => (experimentOf(event) ? event.id.replace(/^round\d+-/, "round0-") : event.id);

/** @type {(event: Event, all: Event[]) => boolean} */
export const isOneOfSeveral = (event, all) =>
  all.some((it) => it.id !== event.id && saleOf(it) === saleOf(event));

/**
 * Keeps the event with the most lost writes of each sale, so that a lucky one does not hide the damage.
 * @type {(events: Event[]) => Event[]}
 */
function worstOfEachSale(events) {
  const lostWrites = (/** @type {Event} */ it) => Math.abs(it.sold + it.held + it.available - it.capacity);
  /** @type {Map<string, Event>} */
  const worst = new Map();
  for (const event of events) {
    const other = worst.get(saleOf(event));
    if (!other || lostWrites(event) > lostWrites(other)) worst.set(saleOf(event), event);
  }
  return [...worst.values()];
}

/**
 * Returns the latest run with buyers of each experiment and protection. The first group has the sides of the
 * newest experiment.
 * @type {(newestFirst: Event[], rounds: Round[], verdicts: Judged[]) => Event[][]}
 */
export function lastExperiments(newestFirst, rounds, verdicts) {
  const roundOf = (/** @type {Event} */ { id }) => rounds.find((round) => round.event_id === id);
  /** @param {Event} event Rounds are about seats or about money, and run alone or as a pair. */
  function kindOf(event) {
    const round = roundOf(event);
    if (event.id.startsWith("talk-")) return "talk";
    if (!round || round.request.is_benchmark) return experimentOf(event)?.title;
    const isPaired = Boolean(round.request.then) || rounds.some(({ next }) => next === round.id);
    return [round.request.clicks, isPaired].join();
  }
  /**
   * A run replaces the earlier one with the same setup. That includes the payment keys, which can cause damage
   * under any lock. An interrupted scene has no verdict, so it replaces none that has one, or that sold twice.
   * @param {Event} event
   */
  function setupOf(event) {
    const isJudged = verdicts.some((it) => it.event_id === event.id);
    const isOpen = event.id.startsWith("scene-") && !isJudged && event.sold + event.held < 2;
    const keys = experimentOf(event)?.settings?.keys;
    // The stock does not show whether a fresh key has charged twice, so each such scene stays.
    return isOpen && keys === "fresh" ? event.id : [titleOf(event), keys, isOpen].join();
  }
  const events = worstOfEachSale(
    newestFirst.filter((it) => experimentOf(it) && (it.sold || it.held || isOfRound(it.id))),
  );
  const kinds = [...new Set(events.map(kindOf))];
  const latest = new Map([...events].reverse().map((event) => [setupOf(event), event]));
  return kinds.flatMap((kind) => {
    const runs = events.filter((event) => kindOf(event) === kind);
    const sides = lastSides(runs, roundOf);
    const others = runs.filter((event) => latest.get(setupOf(event)) === event && !sides.includes(event));
    return others.length ? [sides, others] : [sides];
  });
}

/**
 * Returns the newest of these events, or both sides if its experiment compares two.
 * @type {(events: Event[], roundOf: (event: Event) => Round | undefined) => Event[]}
 */
function lastSides(events, roundOf) {
  const [last, previous] = events;
  if (roundOf(last)) {
    const rounds = events.flatMap((event) => roundOf(event) ?? []).reverse();
    const sides = sideBySide(rounds, (request) => halfOf(testedIn(request)));
    return sides.flatMap((side) => events.filter(({ id }) => id === side?.event_id));
  }
  // Skip repetitions of the last side.
  const others = events.filter((it) => it.capacity === last.capacity && titleOf(it) !== titleOf(last));
  // The load test runs three sides, and its last two would hide the damage.
  const opposite = others.find((it) => it.id.startsWith("round") && halfOfEvent(it) !== halfOfEvent(last));
  const before = opposite ?? others[0] ?? previous;
  return before?.capacity === last.capacity ? [before, last] : [last];
}

/** @param {Event} event */
function halfOfEvent(event) {
  const experiment = experimentOf(event);
  return halfOf(experiment?.settings?.[experiment.tests] ?? "");
}
