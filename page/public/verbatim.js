// Finds what a browser must keep when it translates the page: names of strategies, SQL and commands.
//
// Many of these are also English words, such as "row" or "commit". So they count only where the text sets
// them apart, as in “commit” or "row: a row lock". This also works for the texts that the shop sends.

import { STRATEGIES } from "./strategy-list.js";

const NAME = STRATEGIES.map(({ name }) => name).join("|");
const FIRST_WORD = `${NAME}|select|insert|update|begin|commit|rollback|read committed|cargo|docker`;
const QUOTED = `[“«](?:${FIRST_WORD})\\b[^”»]*[”»]|\`[^\`]+\``;
const FLAG_OR_FILE = "--[a-z][a-z-]+|[\\w/-]+\\.md";
const CODE = new RegExp(`(${QUOTED}|${FLAG_OR_FILE})`, "i");
const LABEL = new RegExp(`((?:^|· )(?:${NAME})(?::|$))`);

/**
 * Returns the node that shows a text. It is one node, so that a flex box does not take a sentence apart.
 * @param {string} text
 * @returns {Node}
 */
export function nodeOf(text) {
  const parts = text.split(LABEL.test(text) ? LABEL : CODE);
  if (parts.length === 1) return new Text(text);
  const sentence = document.createElement("span");
  sentence.append(...parts.map((part, at) => (at % 2 ? verbatim(part) : part)));
  return sentence;
}

/** @param {string} words */
function verbatim(words) {
  const element = document.createElement("span");
  element.setAttribute("translate", "no");
  element.append(words);
  return element;
}
