// Follows an entry that a leader cannot commit, until it is committed or replaced.
//
// The nodes list routine entries and old entries only on request. So one reading finds the place where a
// leader's commits have stopped, and the next readings ask all nodes what they have there.

import { copiesOf, isSame } from "./window.js";

/**
 * @typedef {import("./window.js").Entry} Entry
 * @typedef {import("./window.js").Log} Log
 */

export class Stuck {
  /** @type {Entry | undefined} */
  entry;
  /** @type {"none" | "unknown" | "stuck" | "replaced" | "committed"} */
  fate = "none";
  /**
   * The first index that a later leader is known to have committed. No entry of this leader survives from
   * there on.
   */
  #lostFrom = Infinity;

  /**
   * @param {number} node the leader
   * @param {Entry} first its first entry that is not committed
   */
  constructor(node, first) {
    this.node = node;
    this.first = first;
  }

  /**
   * @param {Log[]} logs read from the index of `first` on
   * @param {number} voters
   */
  update(logs, voters) {
    const later = logs
      .flatMap(({ entries }) => entries)
      .filter(({ committed, term }) => committed && term > this.first.term);
    this.#lostFrom = Math.min(this.#lostFrom, ...later.map(({ index }) => index));
    const own = logs.find(({ id }) => id === this.node)?.entries;
    const written = own?.filter(({ term }) => term === this.first.term) ?? [];
    if (written.some((entry) => entry.committed && isSame(entry, this.entry ?? this.first))) {
      this.fate = "committed";
      return;
    }
    // An entry that reached a majority just before the cut will count, although this leader does not know
    // that.
    const waiting = written.filter((entry) => !entry.committed && 2 * copiesOf(entry, logs) <= voters);
    this.entry = waiting.find(({ action }) => action) ?? waiting[0] ?? this.entry;
    if (waiting.length) this.fate = "stuck";
    else if (this.entry) this.fate = own && this.entry.index >= this.#lostFrom ? "replaced" : "unknown";
  }
}
