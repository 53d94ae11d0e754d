// Runs a round, and puts its state into words. Whether all went well is the server's verdict: the page does not decide it.

import { ask } from "./api.js";
import { sleep } from "./view.js";
import { t } from "./words.js";

/**
 * @typedef {object} Round
 * @property {string} id
 * @property {string} event_id
 * @property {string} status
 * @property {{ buyers: number, clicks: number, strategy: string, charge_strategy?: string }} request
 * @property {{ phase: string, answered: number, expected: number }} progress
 * @property {Result} [result]
 * @property {string} [detail]
 *
 * @typedef {{ verdict: string, reason: string } & Record<"sold" | "capacity" | "oversold" | "double_charged" | "unserved", number>} Result
 */

const POLL_MS = 300;
/** @type {Record<string, string>} */
const PHASES = {
  preparing: "Creating the event…",
  burst: "{0} of {1} requests have an answer",
  storm: "{0} of {1} requests have an answer",
  resting: "Waiting for unfinished purchases…",
  checking: "Running the audit…",
  done: "Running the audit…",
};

/**
 * Runs a round to its end. Returns the last answer.
 * @param {object} request
 * @returns {Promise<{ ok: boolean, words: string }>}
 */
export async function play(request) {
  // No test purchase first: the buyers themselves shall meet an election.
  let answer = await ask("POST", "/v1/rounds", { body: { ...request, retry_storm: false, probe: false } });
  if (!answer.ok) return answer;
  const { id } = answer.body;
  while (answer.body?.status === "running" || answer.status === 0) {
    await sleep(POLL_MS);
    answer = await ask("GET", `/v1/rounds/${id}`);
  }
  return answer;
}

/**
 * Returns the colour of a result: none while there is no result.
 * @param {Result} [result]
 */
export function lookOf(result) {
  if (!result) return "";
  if (["fail", "race reproduced"].includes(result.verdict)) return "bad";
  return result.verdict === "unknown" || result.unserved ? "unsure" : "good";
}

/**
 * Describes a round in a sentence.
 * @param {Round} round
 * @param {string} kept says that all went well
 * @param {string} broken says what went wrong; empty if the view cannot name it
 * @returns {string}
 */
export function describe({ status, progress, result, detail }, kept, broken) {
  if (status === "running") return t(PHASES[progress.phase], progress.answered, progress.expected);
  if (!result) return detail ?? status;
  if (lookOf(result) === "good") return result.verdict === "pass" ? kept : `${kept} ${t("This strategy does not promise it.")}`;
  if (lookOf(result) === "bad") return broken || t("The audit has found a broken promise.");
  return result.unserved ? t("Buyers without a ticket or a refusal: {0}.", result.unserved) : t("The audit has no verdict.");
}
