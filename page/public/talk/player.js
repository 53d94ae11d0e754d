// Moves through the talk.
//
// The talk is a list of beats. A beat asks one question, and has a few frames. A press of the key runs a
// move, which does something in the shop and checks the result. Only then does the next frame appear, so its
// sentence is always true. `beats/` has the moves and the pictures, and `script/` has the words.

import { ask, freshKey } from "../api.js";
import { offeredStrategies } from "../strategies.js";
import { BEATS } from "./beats/index.js";
import { PAGE, feed } from "./feed.js";
import { INTERRUPTED, Shop, Trouble } from "./shop.js";

/**
 * @typedef {{ id: string, question: string, options: string[], is_closed?: boolean, right?: number }} Poll
 *
 * @typedef {object} Visit one stay on a beat. It is plain data, so that it can outlast a reload.
 * @property {number} at the beat's index
 * @property {number} frame
 * @property {object} facts what the moves have learned from the shop
 * @property {Poll} [poll]
 * @property {boolean} [usesStage] whether this visit may have left a poll, a fault or a waiting request in
 *   the shop
 * @property {boolean} [isMoving]
 * @property {string} [trouble] why the last move has failed; the slide translates it
 * @property {number[]} [failures] the frame of each move that has failed without being interrupted
 */

const CLEAR_MS = 10_000;

export class Player {
  /** @type {Visit} */
  visit = { at: 0, frame: 0, facts: {} };
  /** False if the shop wants a token that this tab does not have. */
  mayPresent = true;
  /** @type {{ trouble?: string } | undefined} The visitor has chosen a way out of the talk. */
  leaving;
  /** @type {string[] | undefined} What the shop offers, once it has responded. */
  #strategies;
  #shop;
  /**
   * All work runs in order. So a late request of one beat cannot arrive after the stage was cleared for the
   * next.
   */
  #queue = Promise.resolve();
  #mustClear = false;
  #isStopped = false;
  #isRereading = false;

  /** @param {() => void} redraw */
  constructor(redraw) {
    this.redraw = redraw;
    this.#shop = new Shop(redraw);
  }

  get beat() {
    return BEATS[this.visit.at];
  }

  get frame() {
    return this.beat.frames[this.visit.frame];
  }

  /** The frame with which this beat begins: its last one, if the shop lacks the strategy for its moves. */
  get firstFrame() {
    const { strategy, frames } = this.beat;
    return strategy && this.#strategies?.includes(strategy) === false ? frames.length - 1 : 0;
  }

  /** Whether this beat does something in the shop. */
  get isLive() {
    return this.firstFrame < this.beat.moves.length;
  }

  /** Whether the shop may have done more than the page has seen. */
  get isInterrupted() {
    return feed.isLost || Boolean(this.visit.trouble);
  }

  /** Says what the key does now. */
  get action() {
    const { at, frame, isMoving, trouble, failures = [] } = this.visit;
    if (isMoving) return "wait";
    if (!this.mayPresent && this.isLive) return "skip";
    // A clicker has no key to skip with, so it must not get stuck on a beat.
    const hasFailedTwice = failures.filter((failed) => failed === frame).length > 1;
    if (trouble) return hasFailedTwice && !feed.isLost ? "skip" : "retry";
    if (frame < this.beat.frames.length - 1) return "move";
    return at < BEATS.length - 1 ? "continue" : "none";
  }

