// Names the service that has asked for a lock in the log, and the buyer if the page knows her.
//
// The log has neither. Each service has its own names for locks. The locks of a purchase key and of a payment
// come with each sale. An event's lock is shared by all buyers, so it has a buyer only in a scene, or in a
// purchase that this page has sent.

import { tabStorage } from "../storage.js";

/**
 * @typedef {import("./window.js").Entry} Entry
 * @typedef {{ lock: string, buyer: string, after: number, until?: number }} Turn the indexes of the log
 *   during one purchase
 */

/** @type {[RegExp, string][]} */
const SERVICES = [
  [/^purchase\//, "checkout"],
  [/^(event\/|shop$)/, "inventory"],
  [/^payment\//, "billing"],
];
/** Many more than the 16 entries that a node lists. */
const BUYERS_MAX = 500;
const TURNS_MAX = 16;

export class Askers {
  /** @type {Map<string | number, string>} */
  #buyers = new Map();
  /** @type {Turn[]} The newest first. They survive a reload. */
  #turns = JSON.parse(tabStorage.getItem("log-turns") ?? "[]");

  /**
   * Returns the service and the buyer of an entry. Each is empty if it is not known.
   * @param {Entry} entry
   * @param {Entry[]} all the entries of all nodes
   */
  of({ index, action }, all) {
    if (!action?.name) return { service: "", buyer: "" };
    const { name, token } = action;
    // A lock is released in the background, maybe during the next purchase. Its token leads to its grant.
    const first = Math.min(
      index,
      ...all.filter((entry) => token && entry.action?.token === token).map((entry) => entry.index),
    );
    const turn = this.#turns.find(
      ({ lock, after, until = Infinity }) => lock === name && after < first && first <= until,
    );
    return {
      service: SERVICES.find(([names]) => names.test(name))?.[1] ?? "",
      buyer: this.#buyers.get(name) ?? this.#buyers.get(token ?? 0) ?? turn?.buyer ?? "",
    };
  }

  /**
   * @param {string | number} lock its name, or a fencing token
   * @param {string} buyer
   */
  remember(lock, buyer) {
    this.#buyers.set(lock, buyer);
    if (this.#buyers.size > BUYERS_MAX) this.#buyers.delete(this.#buyers.keys().next().value ?? lock);
  }

  /** @param {Turn} turn a new one, or one that has changed */
  save(turn) {
    this.#turns = [...new Set([turn, ...this.#turns])].slice(0, TURNS_MAX);
    tabStorage.setItem("log-turns", JSON.stringify(this.#turns));
  }

  /**
   * Returns the index after which this page's last sale began, or -1 if no entry is about that sale.
   * @param {Entry[]} all
   */
  saleBegan(all) {
    const first = this.#turns.filter(({ lock }) => lock === this.#turns[0].lock).at(-1);
    return first && all.some(({ action }) => action?.name === first.lock) ? first.after : -1;
  }
}
