// Shows the lab that runs in a terminal: the question, which phones can answer, and then the result with its explanation.
// A lab that has run requests step by step also has their pictures.

import { byId, make, say } from "./dom.js";
import { invitation } from "./invitation.js";
import { on } from "./live.js";
import { drawRace } from "./pictures/race.js";
import { fill, find } from "./view.js";
import { t } from "./words.js";

const row = (cells, at) => make("tr", {}, ...cells.map((cell) => make(at ? "td" : "th", {}, cell)));

let shown;
let newestPoll;

on("audience", (audience) => {
  newestPoll = audience?.poll;
  drawPoll();
});

/** Shows a lab, or returns to the scores if there is none: a new round has ended it. */
export function showLab(lab) {
  // The stream repeats the lab when it reconnects. An address such as /#money goes before a lab that ran earlier, and
  // a log that the presenter has opened stays, because it shows what the lab does.
  const isSame = shown === JSON.stringify(lab);
  const stays = shown === undefined ? location.hash : isSame || (location.hash === "#log" && !JSON.parse(shown)?.shows_log);
  shown = JSON.stringify(lab);
  document.querySelector("#views [href='#lab']").hidden = !lab;
  if (!isSame) byId("lab").replaceChildren(...(lab ? [make("h2", {}, lab.title), ...(lab.why ? resultOf(lab) : questionOf(lab))] : []));
  drawPoll();
  if (lab) {
    if (!stays && !["#sale", "#lock", "#audit"].includes(location.hash)) location.hash = lab.shows_log ? "#log" : "#lab";
  } else if (location.hash === "#lab") location.hash = "#scores";
}

function questionOf({ question }) {
  const room = make("div", { class: "room" }, make("div", { class: "invitation" }), make("p", { class: "answered" }));
  return [make("div", { class: "asking" }, make("p", { class: "question" }, question), make("ol", { class: "guesses" }), room)];
}

/** Returns the table with its explanation, the pictures, and the buttons that show one of them at a time. */
function resultOf({ question, result, why, scenes = [] }) {
  const summary = make("div", { class: "summary" }, make("p", { class: "question" }, question), make("ol", { class: "guesses" }),
    make("table", {}, ...result.map(row)), make("p", { class: "why" }, why));
  if (!scenes.length) return [summary];
  const parts = [summary, ...scenes.map(({ scene }) => make("div", { class: "race", tabindex: 0 }, drawRace(scene)))];
  const buttons = [t("The result"), ...scenes.map(({ title }) => title)].map((title) => make("button", { type: "button" }, title));
  const choose = (chosen) => parts.forEach((part, at) => {
    part.hidden = at !== chosen;
    buttons[at].ariaPressed = String(at === chosen);
  });
  buttons.forEach((button, at) => button.addEventListener("click", () => choose(at)));
  choose(0);
  return [...parts, make("div", { class: "parts" }, ...buttons)];
}

/** Shows the guesses with the letters that they have on the phones, and what the room has answered. */
export function drawPoll() {
  const lab = shown && JSON.parse(shown);
  if (!lab) return;
  const poll = newestPoll?.id.startsWith("lab-") && newestPoll.question === lab.question ? newestPoll : undefined;
  const tally = lab.why && poll?.answered ? poll.tally : null;
  fill(find("#lab .guesses"), lab.guesses.map((guess, at) => {
    const isRight = lab.right === at;
    return make("li", { class: isRight && "right" }, make("b", {}, String.fromCharCode(65 + at)), make("span", {}, guess.replace(/^\d+\. /, "")),
      isRight ? make("i", { "role": "img", "aria-label": t("the right answer") }, "✓") : null,
      tally ? make("small", {}, t("Votes: {0}", tally[at])) : null);
  }));
  if (lab.why) return;
  const isOpen = poll && !poll.is_closed;
  const invites = isOpen && invitation.isReachable;
  find("#lab .room").hidden = !poll?.answered && !invites;
  find("#lab .invitation").hidden = !invites;
  const address = make("p", { translate: "no" }, invitation.address);
  fill(find("#lab .invitation"), invites ? [make("img", { src: invitation.qrCode, alt: "" }), address] : []);
  say(find("#lab .answered"), `${t("Answers: {0}", poll?.answered ?? 0)}${isOpen ? "" : `\n${t("The vote is closed.")}`}`);
}
