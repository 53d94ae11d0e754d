// The beats in which Ana and Ben want the last seat. Their requests are real, and wait inside inventory after
// each step.

import { drawIsolation } from "../../pictures/isolation.js";
import { drawRace } from "../../pictures/race.js";
import { emptyScene } from "../../scene.js";
import { isComplete } from "../../verdicts.js";
import { PAGE } from "../feed.js";
import { LEVELS, TICKETS } from "../isolation-table.js";
import { INTERRUPTED, expect } from "../shop.js";

/**
 * @typedef {import("../../scene.js").Scene} Scene
 *
 * @typedef {object} Facts
 * @property {Scene} [scene]
 * @property {0 | 1} [next] the buyer whose write the room waits for
 * @property {Scene["result"]} [records] what an interrupted scene has sold
 */

const [ANA, BEN] = /** @type {const} */ ([0, 1]);
/** The steps of a purchase are lock, read, write, unlock and charge. */
const READ = 2;
const WRITE = 3;
const CHARGE = 5;

/** @param {string} protection */
const setupOf = (protection) => ({ challenge: "sell-twice", protection, payment_key: "stable" });

/** Steers the two purchases during one move. */
class Director {
  /**
   * @param {import("../shop.js").Shop} shop
   * @param {Facts} facts
   * @param {(right: number) => Promise<void>} reveal
   * @param {string} protection
   */
  constructor(shop, facts, reveal, protection) {
    this.shop = shop;
    this.facts = facts;
    this.reveal = reveal;
    this.protection = protection;
  }

  /** Begins a new scene. */
  async letAnaRead(protection = this.protection) {
    this.facts.scene = (
      await this.shop.call("PUT", `/v1/scene?page=${PAGE}&vote=false`, setupOf(protection))
    ).scene;
    this.facts.next = this.facts.records = undefined;
    await this.advance(ANA, READ);
  }

  /**
   * Follows the scene until it has reached a state.
   * @param {(scene: Scene) => unknown} isReached
   * @returns {Promise<Scene>}
   */
  until(isReached) {
    return this.shop.until(async () => {
      const { scene } = await this.shop.call("GET", "/v1/scene");
      expect(scene && scene.event_id === this.facts.scene?.event_id, INTERRUPTED);
      this.facts.scene = scene;
      return Boolean(isReached(scene)) && scene;
    });
  }

  /** @param {0 | 1} buyer */
  step(buyer) {
    return this.shop.call("POST", "/v1/scene/actions", {
      action: buyer === ANA ? "step-first" : "step-second",
    });
  }

  /**
   * Runs a purchase up to this step, or to its response.
   * @param {0 | 1} buyer
   * @param {number} last
   */
  async advance(buyer, last) {
    for (;;) {
      const { columns } = await this.until(
        ({ columns }) => columns[buyer].answer || columns[buyer].steps.length >= columns[buyer].started,
      );
      if (columns[buyer].answer || columns[buyer].started >= last) {
        return expect(last === CHARGE || !columns[buyer].answer);
      }
      await this.step(buyer);
    }
  }

  async pauseAnaUntilHerLockExpires() {
    const hasExpired = (/** @type {Scene} */ { columns }) => columns[ANA].keep_alive === "expired";
    if (!hasExpired(await this.until(() => true))) {
      await this.shop.call("POST", "/v1/scene/actions", { action: "expire-lock" });
    }
    await this.until(hasExpired);
  }

  /**
   * Lets one buyer get the ticket, while the other waits before the write.
   * @param {0 | 1} buyer
   */
  async sellTo(buyer) {
    await this.advance(buyer, CHARGE);
    expect(this.facts.scene?.columns[buyer].answer === "ticket");
    this.facts.next = buyer === ANA ? BEN : ANA;
  }

