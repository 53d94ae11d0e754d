// The answers of this phone, and its score. A poll and the vote on a scene both become a `Question`.
//
// An answer counts as given only when the shop has acknowledged it. Until then it is stored and retried, also
// after a reload. The score never leaves the phone.

import { ask, slug } from "../api.js";
import { isAboutSeats, questionOf, resultOf } from "../scene.js";
import { t } from "../words.js";
import { PHONE, TIMEOUT_MS, needsRetry, recall, remember } from "./device.js";

/**
 * @typedef {object} Poll as in `GET /v1/audience`
 * @property {string} id
 * @property {string} question
 * @property {string[]} options
 * @property {string} asked_at
 * @property {boolean} is_closed
 * @property {number | null} right
 * @property {string | null} why
 *
 * @typedef {object} Question
 * @property {string} id
 * @property {string} topic stays the same if the question is asked again
 * @property {number} since when it was asked
 * @property {string} words
 * @property {string} detail
 * @property {string[]} options
 * @property {boolean} isClosed
 * @property {number | null} right null while the result is not known
 * @property {string} why
 * @property {(option: number) => Promise<import("./device.js").Reply>} send
 *
 * @typedef {object} Answer
 * @property {number} [wanted] the option that is still to be acknowledged
 * @property {number} [given] the option that the shop is known to have
 * @property {string} [refusal]
 */

/** The score has the last 20 questions of the last 8 hours, so that the next day's talk starts at zero. */
const SCORED_MAX = 20;
const SCORED_FOR_MS = 8 * 3600 * 1000;
/** @type {Record<string, string>} */
const PROTECTIONS = {
  "none": "There is no protection.",
  "raft-unfenced": "There is only a lock.",
  "raft": "There is a lock, and each write is checked.",
  "database": "There is no lock, but the write has a condition.",
  "transaction": "Each buyer has a transaction, at the default level.",
  "serializable": "Each buyer has a transaction, at the strictest level.",
};
let isSending = false;

/** @type {(poll: Poll) => Question} */
export function fromPoll(poll) {
  // A lab numbers its options for the terminal. The projector and the phones show letters.
  const isNumbered = poll.options.every((words, at) => words.startsWith(`${at + 1}. `));
  return {
    id: poll.id,
    // The talk's ids end with a random part, and those of a lab are all random.
    topic: poll.id.startsWith("lab-") ? poll.question : poll.id.replace(/^(talk-.+)\..*/, "$1"),
    since: Date.parse(poll.asked_at),
    words: poll.question,
    detail: "",
    options: poll.options.map((words) => (isNumbered ? words.slice("1. ".length) : words)),
    isClosed: poll.is_closed,
    right: poll.right,
    why: poll.why ?? "",
    send: (option) =>
      ask("POST", "/v1/poll/answers", {
        body: { poll: poll.id, phone: PHONE, option },
        timeoutMs: TIMEOUT_MS,
      }),
  };
}

/** @type {(scene: import("../scene.js").Scene) => Question} */
export function fromScene(scene) {
  const [why] = resultOf(scene);
  const hasHappened = isAboutSeats(scene.setup) ? scene.result?.oversold : scene.result?.double_charged;
  return {
    id: scene.event_id,
    topic: scene.event_id,
    since: Date.parse(scene.started_at),
    words: questionOf(scene.setup),
    detail: t(PROTECTIONS[scene.setup.protection]),
    options: [t("Yes"), t("No")],
    isClosed: scene.votes.is_closed,
    right: scene.result?.sold ? (hasHappened ? 0 : 1) : null,
    why,
    send: (option) =>
      ask("POST", "/v1/scene/votes", { body: { voter: PHONE, guess: option === 0 }, timeoutMs: TIMEOUT_MS }),
  };
}

/**
 * A poll that has ended and is asked again has the same id, but none of its answers.
 * @type {(question: Question) => string}
 */
export const nameOf = ({ id, since }) => `${id} ${since}`;

/** @type {(question: Question) => Answer} */
export function answerTo({ id, since, options, isClosed }) {
  const saved = recall("answer");
  if (saved?.id !== id || saved.count !== options.length) return {};
  // After a restart of the shop, the talk asks its question again. Only an open one takes the answer again.
  if (saved.since === since || isClosed) return saved.answer;
  return { wanted: saved.answer.wanted ?? saved.answer.given };
}

/** @type {(question: Question, answer: Answer) => void} */
const save = ({ id, topic, since, options }, answer) =>
  remember("answer", { id, topic, since, count: options.length, answer });

/** @type {(question: Question, option: number, onChange: () => void) => void} */
export function choose(question, option, onChange) {
  save(question, { given: answerTo(question).given, wanted: option });
  sendAnswer(question, onChange);
  onChange();
}

/**
 * Sends the answer that waits, if there is one. Only one request runs at a time, so that the last choice
 * arrives last.
 * @param {Question} question
 * @param {() => void} onChange
 */
export async function sendAnswer(question, onChange) {
  const { wanted: sent, given: earlier } = answerTo(question);
  if (sent === undefined || isSending || question.isClosed) return;
  // If the reply is lost, the shop may have either option.
  save(question, { wanted: sent });
  isSending = true;
  const reply = await question.send(sent);
  isSending = false;
  const { wanted } = answerTo(question);
  if (needsRetry(reply) || wanted === undefined) return;
  if (reply.ok) save(question, { given: sent, wanted: wanted === sent ? undefined : wanted });
  else {
    save(question, {
      given: earlier,
      refusal: slug(reply) === "vote-closed" ? t("Your last choice came too late.") : reply.words,
    });
  }
  onChange();
}

/**
 * Returns the id of the last question that this phone has answered, while its result is unknown to the phone.
 * @type {() => string | undefined}
 */
export function awaitedResult() {
  const saved = recall("answer");
  const isScored = recallMarks().some(({ id, since }) => id === saved?.id && since >= saved.since);
  return saved?.answer.given === undefined || isScored ? undefined : saved.id;
}

/**
 * Adds a question with a result to the score, if this phone has answered it. Each topic counts once.
 * @type {(result: { id: string, right: number }, optionCount?: number) => void}
 */
export function score({ id, right }, optionCount) {
  const saved = recall("answer");
  if (saved?.id !== id || saved.answer.given === undefined) return;
  if (optionCount !== undefined && optionCount !== saved.count) return;
  const { topic, since } = saved;
  const mark = { id, topic, since, isRight: saved.answer.given === right };
  remember("score", [...recallMarks().filter((other) => other.topic !== topic), mark].slice(-SCORED_MAX));
}

/** @type {(now: number) => boolean[]} Says for each question of the score whether its answer was right. */
export const marksAt = (now) =>
  recallMarks()
    .filter(({ since }) => now - since < SCORED_FOR_MS)
    .map(({ isRight }) => isRight);

/** @type {() => { id: string, topic: string, since: number, isRight: boolean }[]} */
const recallMarks = () => recall("score") ?? [];
