// What the shop reports by itself: its parts, the phones, and each sale.
//
// The talk does not share the stream of the other tabs (`live.js`). The box office ends a page's faults when
// its stream closes, so those of the talk end with the talk's own tab.

import { freshKey } from "../api.js";
import { tabStorage } from "../storage.js";
import { connect } from "../stream.js";

/**
 * @typedef {import("../pictures/hall.js").Sale & { event_id: string, short_id: string }} Sale
 * @typedef {{ id: string, answered: number, tally: number[] | null }} Answers
 */

/** The name of this talk, for `?page=`. It stays the same after a reload, and in a tab that takes over. */
export let PAGE = "";
setPage(tabStorage.getItem("talk-page") ?? freshKey());

/** @param {string} name */
export function setPage(name) {
  PAGE = name;
  tabStorage.setItem("talk-page", name);
}

/** Several times the sales of one beat. */
const SALES_MAX = 1000;
/**
 * After a reconnection, the box office sends sales again. After a restart it has forgotten them, so the tab
 * stores them like its slide.
 * @type {Map<string, Sale>}
 */
const sales = new Map(JSON.parse(tabStorage.getItem("talk-sales") ?? "[]"));

/**
 * The shop counts a phone for this long after its last request. A restart forgets those whose screen is off.
 */
const PHONE_COUNTS_MS = 120_000;
let beforeLoss = { phones: 0, until: 0 };

export const feed = {
  isLost: false,
  /** @type {import("../pictures/map.js").Topology | undefined} */
  topology: undefined,
  /** @type {{ phones: number, poll: Answers | null }} */
  audience: { phones: 0, poll: null },
  /** Includes the phones that may still come back after a restart. */
  expectedPhones: () => Math.max(feed.audience.phones, Date.now() < beforeLoss.until ? beforeLoss.phones : 0),
  /** @param {string | undefined} eventId */
  salesOf: (eventId) => [...sales.values()].filter((sale) => sale.event_id === eventId),
};

/** @param {Sale[]} newer */
function addSales(newer) {
  for (const sale of newer) sales.set(`${sale.event_id} ${sale.short_id} ${sale.buyer}`, sale);
  for (const key of [...sales.keys()].slice(0, -SALES_MAX)) sales.delete(key);
  tabStorage.setItem("talk-sales", JSON.stringify([...sales]));
}

/** @param {(name: string, value: any) => void} onMessage is called when `feed` has the message */
export function listen(onMessage) {
  connect(PAGE, ({ name, data }) => {
    const value = data && JSON.parse(data);
    feed.isLost = name === "error";
    if (feed.isLost) beforeLoss = { phones: feed.expectedPhones(), until: Date.now() + PHONE_COUNTS_MS };
    if (name === "topology" || name === "audience") feed[name] = value;
    if (name === "sales") addSales(value);
    onMessage(name, value);
  });
}
