// Reads the logs of the lock nodes, and describes the cluster for `pictures/raft.js`. The talk and the view
// "Raft log" use it.
//
// It remembers what one reading cannot say: which buyer an entry belongs to, and which entry was stuck before
// it was replaced. It needs no element of a page, and no stream.

import { ask } from "../api.js";
import { Askers } from "./askers.js";
import { Stuck } from "./stuck.js";
import { choose, copiesOf, hasEnd, isSame, kindOf, unclearTokens } from "./window.js";
import { judgeCluster } from "../verdicts.js";

/**
 * @typedef {import("./window.js").Entry} Entry
 * @typedef {import("./window.js").Log} Log
 * @typedef {import("../pictures/raft.js").View} View
 * @typedef {import("../pictures/raft-log.js").Row} Row
 * @typedef {import("../verdicts.js").Status & { snapshot_index?: number | null }} Status
 * @typedef {Omit<import("../verdicts.js").Cluster, "nodes"> & { nodes: { status?: Status }[] }} Cluster
 * @typedef {{
 *   point: string,
 *   armed: number,
 *   instances: number,
 *   rule?: { effect: string, percent: number, scope?: string },
 * }} Point
 */

const TIMEOUT_MS = 3000;
/** The box office waits 5 seconds for the faults of an instance that does not respond. */
const FAULTS_TIMEOUT_MS = 6000;
const LOCKS_TIMEOUT_MS = 1000;
const LOCKS_MAX = 100;

export class LogWatch {
  askers = new Askers();
  /** @type {Log[]} */
  #logs = [];
  /** @type {Stuck | undefined} */
  #stuck;
  /** @type {number[]} The tokens of grants that have ended, although no entry names their end. */
  #ended = [];
  /** @type {number | undefined} The node at the top of the picture. */
  #top;
  /** @type {Promise<View | undefined> | undefined} */
  #reading;

