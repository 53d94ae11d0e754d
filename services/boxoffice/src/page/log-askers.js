// Names the service that has asked for a lock in the log, and the buyer if the page knows her.
//
// The log has neither. Each service has its own names for locks. The locks of a key and of a payment come with each sale. An
// event's lock is shared by all buyers, so it has a buyer only in a scene, or in a purchase that the log view has sent.

import { ask } from "./api.js";
import { on } from "./live.js";
import { buyersOf } from "./scene.js";
import { nameOf, t } from "./words.js";

/**
 * @typedef {import("./log-window.js").Entry} Entry
 * @typedef {import("./log-window.js").Log} Log
 * @typedef {{ lock: string, buyer: string, after: number, until: number }} Turn the entries during one purchase
 */

/** @type {[RegExp, string][]} */
const SERVICES = [[/^purchase\//, "checkout"], [/^(event\/|shop$)/, "inventory"], [/^payment\//, "billing"]];
/** Many more than the 16 entries that a node lists. */
const KEPT_MAX = 500;
/** @type {Map<string | number, string>} The buyers by the name of a lock, or by a fencing token. */
const buyers = new Map();
/** @type {Turn[]} */
let turns = [];

/**
 * Returns the service and the buyer of an entry. Each is empty if it is not known.
 * @param {Entry} entry
 * @param {Log[]} logs
 * @returns {[string, string]}
 */
export function askerOf({ index, action }, logs) {
  if (!action) return ["", ""];
  const { name, token } = action;
  if (!name) return [t("lock cluster"), ""];
  const service = SERVICES.find(([names]) => names.test(name))?.[1] ?? t("other client");
  // A lock is released in the background, maybe during the next purchase. Its token leads to its grant.
  const withToken = logs.flatMap(({ entries }) => entries.filter((entry) => token && entry.action?.token === token));
  const first = Math.min(index, ...withToken.map((entry) => entry.index));
  const turn = turns.find(({ lock, after, until }) => lock === name && after < first && first <= until);
  return [service, nameOf(buyers.get(name) ?? buyers.get(token ?? 0) ?? turn?.buyer ?? "")];
}

/**
 * Gives the next entries of an event's lock to this buyer. Returns the function that ends this.
 * @param {string} eventId
 * @param {string} buyer
 * @returns {Promise<() => Promise<void>>}
 */
export async function beginTurn(eventId, buyer) {
  const turn = { lock: `event/${eventId}`, buyer, after: (await lastIndex()) ?? Infinity, until: Infinity };
  turns = [turn, ...turns].slice(0, KEPT_MAX);
  return async () => { turn.until = (await lastIndex()) ?? 0; };
}

async function lastIndex() {
  /** @type {Log[] | undefined} */
  const logs = (await ask("GET", "/v1/cluster/log")).body?.nodes;
  return logs?.length ? Math.max(...logs.map((log) => log.last_index ?? 0)) : undefined;
}

/**
 * @param {string | number} key
 * @param {string} buyer
 */
function remember(key, buyer) {
  buyers.set(key, buyer);
  if (buyers.size > KEPT_MAX) buyers.delete(buyers.keys().next().value ?? key);
}

export function start() {
  on("sales", (/** @type {{ buyer: string, locks: string[] }[]} */ sales) => {
    for (const { buyer, locks } of sales.slice(-KEPT_MAX)) for (const lock of locks) remember(lock, buyer);
  });
  on("scene", (/** @type {{ scene: import("./scene.js").Scene | null }} */ { scene }) => {
    scene?.columns.forEach(({ steps: [locked] }, at) => locked?.token && remember(locked.token, buyersOf(scene.setup)[at]));
  });
}
