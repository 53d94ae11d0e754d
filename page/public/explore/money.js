// The money: buyers click twice, without and with a lock or a unique constraint on their purchase key.

import { ask } from "../api.js";
import { say } from "../dom.js";
import { describeEmpty } from "./forgotten.js";
import { easel } from "./easel.js";
import { drawCards } from "../pictures/cards.js";
import { HALF } from "../pictures/half.js";
import { describe, lookOfRound, play, whyUnknown } from "./rounds.js";
import { LOCK_ALONE, halfOf, testedIn } from "../strategies.js";
import { sideBySide } from "../verdicts.js";
import { enable, find, onPress, whileShown } from "../view.js";
import { t } from "../words.js";

/** @typedef {import("./rounds.js").Round} Round */

const BUYERS = 16;
const REFRESH_MS = 300;
/** @type {Record<string, string>} By charge strategy. A round with `raft` can come from a shell. */
const TITLES = {
  none: "Without protection",
  [LOCK_ALONE]: "With the lock",
  raft: "With lock and check",
  unique: "With a unique constraint",
};
const menu = /** @type {HTMLSelectElement} */ (find("#money select"));

/** One half of the view: the newest round without protection, or with it. */
class Side {
  /** @type {Round | undefined} */
  round;
  /** Whether the statements on the screen are final, or only the presenter may read them. */
  isRead = false;
  /** @type {import("../pictures/cards.js").Statement[] | undefined} */
  statements;

  /** @param {string} strategy the charge strategy that the button runs */
  constructor(strategy) {
    this.strategy = strategy;
    this.card = find(`#money [data-strategy=${strategy}]`);
    this.showCards = easel(find(".easel", this.card), HALF.height, (size) => {
      const { round, statements } = this;
      const eventId = round?.event_id;
      const doubleCharged = (round?.result ?? round?.audit)?.double_charged;
      return drawCards({
        title: t(TITLES[round?.request.charge_strategy ?? this.strategy]),
        eventId,
        buyers: BUYERS,
        statements,
        doubleCharged,
        look: lookOfRound(round),
        cause: whyUnknown(round),
        size,
      });
    });
  }

  /** @param {Round | undefined} round */
  show(round) {
    if (round?.id !== this.round?.id) {
      this.isRead = false;
      this.statements = undefined;
    }
    this.round = round;
    this.card.classList.toggle("in-progress", round?.status === "running");
    const result = round?.result;
    const broken = result?.double_charged ? t("Two clicks became two purchases.") : "";
    const words = round ? describe(round, t("Every buyer pays once."), broken) : describeEmpty();
    say(find(".status", this.card), result ? `${words} ${t("Tickets sold: {0}.", result.sold)}` : words);
    this.showCards();
  }

  async readStatements() {
    const { round } = this;
    if (!round || this.isRead || round.progress.phase === "preparing") return;
    const path = `/v1/audit/${round.event_id}/statements`;
    const { ok, status, body } = await ask("GET", path, { mayPrompt: false });
    if (round.id !== this.round?.id) return;
    // A guest sees the round's result, and a question mark on each card.
    if (status === 401) this.isRead = true;
    if (!ok) return;
    // Recovery can still charge the purchases of a failed round.
    this.isRead = Boolean(round.result ?? round.audit);
    this.statements = body.statements;
    this.showCards();
  }
}

const sides = [new Side("none"), new Side(LOCK_ALONE)];

/**
 * Whether a round belongs to this view.
 * @param {Round} round
 */
export function isDoubleClick({ request }) {
  return request.clicks === 2 && request.buyers === BUYERS && (request.charge_strategy ?? "") in TITLES;
}

/** @param {Round[]} rounds the oldest first */
export function show(rounds) {
  const shown = sideBySide(rounds.filter(isDoubleClick), (request) => halfOf(testedIn(request)));
  // The menu labels what is on the screen, also after a reload or if another tab has started it.
  const isNew = sides.some((side, at) => shown[at] && shown[at].id !== side.round?.id);
  const strategy = (shown[1]?.request ?? shown[0]?.request.then)?.charge_strategy;
  sides.forEach((side, at) => side.show(shown[at]));
  if (isNew && strategy && halfOf(strategy)) choose(strategy);
}

/** @param {string} strategy */
function choose(strategy) {
  const [, protectedSide] = sides;
  menu.value = protectedSide.strategy = strategy;
  protectedSide.showCards();
}

export const clear = () => choose(LOCK_ALONE);

export function start() {
  menu.addEventListener("change", () => choose(menu.value));
  const button = find("#double-click");
  onPress(button, async () => {
    enable(button, false);
    // Only the protection of the money differs. There is a seat for every click, so that "sold out" prevents
    // no charge.
    const [first, then] = sides.map(({ strategy }) => ({ strategy: "raft", charge_strategy: strategy }));
    await play({ ...first, then, buyers: BUYERS, clicks: 2, capacity: 2 * BUYERS });
    enable(button, true);
  });
  whileShown(find("#money"), REFRESH_MS, () => Promise.all(sides.map((side) => side.readStatements())));
}
