// Chooses the entries that the log view shows: the newest ones, and those that a node could not commit.
//
// The other nodes soon have many newer entries. The stuck ones keep their place, so that the room sees what replaces them.

/**
 * @typedef {{ kind: string, name: string | null, token: number | null }} Action
 * @typedef {{ index: number, term: number, committed: boolean, action: Action | null, more: number }} Entry
 * @typedef {{ id: number, last_index: number | null, entries: Entry[] }} Log
 */

export const COLUMNS = 6;
const STUCK_MAX = 2;

export class LogWindow {
  /** @type {Log[]} */
  logs = [];
  /** @type {{ node: number, entries: Entry[] } | undefined} */
  stuck;

  /**
   * @param {Log[]} logs
   * @param {number[]} leaders the nodes that believe that they lead
   */
  update(logs, leaders) {
    for (const { id, entries } of logs.filter(({ id }) => leaders.includes(id))) {
      // A commit takes milliseconds. An entry that the last reading had as well is stuck.
      const waiting = entries.filter(({ index, term, committed }) => !committed && this.entry(id, index)?.term === term);
      const withAction = waiting.filter(({ action }) => action).slice(0, STUCK_MAX);
      if (waiting.length && (!this.stuck || this.stuck.node === id)) this.stuck = { node: id, entries: withAction.length ? withAction : [waiting[0]] };
    }
    this.logs = logs;
    // It was only slow, or its leader got a majority again.
    if (this.fate() === "committed") this.stuck = undefined;
  }

  /**
   * @param {number} node
   * @param {number} index
   */
  entry(node, index) {
    return this.logs.find(({ id }) => id === node)?.entries.find((entry) => entry.index === index);
  }

  /** Says what has become of the first stuck entry. */
  fate() {
    if (!this.stuck) return "none";
    const [{ index, term }] = this.stuck.entries;
    const now = this.entry(this.stuck.node, index);
    if (!now) return "unknown";
    if (now.term !== term) return "replaced";
    return now.committed ? "committed" : "stuck";
  }

  /** Frees the place of entries that are not stuck any more. */
  moveOn() {
    if (this.fate() !== "stuck") this.stuck = undefined;
  }

  /** Returns the indexes to show, in their order. */
  indexes() {
    const stuck = this.stuck?.entries.map(({ index }) => index) ?? [];
    const withAction = this.logs.flatMap(({ entries }) => entries.filter(({ action }) => action).map(({ index }) => index));
    return [...new Set([...stuck, ...withAction.sort((a, b) => b - a)])].slice(0, COLUMNS).sort((a, b) => a - b);
  }

  /**
   * Counts the nodes that have this entry. Index and term identify it.
   * @param {Entry} entry
   */
  copies({ index, term }) {
    return this.logs.filter(({ id }) => this.entry(id, index)?.term === term).length;
  }

  /**
   * Returns the stuck entry that this one has replaced on a node.
   * @param {number} node
   * @param {Entry} entry
   */
  replacedBy(node, { index, term }) {
    return this.stuck?.node === node ? this.stuck.entries.find((old) => old.index === index && old.term !== term) : undefined;
  }
}