  /**
   * Runs the late write. The options of each poll about it are "refused" and "sold twice", in this order.
   * @param {string} outcome what the database must do, so that the next frame is true
   */
  async writeLate(outcome) {
    const buyer = this.facts.next ?? ANA;
    await this.advance(buyer, CHARGE);
    this.facts.next = undefined;
    const { result, columns } = await this.until(({ result }) => result);
    await this.reveal(result?.oversold ? 1 : 0);
    expect(
      columns[buyer].steps[WRITE - 1]?.step === outcome && result?.sold === (outcome === "written" ? 2 : 1),
    );
  }
}

/**
 * @param {string} protection
 * @param {((scene: Director) => Promise<void>)[]} moves
 * @param {number} movesPerScene for a beat with two scenes. Another try repeats only the scene that has
 *   failed.
 * @returns {import("./index.js").Play<Facts>}
 */
const play = (protection, moves, movesPerScene = moves.length) => ({
  place: "inventory",
  moves: moves.map((move) => (shop, facts, reveal) => move(new Director(shop, facts, reveal, protection))),
  retryFrom: (frame) => frame - (frame % movesPerScene),
  check: async (shop, { scene }) =>
    expect(
      !scene || scene.result || (await shop.call("GET", "/v1/scene")).scene?.event_id === scene.event_id,
      INTERRUPTED,
    ),
  // The purchases of an interrupted scene run to their end without the page.
  async reread(shop, facts, isInterrupted) {
    const { scene } = facts;
    if (!isInterrupted || !scene || scene.result) return;
    const audit = await shop.call("GET", `/v1/audit/${scene.event_id}`);
    if (!isComplete(audit) || facts.scene !== scene) return;
    const { sold, oversold, double_charged } = audit;
    facts.records = { sold, oversold, double_charged, verdict: "unknown" };
  },
  draw({ scene = emptyScene(setupOf(protection)), next, records }) {
    if (!records || scene.result) return drawRace(scene, { next });
    return drawRace({ ...scene, result: records });
  },
});

export const race = play("none", [
  (scene) => scene.letAnaRead(),
  (scene) => scene.advance(BEN, READ),
  (scene) => scene.sellTo(BEN),
  (scene) => scene.writeLate("written"),
]);

const inTransactions = play(
  "transaction",
  [
    async (scene) => {
      await scene.letAnaRead();
      await scene.sellTo(BEN);
    },
    (scene) => scene.writeLate("written"),
    async (scene) => {
      await scene.letAnaRead("serializable");
      await scene.sellTo(BEN);
      await scene.writeLate("refused_change");
      expect(scene.facts.scene?.columns[ANA].answer === "sold-out");
    },
  ],
  2,
);

/** @type {import("./index.js").Play<Facts>} Its last frame is the table of lab 13. */
export const transaction = {
  ...inTransactions,
  strategy: "transaction",
  draw: (facts, frame, isInterrupted) =>
    frame.key ? inTransactions.draw(facts, frame, isInterrupted) : drawIsolation(LEVELS, TICKETS),
};

export const statement = play("database", [
  async (scene) => {
    await scene.letAnaRead();
    await scene.sellTo(BEN);
  },
  (scene) => scene.writeLate("refused_change"),
]);

export const paused = play("raft-unfenced", [
  async (scene) => {
    await scene.letAnaRead();
    await scene.step(BEN);
    expect(!(await scene.until(({ columns }) => columns[BEN].started)).columns[BEN].steps.length);
  },
  async (scene) => {
    await scene.pauseAnaUntilHerLockExpires();
    await scene.sellTo(BEN);
  },
  (scene) => scene.writeLate("written"),
]);

export const token = play(
  "raft",
  [
    async (scene) => {
      await scene.letAnaRead();
      await scene.pauseAnaUntilHerLockExpires();
      await scene.sellTo(BEN);
    },
    (scene) => scene.writeLate("refused_token"),
    async (scene) => {
      await scene.letAnaRead();
      await scene.pauseAnaUntilHerLockExpires();
      await scene.advance(BEN, READ);
      await scene.sellTo(ANA);
    },
    (scene) => scene.writeLate("refused_change"),
  ],
  2,
);
