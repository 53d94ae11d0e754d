// Reads the shop's events, tells those of experiments from those of users, and gives each a title.
//
// Each experiment creates its own events, and only their ids and names say so.

import { ask } from "../api.js";
import { LOCK_ALONE, halfOf, testedIn } from "../strategies.js";
import { sideBySide } from "../verdicts.js";
import { LANGUAGE, t } from "../words.js";

/**
 * @typedef {import("./rounds.js").Round} Round
 * @typedef {Record<"capacity" | "available" | "held" | "sold" | "oversold" | "returned", number> & {
 *   id: string,
 *   name: string,
 *   price: import("../price.js").Money,
 *   resell_cancelled?: boolean,
 *   created_at: string,
 * }} Event
 */

/** @type {Event} The front door creates this event with its first purchase, which needs no token. */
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

/** Each pattern is for the id and the name of an event, with a space between them. */
const EXPERIMENTS = [
  { pattern: /^round\d+-\S+ Round \d+ (\S+) /, title: "Round with “{0}” for the seats" },
  { pattern: /^room-(\S+)-\w+ Last Ticket$/, title: "Sale to the phones with “{0}”" },
  { pattern: /^scene-\S+ Step by step$/, title: "Step by step" },
  { pattern: /^talk-\w+ Last Ticket$/, title: "A sale of the talk" },
  { pattern: /^gala-[\da-f]{3}([\da-f]{5})? Gala$/, title: "A test of the lock cluster", hasNoRace: true },
  { pattern: /^lab-\S+ Gala$/, title: "A sale of a lab" },
];
/** @type {Record<string, string[] | undefined>} For rounds in which each buyer clicks once, or twice. */
const SIDES = {
  none: ["Without the lock", "Double clicks without the lock"],
  [LOCK_ALONE]: ["With the lock", "Double clicks with the lock"],
  raft: ["With lock and check", "Double clicks with lock and check"],
};

/** @param {Event} event */
export const experimentOf = ({ id, name }) =>
  EXPERIMENTS.find(({ pattern }) => pattern.test(`${id} ${name}`));

/** @type {(event: Event) => boolean} Rounds create more events for repeated requests. No list shows them. */
export const isListed = ({ id }) => !/^(storm|probe)-/.test(id);

/** @param {Event} event */
export const timeOf = (event) => new Date(event.created_at).toLocaleTimeString(LANGUAGE);

/** @type {() => Promise<Round[]>} The newest first. The front door forgets them when it restarts. */
export const readRounds = async () => (await ask("GET", "/v1/rounds")).body?.rounds ?? [];

/**
 * Reads an event. Until its first purchase, the example is read as an event with only free seats.
 * @param {string} id
 * @param {number} [timeoutMs]
 * @returns {Promise<{ ok: boolean, status: number, words: string, body: Event }>}
 */
export async function readEvent(id, timeoutMs) {
  if (id !== EXAMPLE.id) return ask("GET", `/v1/events/${encodeURIComponent(id)}`, { timeoutMs });
  // Unlike the event's own route, the list does not fill the browser's console with the error 404.
  const answer = await ask("GET", `/v1/events?prefix=${id}`, { timeoutMs });
  /** @type {Event[]} */
  const found = answer.body?.events ?? [];
  return { ...answer, body: found.find((event) => event.id === id) ?? EXAMPLE };
}

/**
 * Replaces the names that the shop has chosen. Those of users stay as they are.
 * @type {(event: Event, rounds: Round[]) => string}
 */
export function titleOf(event, rounds) {
  const { id, name } = event;
  const experiment = experimentOf(event);
  if (!experiment) return id.startsWith("example-") && EXAMPLE_NAMES.includes(name) ? t(name) : name;
  const request = rounds.find((round) => round.event_id === id)?.request;
  const side = request && SIDES[testedIn(request)]?.[(request.clicks ?? 1) - 1];
  return t(side ?? experiment.title, experiment.pattern.exec(`${id} ${name}`)?.[1]);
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

/**
 * Returns the events of the last experiment of each kind that had buyers, the newest experiment first.
 * @type {(newestFirst: Event[], rounds: Round[]) => Event[][]}
 */
export function lastExperiments(newestFirst, rounds) {
  const roundOf = (/** @type {Event} */ { id }) => rounds.find((round) => round.event_id === id);
  /** @param {Event} event Rounds are about seats or about money, and run alone or as a pair. */
  function kindOf(event) {
    const round = roundOf(event);
    if (!round) return experimentOf(event);
    const isPaired = Boolean(round.request.then) || rounds.some(({ next }) => next === round.id);
    return [round.request.clicks, isPaired].join();
  }
  const sales = newestFirst.filter((it) => experimentOf(it) && (it.sold || it.held || roundOf(it)));
  // A sale without a race would pass, and hide the damage that "Seats" still shows.
  const races = sales.filter((event) => !experimentOf(event)?.hasNoRace);
  const events = races.length ? races : sales.slice(0, 1);
  const kinds = [...new Set(events.map(kindOf))];
  return kinds.map((kind) =>
    lastSides(
      events.filter((event) => kindOf(event) === kind),
      roundOf,
    ),
  );
}

/**
 * Returns the newest of these events, or both sides if its experiment compares two.
 * @type {(events: Event[], roundOf: (event: Event) => Round | undefined) => Event[]}
 */
function lastSides(events, roundOf) {
  const [last, before] = events;
  if (roundOf(last)) {
    const rounds = events.flatMap((event) => roundOf(event) ?? []).reverse();
    const sides = sideBySide(rounds, (request) => halfOf(testedIn(request)));
    return sides.flatMap((side) => events.filter(({ id }) => id === side?.event_id));
  }
  return before?.capacity === last.capacity ? [before, last] : [last];
}
