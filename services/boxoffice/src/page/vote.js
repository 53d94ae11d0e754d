// The vote on a phone: will the presenter's challenge succeed?

import { ask, freshKey } from "./api.js";
import { say } from "./dom.js";
import { dismiss, shopHasAnswered, succeeded } from "./notice.js";
import { questionOf, resultOf } from "./scene.js";
import { enable, find, onPress, whileShown } from "./view.js";
import { t } from "./words.js";

const REFRESH_MS = 1500;
const TIMEOUT_MS = 5000;
/** @type {Record<string, string>} As in the presenter's menu. */
const PROTECTIONS = {
  "none": "none: no protection",
  "raft-unfenced": "raft-unfenced: only a lock",
  "raft": "raft: a lock and fencing",
  "database": "database: a conditional write",
};
const view = find("#vote");
const buttons = [...view.querySelectorAll("button")];
const voter = localStorage.getItem("voter") ?? freshKey();
/** @type {string | undefined} */
let eventId;

/** @param {import("./scene.js").Scene | null} scene */
function show(scene) {
  if (scene?.event_id !== eventId) dismiss();
  eventId = scene?.event_id;
  view.hidden = !scene;
  if (!scene) return;
  say(find("h2", view), questionOf(scene.setup));
  say(find(".note", view), t(PROTECTIONS[scene.setup.protection]));
  for (const button of buttons) {
    button.ariaPressed = String(localStorage.getItem("vote") === `${scene.event_id} ${button.value}`);
    enable(button, !scene.votes.is_closed);
  }
  const [result, look] = resultOf(scene);
  say(find("#result"), result || (scene.votes.is_closed ? t("The vote is closed.") : ""));
  find("#result").dataset.look = look;
}

/** @param {string} guess */
async function vote(guess) {
  const answer = await ask("POST", "/v1/scene/votes", { body: { voter, guess: guess === "yes" } });
  if (!succeeded(answer)) return;
  localStorage.setItem("vote", `${answer.body.scene?.event_id} ${guess}`);
  show(answer.body.scene);
}

export function start() {
  localStorage.setItem("voter", voter);
  for (const button of buttons) onPress(button, () => vote(button.value));
  whileShown(document.body, REFRESH_MS, async () => {
    const { ok, body } = await ask("GET", "/v1/scene", { timeoutMs: TIMEOUT_MS });
    if (ok) shopHasAnswered();
    show(body?.scene ?? null);
  });
}
