// The page's own sentences for the errors that its forms and buttons can cause. The server's `detail` is
// written for programmers: it has JSON pointers, ids and header names. The page shows it only for the other
// errors, which an operator must fix.

/** @type {Record<string, string | undefined>} By the name of the error. */
const SENTENCES = {
  "invalid-request": "The shop cannot accept one of these values.",
  "unauthorized": "This needs the presenter's token.",
  "faults-disabled": "Faults are turned off in this shop.",
  "overloaded": "The shop is busy. Try again.",
  "outcome-unknown": "A response was lost, so the result is unknown. Try again without changes.",
  "database-busy": "The database is busy or does not respond. Try again.",
  "injected-fault": "A fault was injected on purpose.",
  "payment-declined": "The card was declined. Nothing was charged.",
  "event-not-found": "The shop does not have this event.",
  "unknown-event": "The shop does not have this event.",
  "purchase-not-found": "The shop does not have this purchase.",
  "event-exists":
    "Your earlier attempt has created an event after all. Press the button again to create this one too.",
  "sold-out": "Sold out. Nothing was bought.",
  "hold-expired": "The seat reservation expired. Buy again.",
  "purchase-cancelled": "Your purchase was cancelled. Nothing was charged.",
  "purchase-in-progress": "This purchase is still in progress.",
  "idempotency-key-reused":
    "This purchase key belongs to another order. Retry that one without changes: a new key charges again.",
  "limit-reached": "This buyer would exceed the event’s ticket limit.",
  "purchase-refused": "The shop rejected this purchase. Nothing was charged.",
  "busy": "Too many requests for this order are in progress. Try again.",
  "contended": "Other buyers changed the stock during each attempt. Try again.",
  "lock-wait-timeout": "The lock was not granted in time. Try again.",
  "lock-unavailable": "The lock cluster did not grant the lock. Check its members.",
  "strategy-unavailable": "This strategy needs a server that is missing or does not respond.",
  "action-refused": "This step is not possible now.",
  "vote-closed": "The vote is closed.",
  "round-running": "Another round is running. Wait until it ends.",
  "event-on-stage": "The presenter is selling this event step by step. Nothing was done.",
  "audit-too-large": "This event has too many purchases for an audit.",
  "too-many-audits": "Other audits are in progress. Try again.",
  "instances-unavailable": "Some instances did not respond. Try again.",
  "checkout-unavailable": "The checkout service does not respond.",
  "inventory-unavailable": "The inventory service does not respond.",
  "billing-unavailable": "The billing service does not respond.",
  "gateway-unavailable": "The payment gateway does not respond.",
};
/** @type {Record<string, string | undefined>} By the JSON pointer of an invalid field. */
const FIELDS = {
  "/buyer": "The shop cannot accept this name. Write a shorter or simpler one.",
  "/name": "The shop cannot accept this name. Write a shorter or simpler one.",
  "/items": "The total price is too high. Order fewer tickets.",
};

/**
 * Returns the English sentence for an error, if there is one. In it, {0} stands for the problem's `limit`.
 * @param {string} name
 * @param {{ limit?: number, errors?: { pointer: string }[] } | null} [problem]
 */
export function sentenceFor(name, problem) {
  if (name === "limit-reached" && problem?.limit) {
    return problem.limit === 1 ? "The limit is 1 ticket per buyer." : "The limit is {0} tickets per buyer.";
  }
  return FIELDS[problem?.errors?.[0]?.pointer ?? ""] ?? SENTENCES[name];
}
