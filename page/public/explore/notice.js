// The notice: why the last request of the user has failed. It ends with its cause, and after ten seconds at
// the latest.

import { slug } from "../api.js";
import { say } from "../dom.js";
import { nodeOf } from "../verbatim.js";
import { find, isFilledWith } from "../view.js";
import { t } from "../words.js";

/** @typedef {"connection" | "outage" | "scene" | "other"} Cause */

const SHOWN_MS = 10_000;
/** @type {Record<string, Cause>} */
const CAUSES = { "action-refused": "scene", "vote-closed": "scene" };
/** @type {Cause | undefined} */
let cause;
let timer = 0;
/** @type {Map<HTMLElement, string>} Other places that ask whether the shop is running. */
const asking = new Map();

/**
 * Shows why a request has failed, or removes the last notice if it has succeeded. Returns whether it has.
 * @param {{ ok: boolean, status: number, words: string }} response
 */
export function succeeded(response) {
  const { ok, status, words } = response;
  if (ok) dismiss();
  else {
    show(words, status === 0 ? "connection" : status >= 500 ? "outage" : (CAUSES[slug(response)] ?? "other"));
  }
  return ok;
}

/**
 * Removes the notice if it has this cause, or in any case.
 * @param {Cause} [ended]
 */
export function dismiss(ended) {
  if (!ended || ended === cause) show("", undefined);
}

/**
 * Shows in another place than the notice why a request has failed.
 * @param {HTMLElement} element
 * @param {{ status: number, words: string }} response
 */
export function sayWhy(element, { status, words }) {
  say(element, words);
  if (status === 0) asking.set(element, words);
}

/** Stops asking whether the shop is running: it has just responded. */
export function shopHasAnswered() {
  const lost = t("The last request was lost. Try again.");
  if (cause === "connection") show(lost, "other");
  for (const [element, question] of asking) if (isFilledWith(element, [nodeOf(question)])) say(element, lost);
  asking.clear();
}

/**
 * @param {string} words
 * @param {Cause | undefined} why
 */
function show(words, why) {
  cause = why;
  say(find("#notice"), words);
  clearTimeout(timer);
  // A shop that does not respond is noticed when it is back.
  if (why && why !== "connection") timer = setTimeout(() => dismiss(), SHOWN_MS);
}