  /** Whether this beat has ended with a question, which the next beat answers. */
  get #endsWithPoll() {
    return this.action === "continue" && Boolean(this.frame.options) && this.mayPresent;
  }

  /**
   * Returns the index of the beat before or after this one. It leaves out a beat that needs more phones.
   * @param {1 | -1} direction
   */
  neighbour(direction) {
    const at = this.visit.at + direction;
    return feed.expectedPhones() < (BEATS[at]?.phonesMin ?? 0) ? at + direction : at;
  }

  next() {
    const { action, visit } = this;
    if (action === "move") this.#move();
    else if (action === "retry") {
      const frame = this.beat.retryFrom?.(visit.frame);
      if (frame === undefined) this.#enter({ at: visit.at, frame: 0, facts: {}, failures: visit.failures });
      else Object.assign(visit, { frame, trouble: undefined });
      this.#move();
    } else if (this.#endsWithPoll) {
      this.skip();
      this.#move();
    } else if (action === "continue" || action === "skip") this.skip();
  }

  back() {
    const { at, frame, isMoving, trouble } = this.visit;
    this.open(frame > this.firstFrame || isMoving || trouble ? at : this.neighbour(-1));
  }

  skip() {
    this.open(this.neighbour(1));
  }

  repeat() {
    this.open(this.visit.at);
  }

  /** @param {number} at */
  open(at) {
    if (!BEATS[at]) return;
    const start = { at, frame: 0, facts: {} };
    // Entering would clear the stage, and with it the votes.
    if (at === this.visit.at + 1 && this.#endsWithPoll) Object.assign(this.visit, start);
    else this.#enter(start);
    this.visit.frame = this.firstFrame;
    // Inventory may have been down when the page was loaded.
    if (this.beat.strategy && !this.#strategies) this.#learnStrategies();
    this.#askRoom();
    this.redraw();
  }

  /**
   * Runs work that leads to another page. If it fails, the slide says why, and the key still continues.
   * @param {(shop: Shop) => Promise<void>} work
   */
  leaveWith(work) {
    const shop = this.#shop;
    this.leaving = {};
    const { leaving } = this;
    this.redraw();
    this.#enqueue(() =>
      work(shop).catch((error) => {
        leaving.trouble = error.message;
      }),
    );
  }

  /** Sends no more changes to the shop, and leaves the stage as it is for the tab that continues. */
  stop() {
    this.#isStopped = true;
    this.#shop.isLeft = true;
  }

  /** Finds out whether this tab may present, and sends what the shop has missed while it was away. */
  async connect(mayPrompt = false) {
    // A restart can make a move fail with any error.
    this.visit.failures = [];
    this.#learnStrategies();
    const { status } = await ask("GET", "/v1/presenter", { mayPrompt });
    if (status) this.mayPresent = status !== 401;
    this.#enqueue(() => this.#clear());
    this.#offerPoll();
    this.check();
  }

  /** Takes back the frame's sentence if the shop has lost what it describes, for example by a restart. */
  check() {
    const visit = this.visit;
    const shop = this.#shop;
    const { check } = this.beat;
    this.#enqueue(async () => {
      await check?.(shop, visit.facts).catch((error) => {
        if (error.message === INTERRUPTED && !visit.isMoving) visit.trouble ??= error.message;
      });
    });
  }

  /** Brings the picture up to date. This does not wait in the queue, where a slow read would delay the key. */
  async reread() {
    if (this.#isRereading || this.visit.isMoving) return;
    this.#isRereading = true;
    // After a failure, the picture keeps what was read last.
    await this.beat.reread?.(this.#shop, this.visit.facts, this.isInterrupted).catch(() => {});
    this.#isRereading = false;
    this.redraw();
  }

  async #learnStrategies() {
    this.#strategies = (await offeredStrategies()) ?? this.#strategies;
    if (this.visit.frame < this.firstFrame) this.repeat();
    else this.redraw();
  }

  /** @param {Visit} visit */
  #enter(visit) {
    const left = this.visit;
    this.#shop.isLeft = true;
    this.#shop = new Shop(this.redraw);
    this.visit = visit;
    this.leaving = undefined;
    this.#enqueue(() => {
      this.#mustClear ||= Boolean(left.usesStage);
      return this.#clear();
    });
  }

  async #clear() {
    if (this.#mustClear) {
      this.#mustClear = !(await ask("DELETE", "/v1/stage", { mayPrompt: false, timeoutMs: CLEAR_MS })).ok;
    }
  }

  /**
   * Takes the stage for a visit, and sends its poll. A fault of another tab would change the result, so the
   * stage is cleared first.
   * @param {Visit} visit
   * @param {Shop} shop
   */
  async #publish(visit, shop) {
    if (!visit.usesStage) await shop.call("DELETE", "/v1/stage");
    visit.usesStage = true;
    this.#mustClear = false;
    if (visit.poll) await shop.call("PUT", `/v1/poll?page=${PAGE}`, visit.poll);
  }

  #askRoom() {
    const { line, poll = line, options } = this.frame;
    if (!options) return;
    const before = this.visit.poll;
    // Another try has come back to its question. With the same id, the shop keeps the answers.
    const isOpen = before?.question === poll && before.right === undefined;
    // By the part before the dot, a phone scores a repeated question only once.
    const id = isOpen ? before.id : `talk-${this.beat.id}-${this.visit.frame}.${freshKey()}`;
    this.visit.poll = { id, question: poll, options };
    this.#offerPoll();
  }

  /** If the shop does not take the poll, the next move says why. */
  #offerPoll() {
    const visit = this.visit;
    const shop = this.#shop;
    if (visit.poll && this.mayPresent) this.#enqueue(() => this.#publish(visit, shop).catch(() => {}));
  }

  #move() {
    const visit = this.visit;
    const shop = this.#shop;
    const move = this.beat.moves[this.visit.frame];
    /** @param {number} right */
    const reveal = async (right) => {
      if (visit.poll) visit.poll.right ??= right;
      await this.#publish(visit, shop);
    };
    if (visit.poll) visit.poll.is_closed = true;
    visit.isMoving = true;
    this.redraw();
    this.#enqueue(async () => {
      try {
        if (move) await this.#publish(visit, shop).then(() => move(shop, visit.facts, reveal));
        visit.frame++;
        if (!shop.isLeft) this.#askRoom();
      } catch (error) {
        visit.trouble = error instanceof Trouble ? error.message : "The page has failed.";
        if (visit.trouble !== INTERRUPTED) (visit.failures ??= []).push(visit.frame);
        if (!(error instanceof Trouble)) throw error;
      } finally {
        visit.isMoving = false;
      }
    });
  }

  /** @param {() => Promise<void>} work */
  #enqueue(work) {
    const unlessStopped = () => (this.#isStopped ? undefined : work());
    this.#queue = this.#queue.then(unlessStopped).finally(this.redraw).catch(reportError);
  }
}
