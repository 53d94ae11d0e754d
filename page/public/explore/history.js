// Finds the events that "Audit" needs, however many newer ones the shop has.
//
// Only the first reading walks through all pages of events. Later ones stop after the events of the last
// reading's first page, and take the older ones from memory.

import { ask } from "../api.js";
import { isOfUser, lastExperiments, saleOf } from "./catalog.js";

/** @typedef {import("./catalog.js").Event} Event */

/** @type {{ lastId?: string, older: Event[] }} The end of the first page, and what matters after it. */
let known = { older: [] };

/**
 * Returns the newest page, and of the older events the latest run of each experiment. The newest come first.
 * @returns {Promise<{ ok: boolean, status: number, words: string, events: Event[] }>}
 */
export async function readHistory() {
  const { lastId, older } = known;
  /** @type {Event[][]} */
  const pages = [];
  for (let path = "/v1/events"; ;) {
    const response = await ask("GET", path);
    if (!response.ok) return { ...response, events: [] };
    /** @type {{ events: Event[], next?: string }} */
    const { events, next } = response.body;
    const end = events.findIndex(({ id }) => id === lastId) + 1;
    if (end) pages.push(events.slice(0, end), older);
    else pages.push(events);
    if (end || !next) {
      const [newest, ...rest] = pages;
      known = { lastId: newest.at(-1)?.id, older: keepLatest(rest.flat()) };
      return { ...response, events: [...newest, ...known.older] };
    }
    path = `/v1/events?after=${next}`;
  }
}

/** @param {Event[]} events */
function keepLatest(events) {
  const latest = [...lastExperiments(events, [], []).flat(), ...events.filter(isOfUser).slice(0, 1)];
  const sales = new Set(latest.map(saleOf));
  return events.filter((event) => sales.has(saleOf(event)));
}