  /**
   * Reads the shop, and returns the view, or nothing if the shop does not respond. Calls that overlap share
   * one reading.
   */
  read() {
    return (this.#reading ??= this.#readAll().finally(() => {
      this.#reading = undefined;
    }));
  }

  /**
   * Runs one purchase, and names its buyer in the entries of the event's lock. The picture starts at an
   * event's first purchase.
   * @template Result
   * @param {string} eventId
   * @param {string} buyer
   * @param {() => Promise<Result>} work
   */
  async during(eventId, buyer, work) {
    this.moveOn();
    const before = await fetchLogs();
    if (!before.length) return work();
    const committed = before
      .flatMap(({ entries }) => entries)
      .filter((entry) => entry.committed && entry.action);
    /** @type {import("./askers.js").Turn} */
    const turn = {
      lock: `event/${eventId}`,
      buyer,
      after: Math.max(0, ...committed.map(({ index }) => index)),
    };
    this.askers.save(turn);
    try {
      return await work();
    } finally {
      turn.until = Math.max(0, ...(await fetchLogs()).map((log) => log.last_index ?? 0));
      this.askers.save(turn);
    }
  }

  /** Forgets an entry that is not stuck any more. */
  moveOn() {
    if (this.#stuck?.fate !== "stuck") this.clear();
  }

  /** Forgets the stuck entry. If it is still stuck, the next reading finds it again. */
  clear() {
    this.#stuck = undefined;
  }

  /**
   * Reads only the logs, for a page that knows the rest from its stream.
   * @param {Cluster} cluster
   * @param {number[]} isolated
   */
  async readLogs(cluster, isolated) {
    const { state, out } = judgeCluster(cluster, isolated);
    let logs = await fetchLogs(this.#stuck?.first.index);
    const found =
      this.#stuck?.fate !== "stuck" && findStuck(logs, cluster, state === "majority" ? out : idsOf(cluster));
    if (found) logs = await fetchLogs(found.first.index);
    const unclear = unclearTokens(logs.flatMap(({ entries }) => entries));
    if (state === "majority" && unclear.some((token) => !this.#ended.includes(token))) {
      this.#ended = (await fetchEnded(unclear)) ?? this.#ended;
    }
    this.#logs = logs.map((log) => withSnapshot(log, logs, cluster));
    if (found) this.#stuck = found;
    this.#stuck?.update(logs, cluster.voters);
    if (this.#stuck?.fate === "committed" || !this.#stuck?.entry) this.clear();
  }

  /**
   * Returns the nodes that did not respond to the last reading, while others did.
   * @param {Cluster} cluster
   */
  silent(cluster) {
    return this.#logs.length ? idsOf(cluster).filter((id) => !this.#logs.some((log) => log.id === id)) : [];
  }

  /**
   * Describes the cluster with the logs of the last reading.
   * @param {Cluster} cluster
   * @param {number[]} isolated
   * @returns {View | undefined}
   */
  view(cluster, isolated) {
    if (!this.#logs.length) return undefined;
    const majority = judgeCluster(cluster, [...isolated, ...this.silent(cluster)]);
    const leader = majority.state === "majority" ? cluster.leader : null;
    const members = idsOf(cluster).map((id, at) => {
      const log = this.#logs.find((log) => log.id === id);
      const status = log && cluster.nodes[at].status;
      const role =
        status?.role === "leader" && id !== leader
          ? id === cluster.leader
            ? "lone"
            : "old"
          : (status?.role ?? "silent");
      return { id, role, term: status?.term, rows: log && this.#rowsOf(log) };
    });
    // A leader keeps its place while it is cut off, and until its replaced entry is forgotten.
    this.#top =
      this.#stuck?.node ?? members.find(({ role }) => role === "old")?.id ?? cluster.leader ?? this.#top;
    members.sort((a, b) => Number(b.id === this.#top) - Number(a.id === this.#top));
    const fate = /** @type {View["fate"]} */ (this.#stuck?.fate ?? "none");
    return { leader, isolated, majority, fate, voters: cluster.voters, members };
  }

  async #readAll() {
    const [topology, faults] = await Promise.all([get("/v1/topology"), get("/v1/faults", FAULTS_TIMEOUT_MS)]);
    if (!topology || !faults) return undefined;
    const isolated = faults.points.flatMap(isolatedBy);
    await this.readLogs(topology.cluster, isolated);
    return this.view(topology.cluster, isolated);
  }

  /**
   * @param {Log} log
   * @returns {Row[]}
   */
  #rowsOf({ id, entries }) {
    const all = this.#logs.flatMap((log) => log.entries);
    const { node, entry: stuck, fate } = this.#stuck ?? {};
    const own = node === id && (fate === "stuck" || fate === "replaced") ? fate : undefined;
    const began = this.askers.saleBegan(all);
    const { chosen, isFolded } = choose(
      entries.filter(({ index, committed }) => index > began && (committed || own !== "stuck")),
      stuck,
    );
    if (own && stuck) chosen.splice(chosen.filter(({ term }) => term <= stuck.term).length, 0, stuck);
    // A node that is cut off does not have the releases that the others have committed since.
    const ended = unclearTokens(entries.filter(({ committed }) => committed)).filter((token) =>
      this.#ended.includes(token),
    );
    return chosen.map((entry) => {
      const kind = kindOf(entry);
      const token = entry.action?.token ?? 0;
      const isFree = hasEnd(entry, entries) || ended.includes(token);
      return {
        index: entry.index,
        kind,
        state: (entry === stuck && own) || (entry.committed ? "committed" : "waiting"),
        copies: copiesOf(entry, this.#logs),
        ...this.askers.of(entry, all),
        ...(isFolded && kind === "grant" && { folded: { token, isFree } }),
      };
    });
  }
}

/** @type {(cluster: Cluster) => number[]} */
const idsOf = ({ nodes }) => nodes.map(({ status }, at) => status?.id ?? at + 1);

/** @type {(point: Point) => number[]} Returns the node that this fault point isolates, if there is one. */
function isolatedBy({ point, rule, armed, instances }) {
  const failsAlways =
    rule?.effect.startsWith("error") && rule.percent === 100 && !rule.scope && armed === instances;
  return failsAlways && point.startsWith("raft.peer/") ? [Number(point.split("/")[1])] : [];
}

/**
 * Looks for a leader that has written an entry, and has no majority to commit it.
 * @param {Log[]} logs
 * @param {Cluster} cluster
 * @param {number[]} withoutMajority
 */
function findStuck(logs, cluster, withoutMajority) {
  for (const { status } of cluster.nodes) {
    if (status?.role !== "leader" || !withoutMajority.includes(status.id)) continue;
    const first = logs
      .find(({ id }) => id === status.id)
      ?.entries.find(({ committed, term }) => !committed && term === status.term);
    if (first) return new Stuck(status.id, first);
  }
  return undefined;
}

/**
 * Adds the entries that a node has in its snapshot. A node that was away for long receives them in this form,
 * and does not list them.
 * @param {Log} log
 * @param {Log[]} logs
 * @param {Cluster} cluster
 */
function withSnapshot(log, logs, cluster) {
  const last = cluster.nodes.find(({ status }) => status?.id === log.id)?.status?.snapshot_index ?? -1;
  const entries = [...log.entries];
  for (const entry of logs.flatMap((other) => other.entries)) {
    if (entry.committed && entry.index <= last && !entries.some((own) => isSame(own, entry))) {
      entries.push(entry);
    }
  }
  return { ...log, entries: entries.sort((a, b) => a.index - b.index) };
}

/** @type {(from?: number) => Promise<Log[]>} */
const fetchLogs = async (from) =>
  (await get(from ? `/v1/cluster/log?from=${from}` : "/v1/cluster/log"))?.nodes ?? [];

/**
 * Returns the tokens that hold no lock now, or nothing without a complete list of the locks.
 * @param {number[]} tokens
 */
async function fetchEnded(tokens) {
  /** @type {{ locks: { holder?: { fencing_token: number } }[] } | undefined} */
  const list = await get(`/v1/locks?limit=${LOCKS_MAX}`, LOCKS_TIMEOUT_MS);
  if (!list || list.locks.length === LOCKS_MAX) return undefined;
  return tokens.filter((token) => !list.locks.some(({ holder }) => holder?.fencing_token === token));
}

/** @param {string} path */
async function get(path, timeoutMs = TIMEOUT_MS) {
  const { ok, body } = await ask("GET", path, { timeoutMs });
  return ok ? body : undefined;
}
