// The money: buyers click twice, without and with a lock on their key. The statements come from the card processor's ledger.

import { ask } from "./api.js";
import { say } from "./dom.js";
import { succeeded } from "./notice.js";
import { describe, play } from "./rounds.js";
import { statement } from "./statement.js";
import { lookOf, sideBySide } from "./verdicts.js";
import { enable, fill, find, onPress, whileShown } from "./view.js";
import { nameOf, t } from "./words.js";

/** @typedef {import("./rounds.js").Round} Round */

const BUYERS = 16;
const REFRESH_MS = 300;

/** One half of the view: the newest round with one charge strategy. */
class Side {
  /** @type {Round | undefined} */
  round;
  /** Whether the statements on the screen are final. */
  isRead = false;
  /** The round whose result a new press has removed. */
  dismissed = "";

  /** @param {string} strategy */
  constructor(strategy) {
    this.strategy = strategy;
    this.card = find(`#money [data-strategy=${strategy}]`);
    this.showStatements([]);
    this.show(undefined);
  }

  /** @param {Round | undefined} newest */
  show(newest) {
    const round = newest?.id === this.dismissed ? undefined : newest;
    if (round?.id !== this.round?.id) {
      this.isRead = false;
      this.showStatements([]);
    }
    this.round = round;
    const result = round?.result;
    const numbers = [round?.request.buyers, result?.sold, result?.double_charged];
    this.card.querySelectorAll("dd").forEach((digits, at) => say(digits, String(numbers[at] ?? "–")));
    this.card.dataset.look = lookOf(result);
    const broken = result?.double_charged ? t("Two clicks became two purchases.") : "";
    say(find(".status", this.card), round ? describe(round, t("Every buyer pays once."), broken) : t("Not run yet."));
  }

  async readStatements() {
    const { round } = this;
    if (!round || this.isRead || round.progress.phase === "preparing") return;
    const { ok, body } = await ask("GET", `/v1/audit/${round.event_id}/statements`);
    if (!ok || round.id !== this.round?.id) return;
    this.isRead = round.status !== "running";
    this.showStatements(body.statements);
  }

  /** @param {import("./statement.js").Statement[]} statements */
  showStatements(statements) {
    const charges = new Map(statements.map(({ buyer, charges }) => [nameOf(buyer), charges]));
    const names = Array.from({ length: BUYERS }, (_, at) => nameOf(`burst-${at}-`));
    fill(find(".statements", this.card), names.map((name) => statement(name, charges.get(name) ?? [])));
  }
}

const sides = ["none", "raft"].map((strategy) => new Side(strategy));

/**
 * Whether a round belongs to this view.
 * @param {Round} round
 */
export function isDoubleClick({ request }) {
  return request.clicks === 2 && request.buyers === BUYERS && sides.some(({ strategy }) => strategy === request.charge_strategy);
}

/** @param {Round[]} rounds the oldest first */
export function show(rounds) {
  const shown = sideBySide(rounds.filter(isDoubleClick), (request) => sides.findIndex(({ strategy }) => strategy === request.charge_strategy));
  sides.forEach((side, at) => side.show(shown[at]));
}

export function start() {
  const button = find("#double-click");
  onPress(button, async () => {
    enable(button, false);
    for (const side of sides) {
      side.dismissed = side.round?.id ?? side.dismissed;
      side.show(undefined);
    }
    // Only the protection of the money differs. There is a seat for every click, so that "sold out" prevents no charge.
    const [first, then] = sides.map(({ strategy }) => ({ strategy: "raft", charge_strategy: strategy }));
    succeeded(await play({ ...first, then, buyers: BUYERS, clicks: 2, capacity: 2 * BUYERS }));
    enable(button, true);
  });
  whileShown(find("#money"), REFRESH_MS, () => Promise.all(sides.map((side) => side.readStatements())));
}
