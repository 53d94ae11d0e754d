// The purchases behind the two buttons of the log view.

import { ask, freshKey } from "../api.js";
import { ms } from "../dom.js";
import * as faults from "../faults.js";
import { succeeded } from "./notice.js";
import { isOpen } from "./order.js";
import { t } from "../words.js";

/** @typedef {(sentence: string) => void} Tell */
/** @typedef {import("../log/watch.js").LogWatch} LogWatch */

/**
 * One purchase, which takes a lock in checkout, in inventory and in billing.
 * @param {LogWatch} watch
 * @param {Tell} tell
 * @param {AbortSignal} cleared
 */
export async function oneBuyer(watch, tell, cleared) {
  const eventId = await createEvent();
  if (!eventId) return;
  tell(await watch.during(eventId, "Ana", () => buy("Ana", eventId, "raft", cleared)));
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
  const eventId = await createEvent();
  if (!eventId) return;
  tell(await watch.during(eventId, "Ana", () => buy("Ana", eventId, "unique", cleared)));
  const hasBought = await watch.during(eventId, "Ben", () => buyWithoutLeader(eventId, tell, cleared));
  if (!hasBought) return;
  const audit = await ask("GET", `/v1/audit/${eventId}?wait=10s`);
  if (!cleared.aborted && succeeded(audit)) tell(t("Audit: {0}.", t(audit.body.verdict)));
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
  const bought = buy("Ben", eventId, "unique", cleared);
  tell(t("Then member {0} was isolated.", leader));
  tell(await bought);
  return true;
}

async function createEvent() {
  const body = {
    id: `gala-${freshKey().slice(0, 3)}`,
    name: "Gala",
    capacity: 100,
    price: { amount_minor: 4900, currency: "EUR" },
  };
  return succeeded(await ask("POST", "/v1/events", { body })) ? body.id : undefined;
}

/**
 * @param {string} buyer
 * @param {string} eventId
 * @param {string} chargeStrategy
 * @param {AbortSignal} cleared
 * @returns {Promise<string>} what has happened
 */
async function buy(buyer, eventId, chargeStrategy, cleared) {
  const response = await ask("POST", "/v1/purchases", {
    headers: { "idempotency-key": freshKey(), "lock-strategy": "raft", "charge-strategy": chargeStrategy },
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
