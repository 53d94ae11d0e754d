// Shows where the player is: the question above, the picture in the middle, and one sentence and the key
// below.

import { make, say } from "../dom.js";
import { drawSmallMap } from "../pictures/map.js";
import { enable, fill, find } from "../view.js";
import { LANGUAGE, t } from "../words.js";
import { BEATS } from "./beats/index.js";
import { feed } from "./feed.js";

/** @typedef {import("./player.js").Player} Player */

/**
 * Returns the state of the slide, and the sentence under its picture.
 * @param {Player} player
 */
function lineOf({ visit, frame, isLive, mayPresent, leaving }) {
  if (!mayPresent && (isLive || !visit.at)) {
    return [
      "locked",
      t(
        "To begin, open the link “for the presenter” in the shop’s output; with Docker, “docker compose restart boxoffice” writes a new one there.",
      ),
    ];
  }
  if (leaving && !leaving.trouble) return ["moving", t("Running…")];
  if (visit.isMoving) return ["moving", frame.meanwhile ?? frame.line];
  if (feed.isLost) return ["trouble", t("No answer. Is the shop still running?")];
  const { trouble } = leaving ?? visit;
  return trouble ? ["trouble", t(trouble)] : ["ready", frame.line];
}

/** @param {Player} player */
function keyOf(player) {
  const { action, frame } = player;
  if (action === "move") return frame.key ?? "";
  if (action === "continue") return BEATS[player.neighbour(1)].entry;
  return { wait: t("Running…"), retry: t("Try again"), skip: t("Skip this part"), none: "" }[action];
}

/**
 * Returns the room's answers, or the small map if there are none to show.
 * @param {Player} player
 * @returns {Element[]}
 */
function cornerOf({ visit: { poll }, beat }) {
  const { phones, poll: answers } = feed.audience;
  /** @type {(count: number, all: number, words: string) => Element[]} */
  const share = (count, all, words) => [
    make("p", {}, make("b", {}, t("{0} of {1}", count, all))),
    make("p", {}, words),
  ];
  if (poll && answers?.id === poll.id) {
    const { answered, tally } = answers;
    if (tally && answered && poll.right !== undefined) {
      return share(tally[poll.right], answered, t("guessed right"));
    }
    if (!poll.is_closed && phones) return share(answered, Math.max(phones, answered), t("have answered"));
  }
  return beat.place ? [drawSmallMap(beat.place)] : [];
}

/** Draws the slide of a tab that does not present. */
export function drawStandby() {
  document.body.classList.add("night");
  find("#slide").dataset.state = "standby";
  say(find("#question"), t("Another tab has the talk"));
  say(find("#line"), t("Only one tab can present at a time."));
  say(find("#key span"), t("Present here"));
  enable(find("#key"), true);
  find("#key").hidden = false;
  for (const part of ["#corner", "#picture", "#beats"]) fill(find(part), []);
  for (const part of ["#sign-in", "#show-race", "#explanation", "#black"]) find(part).hidden = true;
}

/**
 * Draws the slide, and returns what the window with the notes needs.
 * @param {Player} player
 */
export function drawSlide(player) {
  const { visit, beat, frame, firstFrame, action } = player;
  const [state, line] = lineOf(player);
  const key = keyOf(player);
  const { notes } = frame;
  document.body.classList.toggle("night", Boolean(beat.isDark));
  Object.assign(find("#slide").dataset, { beat: beat.id, frame: visit.frame, state });
  say(find("#question"), frame.question ?? beat.question);
  fill(find("#corner"), cornerOf(player));
  fill(find("#picture"), [beat.draw(visit.facts, frame, player.isInterrupted)]);
  say(find("#line"), line);
  say(find("#key span"), key);
  enable(find("#key"), action !== "wait");
  find("#key").hidden = !key;
  find("#show-race").hidden = visit.at > 0;
  enable(find("#show-race"), state !== "locked" && state !== "moving");
  find("#sign-in").hidden = state !== "locked";
  say(find("#explanation"), notes);
  fill(
    find("#beats"),
    BEATS.map(({ id, question }) =>
      make("a", { "href": `#${id}`, "title": question, "aria-current": id === beat.id && "step" }),
    ),
  );

  const { phones, poll } = feed.audience;
  // After a restart, the shop has none of the answers to a closed poll.
  const hasAnswers = poll && (poll.answered || !visit.poll?.is_closed);
  const minutesUntil = (/** @type {number} */ end) =>
    BEATS.slice(0, end).reduce((sum, { minutes }) => sum + minutes, 0);
  const then = BEATS[player.neighbour(1)];
  return {
    language: LANGUAGE,
    texts: {
      "#position": t(
        "Part {0} of {1} · picture {2} of {3}",
        visit.at + 1,
        BEATS.length,
        visit.frame - firstFrame + 1,
        beat.frames.length - firstFrame,
      ),
      "#question": frame.question ?? beat.question,
      "#say": notes,
      "#line": find("#black").hidden ? line : t("The screen is black. Press any key."),
      "#key span": key,
      "#then": then ? t("Then: {0}", then.question) : "",
      "#room": hasAnswers ? t("Phones: {0} · answers: {1}", phones, poll.answered) : t("Phones: {0}", phones),
    },
    picture: new XMLSerializer().serializeToString(find("#picture").children[0]),
    minutes: {
      from: minutesUntil(visit.at),
      to: minutesUntil(visit.at + 1),
      all: minutesUntil(BEATS.length),
    },
  };
}
