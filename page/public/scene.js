// A scene, as `/v1/scene` describes it, and its sentences. The talk, "Explore" and the phones use them.

import { explain, t } from "./words.js";

/**
 * @typedef {{
 *   step: string,
 *   token?: number | null,
 *   available?: number,
 *   version?: number,
 *   is_used?: boolean,
 * }} Step
 * @typedef {{ challenge: string, protection: string, payment_key: string }} Setup
 *
 * @typedef {object} Column
 * @property {number} started
 * @property {Step[]} steps
 * @property {(number | null)[]} numbers the place of each step among those of both purchases
 * @property {string | null} sql
 * @property {string | null} [next_sql] the statement that will run
 * @property {string} keep_alive
 * @property {boolean} loses_reply
 * @property {string | null} answer
 *
 * @typedef {object} Scene
 * @property {string} event_id
 * @property {string} started_at
 * @property {Setup} setup
 * @property {Column[]} columns
 * @property {{ available?: number, version?: number, owner?: string | null, token: number } | null} row
 * @property {{ state: string, token?: number }} lock
 * @property {{ buyer: string, charges: import("./price.js").Money[] }[] | null} statements
 * @property {boolean} has_vote
 * @property {{ yes: number, no: number, is_closed: boolean }} votes
 * @property {Result | null} result
 *
 * @typedef {Record<"sold" | "oversold" | "double_charged", number> & {
 *   verdict: string,
 *   has_raced?: boolean,
 *   has_one_instance?: boolean,
 * }} Result
 */

export const STEPS = ["lock", "read", "write", "unlock", "charge"];

/** @type {(setup: Setup) => Scene} Returns what to show before the shop has a scene. */
export function emptyScene(setup) {
  const column = {
    started: 0,
    steps: [],
    numbers: [],
    sql: null,
    keep_alive: "normal",
    loses_reply: false,
    answer: null,
  };
  return {
    event_id: "",
    started_at: "",
    setup,
    columns: [column, column],
    row: null,
    lock: { state: "free" },
    statements: [],
    has_vote: false,
    votes: { yes: 0, no: 0, is_closed: false },
    result: null,
  };
}

/** @param {Setup} setup */
export const isAboutSeats = ({ challenge }) => challenge === "sell-twice";

/** @param {Setup} setup */
export const buyersOf = (setup) => ["Ana", isAboutSeats(setup) ? "Ben" : "Ana"];

/** @type {(setup: Setup) => string[]} Returns the names of the two requests. */
export const namesOf = (setup) =>
  isAboutSeats(setup) ? buyersOf(setup) : [1, 2].map((click) => t("click {0}", click));

/** @param {Setup} setup */
export const hasLock = ({ protection }) => protection.startsWith("raft");

/**
 * Returns the isolation level, if the read and the write share a transaction.
 * @type {(setup: Setup) => string | undefined}
 */
export const levelOf = ({ protection }) =>
  ({ transaction: "read committed", serializable: "serializable" })[protection];

/** @param {Setup} setup */
export const questionOf = (setup) =>
  t(isAboutSeats(setup) ? "Will the seat be sold twice?" : "Will Ana pay twice?");

/** @type {(result: Result) => "bad" | "good" | "unsure"} The audit proves damage, and the judge a pass. */
export const lookOfResult = ({ oversold, double_charged: extra, verdict }) =>
  oversold || extra || verdict === "fail" ? "bad" : verdict === "pass" ? "good" : "unsure";

/**
 * Returns the audit's answer to the question, and its colour. Both are empty until the purchases have ended.
 * @param {Scene} scene
 * @returns {[string, string]}
 */
