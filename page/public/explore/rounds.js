// Runs a round, and puts its state into words. Whether all went well is the server's verdict: the page does
// not decide it.

import { ask, slug } from "../api.js";
import { isQuorumLost } from "../cluster.js";
import { isComplete, lookOf } from "../verdicts.js";
import { sleep } from "../view.js";
import { ifEnglish, t } from "../words.js";
import { succeeded } from "./notice.js";

/**
 * @typedef {object} Round
 * @property {string} id
 * @property {string} event_id
 * @property {string} status
 * @property {import("../verdicts.js").Request} request
 * @property {{
 *   phase: string,
 *   answered: number,
 *   expected: number,
 *   outcomes: Record<string, number>,
 * }} progress
 * @property {import("../verdicts.js").Result & {
 *   purchases_per_s: number,
 *   checks: { race?: object },
 *   storm?: { double_charged: number },
 * }} [result]
 * @property {string} [detail]
 * @property {boolean} [wasInterrupted] the box office has forgotten it while it ran
 * @property {import("../verdicts.js").Result} [audit] what the records say about a round without a result
 * @property {string} [next] the second round that `request.then` has started
 */

const POLL_MS = 300;
const AUDIT_POLL_MS = 1000;
/** @type {Record<string, string>} */
const PHASES = {
  preparing: "Creating the event…",
  burst: "{0} of {1} requests have a response",
  storm: "{0} of {1} requests have a response",
  resting: "Waiting for unfinished purchases…",
  checking: "Running the audit…",
  done: "Running the audit…",
};

/** @type {(round: Round) => void} */
let onStart = () => {};

/** @param {typeof onStart} listener gets each round that this page starts, which its stream may miss */
export function followStarts(listener) {
  onStart = listener;
}

/**
 * Runs a round to its end, and the second one if `request.then` names one. The box office starts that, so a
 * reload does not lose it. Shows a failure in the notice, and returns the last response.
 * @param {object} request
 * @returns {Promise<{ ok: boolean, status: number, words: string, body?: Round }>}
 */
export async function play(request) {
  // No test purchase first: the buyers themselves shall meet an election.
  let response = await ask("POST", "/v1/rounds", { body: { ...request, retry_storm: false, probe: false } });
  if (slug(response) === "round-running") {
    // The other round may end at once, so this sentence must stay true afterwards.
    response.words = t("Nothing was sent, because another round was running. Press the button again.");
  }
  if (!succeeded(response)) return response;
  onStart(response.body);
  let { id } = response.body;
  while (response.body?.status === "running" || response.body?.next || response.status === 0) {
    id = response.body?.next ?? id;
    await sleep(POLL_MS);
    response = await ask("GET", `/v1/rounds/${id}`);
    // The stage was cleared, or the box office has restarted.
    if (response.status === 404) return { ...response, ok: true };
  }
  // A good end leaves the notice alone, which may be about a later click.
  if (!response.ok) succeeded(response);
  return response;
}

/**
 * Waits for the complete audit of a round that has ended without a result.
 * @param {Round} round
 * @param {() => boolean} isWanted
 * @returns {Promise<Round["audit"]>}
 */
export async function readAudit({ event_id: eventId }, isWanted) {
  for (; isWanted(); await sleep(AUDIT_POLL_MS)) {
    const { ok, status, body } = await ask("GET", `/v1/audit/${eventId}`);
    if (ok && isComplete(body)) return body;
    // The round had not created its event yet.
    if (status === 404) break;
  }
  return undefined;
}

/**
 * Returns the colour of a round. One that has ended without a result is unknown, unless it has left damage.
 * @param {Round} [round]
 */
export function lookOfRound(round) {
  if (!round || round.status === "running") return "";
  return lookOf(round.result) || (lookOf(round.audit) === "bad" ? "bad" : "unsure");
}

/**
 * Says why a result is unknown, if there is evidence: the round's buyers got no lock, and the cluster has no
 * quorum now. Either fact alone is not enough. A lock also fails in an election, and `atomic` needs none.
 * @param {Round} [round]
 */
export const whyUnknown = (round) =>
  round?.progress.outcomes["503 lock-unavailable"] && isQuorumLost()
    ? t("The lock cluster has no quorum")
    : undefined;

/**
 * Describes a round in a sentence.
 * @param {Round} round
 * @param {string} kept says that all went well
 * @param {string} broken says what went wrong; empty if the view cannot name it
 * @returns {string}
 */
export function describe(round, kept, broken) {
  const { status, request, progress, result, detail } = round;
  if (status === "running") return t(PHASES[progress.phase], progress.answered, progress.expected);
  if (round.wasInterrupted) return t("The shop restarted during this round.");
  if (!result) {
    return (
      ifEnglish(detail) ??
      t(status === "skipped" ? "This strategy is not available." : "The round could not finish.")
    );
  }
  if (lookOf(result) === "good") {
    if (result.verdict === "pass") return kept;
    return `${kept} ${whyUntested(Boolean(result.checks.race), (request.clicks ?? 1) > 1)}`;
  }
  if (lookOf(result) === "bad") return broken || t("The audit has found a broken promise.");
  return result.unserved
    ? t("Buyers without a ticket or a refusal: {0}.", result.unserved)
    : t("The audit has no verdict.");
}

/** @type {(hasRaced: boolean, isAboutClicks: boolean) => string} Why a run without damage does not pass. */
export function whyUntested(hasRaced, isAboutClicks) {
  if (hasRaced) return t("This strategy does not promise it.");
  return isAboutClicks ? t("But no buyer’s clicks overlapped.") : t("But no buyers raced for the last seat.");
}
