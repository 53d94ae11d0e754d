// The purchases behind the two buttons of the log view.

import { ask, freshKey } from "../api.js";
import { ms } from "../dom.js";
import * as faults from "../faults.js";
import { createExperiment } from "./catalog.js";
import { succeeded } from "./notice.js";
import { isOpen } from "./order.js";
import { verdictOf } from "../verdicts.js";
import { t } from "../words.js";

/** @typedef {(sentence: string) => void} Tell */
/** @typedef {import("../log/watch.js").LogWatch} LogWatch */

const SEATS = 100;
const THREE_LOCKS = { "lock-strategy": "raft", "charge-strategy": "raft" };
const ONE_LOCK = { "lock-strategy": "raft", "charge-strategy": "unique" };

/**
 * One purchase, which takes a lock in checkout, in inventory and in billing.
 * @param {LogWatch} watch
 * @param {Tell} tell
 * @param {AbortSignal} cleared
 */
export async function oneBuyer(watch, tell, cleared) {
  const eventId = await createExperiment("raft-log", SEATS, THREE_LOCKS);
  if (!eventId) return;
  tell(await watch.during(eventId, "Ana", () => buy("Ana", eventId, THREE_LOCKS, cleared)));
}

/**
 * Ana buys, the leader is isolated, and Ben buys. They take only the event's lock, so that all entries fit on
 * the screen.
 * @param {LogWatch} watch
 * @param {Tell} tell
 * @param {AbortSignal} cleared
 */
export async function isolateLeader(watch, tell, cleared) {
  const [isolated] = faults.isolated();
  if (isolated) {
    return tell(t("Reconnect member {0} first, so that a majority remains without the leader.", isolated));
  }
  const eventId = await createExperiment("raft-log", SEATS, ONE_LOCK);
  if (!eventId) return;
  tell(await watch.during(eventId, "Ana", () => buy("Ana", eventId, ONE_LOCK, cleared)));
  const hasBought = await watch.during(eventId, "Ben", () => buyWithoutLeader(eventId, tell, cleared));
  if (!hasBought) return;
  const audit = await ask("GET", `/v1/audit/${eventId}?wait=10s`);
  if (!cleared.aborted && succeeded(audit)) tell(t("Audit: {0}.", t(verdictOf(audit.body))));
}

/**
 * Isolates the leader, and sends Ben's purchase. Returns whether it was sent.
 * @param {string} eventId
 * @param {Tell} tell
 * @param {AbortSignal} cleared
 */
async function buyWithoutLeader(eventId, tell, cleared) {
  // An isolated leader appends entries for only a second. Right after the health checks, Ben's request is
  // among the first.
  const topology = await ask("GET", "/v1/topology?fresh=true");
  if (cleared.aborted || !succeeded(topology)) return false;
  const { leader } = topology.body.cluster;
  if (!leader) tell(t("There is no leader to isolate."));
  if (!leader || !(await faults.set(`raft.peer/${leader}`, { effect: "error=503" }))) return false;
  const bought = buy("Ben", eventId, ONE_LOCK, cleared);
  tell(t("Then member {0} was isolated.", leader));
  tell(await bought);
  return true;
}

/**
 * @param {string} buyer
 * @param {string} eventId
 * @param {Record<string, string>} strategies
 * @param {AbortSignal} cleared
 * @returns {Promise<string>} what has happened
 */
async function buy(buyer, eventId, strategies, cleared) {
  const response = await ask("POST", "/v1/purchases", {
    headers: { "idempotency-key": freshKey(), ...strategies },
    body: { buyer, items: [{ event_id: eventId, quantity: 1 }], card: "card_ok" },
  });
  if (!cleared.aborted) succeeded(response);
  if (isOpen(response)) return t("{0}’s result was unknown after {1}.", buyer, ms(response.ms));
  return t(
    response.status === 201 ? "{0} got a ticket after {1}." : "{0} had no ticket after {1}.",
    buyer,
    ms(response.ms),
  );
}
