// What the page may claim, from what it knows. Green needs evidence, and nothing on the screen may contradict
// it.
//
// These functions only compute. `page/tests/verdicts.test.mjs` gives them generated clusters, rounds and
// sales.

/**
 * @typedef {{ id: number, role: string, term: number }} Status
 * @typedef {{
 *   leader: number | null,
 *   connected_ids: number[],
 *   voters: number,
 *   nodes: { status?: Status }[],
 * }} Cluster
 *
 * @typedef {object} Majority
 * @property {"majority" | "electing" | "lost"} state
 * @property {number} count the voters that are together
 * @property {number[]} out the nodes that are not known to reach the others
 */

/**
 * Says whether the lock cluster can grant a lock.
 * @param {Cluster} cluster
 * @param {number[]} cut the nodes that are isolated or do not respond. The leader needs seconds to notice
 *   that.
 * @returns {Majority}
 */
export function judgeCluster({ leader, connected_ids: connected, voters, nodes }, cut) {
  const all = nodes.map(({ status }, at) => ({ id: status?.id ?? at + 1, role: status?.role ?? "stopped" }));
  const running = all.filter(({ role }) => role !== "stopped" && role !== "removed");
  const free = running.filter(({ id }) => !cut.includes(id));
  const isLed = free.some(({ id }) => id === leader && connected.includes(id));
  const together = free.filter(({ id, role }) => !isLed || role === "learner" || connected.includes(id));
  const count = together.filter(({ role }) => role !== "learner").length;
  const out = all.filter((node) => !together.includes(node)).map(({ id }) => id);
  if (2 * count > voters) return { state: isLed ? "majority" : "electing", count, out };
  // An isolated node still has its own vote.
  return { state: "lost", count: Math.max(count, Math.min(running.length, 1)), out };
}

/**
 * @typedef {{
 *   verdict: string,
 * } & Record<"sold" | "capacity" | "oversold" | "double_charged" | "unserved", number>} Result
 */

/**
 * Returns the colour of a round's result: none while there is no result.
 * @param {Result} [result]
 * @returns {"" | "good" | "unsure" | "bad"}
 */
export function lookOf(result) {
  if (!result) return "";
  if (["fail", "race reproduced"].includes(result.verdict) || result.oversold || result.double_charged) {
    return "bad";
  }
  return ["pass", "race not reproduced"].includes(result.verdict) && !result.unserved ? "good" : "unsure";
}

/**
 * Whether an audit has all records, and no purchase is in progress. Otherwise its numbers may still grow.
 * @type {(audit: Record<string, any>) => boolean}
 */
export const isComplete = ({ purchases, invariants }) =>
  !purchases.pending && Object.values(invariants).every(({ verdict }) => verdict !== "unknown");

/** @typedef {{ event_id: string, verdict: string, has_raced: boolean }} Experiment as the shop has judged it */

/**
 * Returns the verdict on an experiment. Its records can prove damage, but only the judge has seen whether the
 * buyers raced. So without its verdict there is no pass.
 * @type {(audit: Record<string, any>, judged?: { verdict: string }) => string}
 */
export const verdictOf = ({ verdict }, judged) =>
  verdict === "pass" ? (judged?.verdict ?? "records agree") : verdict;

/**
 * @typedef {{ strategy: string, charge_strategy?: string }} Protection
 * @typedef {object} Conditions
 * @property {number} capacity
 * @property {number} [buyers] missing in a sale to the room
 * @property {number} [clicks]
 * @property {boolean} [retry_storm]
 * @property {string} [payment_key]
 * @property {boolean} [is_benchmark]
 * @property {Protection} [then]
 * @typedef {Protection & Conditions} Request
 */

/**
 * Chooses the sales for the two halves of a view. A sale stays beside a newer one only if both had the same
 * conditions, and if the newer one does not bring its own second round.
 * @template {{ request: Request }} Sale
 * @param {Sale[]} sales the oldest first
 * @param {(protection: Protection) => number} sideOf 0 or 1
 * @returns {(Sale | undefined)[]}
 */
export function sideBySide(sales, sideOf) {
  /** @param {Sale} sale */
  const conditions = ({ request: it }) =>
    [it.capacity, it.buyers, it.clicks, it.retry_storm, it.payment_key ?? "stable"].join();
  /** @type {(Sale | undefined)[]} */
  const sides = [undefined, undefined];
  for (const sale of sales) {
    const side = sideOf(sale.request);
    const other = sides[1 - side];
    if (other && (sale.request.then || conditions(other) !== conditions(sale))) sides[1 - side] = undefined;
    sides[side] = sale;
  }
  return sides;
}

/**
 * @typedef {object} Room the response to `GET /v1/room`
 * @property {Record<"capacity" | "available" | "held" | "sold" | "returned", number>} event
 * @property {string} read_at
 * @property {boolean} is_protected
 * @property {number} counted
 * @property {{ number: number, times: number }[]} repeated
 */

/**
 * A write that has overwritten another one leaves too many seats in the sum.
 * @type {(event: Room["event"]) => boolean}
 */
export const stockAddsUp = ({ capacity, available, held, sold }) =>
  available + held + sold === capacity && sold <= capacity;

/**
 * Returns the number of a purchase's first seat, from the free seats that it read. Seats count from 1.
 * @type {(capacity: number, availableRead: number) => number}
 */
export const seatOf = (capacity, availableRead) => capacity - availableRead + 1;

/**
 * Says whether a completed purchase has its seat alone. `number` is missing if the seat number is not known.
 * @param {Room} room
 * @param {{ available_read?: number, read_at?: string, written_at?: string, total_ms?: number }} timings of the purchase
 * @returns {{ look: "" | "good" | "unsure" | "bad", number?: number, times: number }}
 */
export function judgeSeat({ event, read_at: readAt, is_protected: isProtected, counted, repeated }, timings) {
  const { capacity, held, sold } = event;
  const addsUp = stockAddsUp(event);
  // Once a seat has returned, the number that was read does not name a seat.
  const number =
    timings.available_read && !event.returned ? seatOf(capacity, timings.available_read) : undefined;
  const times = repeated.find((seat) => seat.number === number)?.times ?? 1;
  // If inventory's response was lost, the time of the write is missing. It came before the purchase ended.
  const writtenBy =
    Date.parse(timings.written_at ?? "") || Date.parse(timings.read_at ?? "") + (timings.total_ms ?? 0);
  const isCurrent = !writtenBy || Date.parse(readAt) > writtenBy;
  if (addsUp && (isProtected || times > 1)) {
    // After a hold is released, as for a declined card, two buyers of different seats can read the same
    // number. Only a comparison with all purchases rules that out, except for seat 1: no seat was held then.
    const isKnown = number === 1 || (isCurrent && !held && counted >= sold && times === 1);
    return { look: isCurrent ? "good" : "", number: isKnown ? number : undefined, times: 1 };
  }
  if (times > 1) return { look: "bad", number, times };
  const isAlone = isCurrent && counted >= sold && (addsUp || (number && !held));
  return { look: isAlone ? "good" : addsUp ? "" : "unsure", number, times };
}
