// Shows the lab that runs in a terminal: the question, and then the result with its explanation.

import { byId, make } from "./dom.js";

const row = (cells, at) => make("tr", {}, ...cells.map((cell) => make(at ? "td" : "th", {}, cell)));

let shown;

/** Shows a lab, or returns to the scores if there is none: a new round has ended it. */
export function showLab(lab) {
  // The stream repeats the lab when it reconnects. An address such as /#money goes before a lab that ran earlier, and
  // a log that the presenter has opened stays, because it shows what the lab does.
  const stays = shown === undefined ? location.hash : shown === JSON.stringify(lab) || (location.hash === "#log" && !JSON.parse(shown)?.shows_log);
  shown = JSON.stringify(lab);
  document.querySelector("#views [href='#lab']").hidden = !lab;
  if (lab) {
    const { title, question, guesses, result, why } = lab;
    const answer = why ? [make("table", {}, ...result.map(row)), make("p", {}, why)] : [make("ul", {}, ...guesses.map((guess) => make("li", {}, guess)))];
    byId("lab").replaceChildren(make("h2", {}, title), make("p", { class: "question" }, question), ...answer);
    if (!stays) location.hash = lab.shows_log ? "#log" : "#lab";
  } else if (location.hash === "#lab") location.hash = "#scores";
}
