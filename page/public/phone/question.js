// Shows a question with its options, and then whether this phone was right. A phone never shows the answers
// of the others.

import { make, say } from "../dom.js";
import { enable, fill, find, onPress } from "../view.js";
import { t } from "../words.js";
import { answerTo, choose, marksAt, nameOf, score } from "./answers.js";
import { showScreen, sign } from "./screen.js";

/** @typedef {import("./answers.js").Question} Question */

const LETTERS = "ABCDEF";
/** A question or an option with more characters needs smaller letters. */
const LONG_QUESTION = 90;
const LONG_OPTION = 32;
/** With less than this share on the screen, an option counts as hidden. */
const VISIBLE_MIN = 0.9;
/** What the buttons were made for. They stay while it is the same, and so they keep the focus. */
let madeFor = "";
/** Says so if the last option is below the screen, as with a long question or enlarged text. */
const lastOption = new IntersectionObserver(
  (entries) => {
    for (const { intersectionRatio, boundingClientRect } of entries) {
      find("#more").hidden = intersectionRatio >= VISIBLE_MIN || boundingClientRect.top <= 0;
    }
  },
  { threshold: [0, VISIBLE_MIN] },
);

onPress(find("#more"), () => find("#choice").scrollIntoView({ block: "end" }));

/** @type {(question: Question, onChange: () => void) => void} */
export function showQuestion(question, onChange) {
  const { words, detail, options, isClosed, right, why } = question;
  if (right !== null) return showResult(question, right);
  const { wanted, given } = answerTo(question);
  say(find("#asked"), words);
  // A run can end without a right answer, and then says why.
  say(find("#detail"), why || detail);
  find("#question").classList.toggle(
    "long",
    words.length > LONG_QUESTION || options.some(({ length }) => length > LONG_OPTION),
  );
  makeButtons(question, onChange);
  find("#options")
    .querySelectorAll("button")
    .forEach((button, option) => {
      button.setAttribute("aria-pressed", String(option === given));
      button.classList.toggle("sending", option === wanted && !isClosed);
      enable(button, !isClosed);
    });
  say(find("#choice"), describeChoice(question));
  showScreen("question", nameOf(question));
}

/** @type {(question: Question, onChange: () => void) => void} */
function makeButtons(question, onChange) {
  const subject = JSON.stringify([nameOf(question), question.options]);
  if (madeFor === subject) return;
  madeFor = subject;
  find("#options").replaceChildren(
    ...question.options.map((words, option) => {
      const label = make("b", { translate: "no" }, LETTERS[option]);
      const button = make(
        "button",
        { "type": "button", "data-option": option },
        label,
        " ",
        make("span", {}, words),
      );
      onPress(button, () => choose(question, option, onChange));
      return button;
    }),
  );
  lastOption.disconnect();
  lastOption.observe(find("#options > :last-child"));
}

/** @type {(question: Question) => string} */
function describeChoice(question) {
  const { wanted, given, refusal } = answerTo(question);
  if (wanted !== undefined && !question.isClosed) return t("Sending {0}…", LETTERS[wanted]);
  const end = refusal ?? (question.isClosed ? t("The vote is closed.") : "");
  if (given !== undefined) return `${t("You chose {0}.", LETTERS[given])} ${end || t("Now look up.")}`;
  if (wanted !== undefined) return `${t("Your answer was not confirmed")}. ${end}`;
  return end || t("Choose one answer.");
}

/** @type {(question: Question, right: number) => void} */
function showResult(question, right) {
  const { wanted, given, refusal } = answerTo(question);
  const missing = wanted !== undefined || refusal ? "Your answer was not confirmed" : "You did not answer";
  say(
    find("#verdict"),
    t(given === undefined ? missing : given === right ? "You were right" : "You were wrong"),
  );
  fill(find("#result .emblem"), given === undefined ? [] : [sign(given === right ? "yes" : "no")]);
  say(find("#right"), t("The answer is {0}: {1}", LETTERS[right], question.options[right]));
  say(find("#why"), question.why);
  // The explanation of a lab or of a scene has the answer in it.
  find("#right").hidden = question.why.includes(question.options[right]);

  score({ id: question.id, right }, question.options.length);
  const marks = marksAt(question.since);
  find("#private").hidden = marks.length === 0;
  say(find("#score"), t("{0} of {1}", marks.filter(Boolean).length, marks.length));
  fill(
    find("#marks"),
    marks.map((isRight) => sign(isRight ? "yes" : "no")),
  );
  showScreen("result", nameOf(question));
}