export function resultOf({ setup, result }) {
  if (!result) return ["", ""];
  const { sold, oversold, double_charged: extra } = result;
  const look = lookOfResult(result);
  if (!sold) return [t("No: nothing was sold."), look];
  const paid = extra > 1 ? "Yes: Ana paid {0} times." : extra ? "Yes: Ana paid twice." : "No: Ana paid once.";
  const answer = isAboutSeats(setup)
    ? [
        t(oversold ? "Yes: the seat was sold twice." : "No: the seat was sold once."),
        extra && t(extra > 1 ? "Extra charges: {0}." : "A card was charged twice.", extra),
      ]
    : [t(paid, extra + 1)];
  const limit = result.has_one_instance
    ? t("Only one instance was up, so no purchase waited in the lock cluster.")
    : look === "unsure" && whyNoPass(result);
  return [[...answer, limit].filter(Boolean).join(" "), look];
}

/** @param {Result} result */
function whyNoPass({ verdict, has_raced: hasRaced }) {
  if (verdict !== "race not reproduced") return t("The audit has no verdict.");
  return t(hasRaced ? "This strategy does not promise it." : "But the two purchases did not race.");
}

/**
 * Returns what one step of a purchase has done, and the state of the step.
 * @param {Setup} setup
 * @param {Column} column
 * @param {number} at
 * @returns {[string, string]}
 */
export function describeStep(setup, column, at) {
  const { started, steps, answer } = column;
  if (steps[at]) {
    return [finished(setup, column, steps[at]), steps[at].step.startsWith("refused") ? "refused" : "done"];
  }
  if (at < started && !answer) {
    return [at === 0 && hasLock(setup) ? t("waits for the lock…") : "…", "running"];
  }
  if (at === STEPS.length - 1 && at < started && answer === "ticket") {
    const retry =
      setup.payment_key === "fresh"
        ? "reply lost; retried with a new payment key"
        : "reply lost; retried with the same payment key";
    return [t(column.loses_reply ? retry : "the card is charged"), "done"];
  }
  // A request that ends inside the critical section also leaves it.
  if (answer && steps.length && STEPS[at] === "unlock") {
    return [finished(setup, column, { step: "unlocked" }), "done"];
  }
  if (answer) return ["", "skipped"];
  return [
    at === STEPS.length - 1 && column.loses_reply ? t("the reply will be lost") : "",
    at === steps.length ? "next" : "later",
  ];
}

/**
 * @param {Setup} setup
 * @param {Column} column
 * @param {Step} step
 * @returns {string}
 */
function finished(setup, column, { step, token, available, version, is_used: isUsed }) {
  const hasExpired = column.keep_alive === "expired";
  switch (step) {
    case "locked":
      return token ? t(hasExpired ? "token {0}, expired" : "token {0}", token) : t("takes no lock");
    case "read_stock":
      return `${levelOf(setup) ? "begin; " : ""}available = ${available}, version\u00a0=\u00a0${version}`;
    case "read_key":
      return t(
        setup.protection === "database"
          ? "needs no read"
          : isUsed
            ? "the purchase key is used"
            : "the purchase key is unused",
      );
    case "written":
      if (levelOf(setup)) return t("takes the seat, and commits");
      return t(isAboutSeats(setup) ? "takes the seat" : "saves a purchase");
    case "refused_token":
      return t("refused: the token is too old");
    case "refused_change":
      if (levelOf(setup)) return t("error 40001: rollback, then a new read");
      return t(
        setup.protection === "raft" ? "refused: the version has changed" : "refused: the row has changed",
      );
    default:
      return t(hasLock(setup) && !hasExpired ? "releases the lock" : "nothing to release");
  }
}

/**
 * Returns the response that the buyer got.
 * @param {Column} column
 * @returns {string}
 */
export function describeResponse({ answer, started }) {
  if (answer === "ticket") return t(started === STEPS.length ? "Gets a ticket" : "Gets the same ticket");
  if (answer === "sold-out") return t("Sold out");
  if (answer === "purchase-in-progress") return t("Already in progress");
  if (answer === "pending") return t("Not finished yet");
  return answer ? explain(answer) : "";
}
