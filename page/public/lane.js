// One half of the stage: the newest sale with one strategy. Shows its hall, and its state in a sentence.

import { byId, make, say } from "./dom.js";
import { easel } from "./explore/easel.js";
import { isLost } from "./live.js";
import { drawHall, seatBuyers } from "./pictures/hall.js";
import { describe, lookOfRound, whyUnknown } from "./explore/rounds.js";
import { LOCK_ALONE, halfOf, isSafe } from "./strategies.js";
import { STRATEGIES } from "./strategy-list.js";
import { t } from "./words.js";

const isStill = matchMedia("(prefers-reduced-motion: reduce)");
/** More seats or sales than these take too long to draw in each frame. */
const ANIMATED_MAX = 200;
const HEIGHT_MIN = 330;
const TITLES = { none: "Without a lock", [LOCK_ALONE]: "With the lock", raft: "With lock and check" };

export class Lane {
  eventId = null;
  /** The round that runs before the one of this lane. */
  awaited = null;
  /** The event that was cleared away. */
  dismissed = null;
  round = null;
  capacity = 0;
  sales = new Map();
  /** How many of the sales are in the picture. */
  shown = 0;
  isMoving = false;
  /** Whether this page has seen the round run. Otherwise its result appears at once, as after a reload. */
  isLive = false;
  /** Whether a room's stock shows no lost update. */
  stockAddsUp = false;

  /** The menu offers the strategies of the same half as `preset`. `run(lane)` starts only this lane. */
  constructor(preset, run) {
    this.preset = preset;
    const options = STRATEGIES.filter(({ name }) => halfOf(name) === halfOf(preset));
    this.select = make("select", { class: "strategies", "aria-label": t("Strategy") }, ...options.map(({ name, label }) => make("option", { value: name }, t(label))));
    this.select.value = preset;
    this.select.translate = false;
    // The result of one strategy must not stand under the name of another.
    this.select.addEventListener("change", () => this.clear());
    this.button = make("button", { type: "button" }, t("Only this one"));
    this.button.addEventListener("click", () => run(this));
    this.status = make("p", { class: "status", role: "status" });
    this.earlier = make("p", { class: "earlier", hidden: true }, t("From an earlier round."));
    const hall = make("div", { class: "easel" });
    this.showHall = easel(hall, HEIGHT_MIN, (size) => this.draw(size));
    this.card = make("article", { class: "lane", "aria-label": this.strategy },
      make("header", {}, this.select, this.button), hall, make("div", { class: "below" }, this.status, this.earlier));
  }

  get strategy() {
    return this.select.value;
  }

  /** Whether each ticket has its own seat. Equal reads then mean that a hold was released between them. */
  get hasOwnSeats() {
    return isSafe(this.strategy) || this.stockAddsUp;
  }

  /** Removes the result. */
  clear() {
    this.dismissed = this.eventId ?? this.dismissed;
    this.empty(this.strategy, 0);
  }

  /** Shows no event. `awaited` is the round after which this lane gets one. */
  empty(strategy, capacity, awaited = null) {
    this.open(null, strategy, capacity);
    this.awaited = awaited;
    say(this.status, awaited ? t("Waiting for the other round…") : "");
  }

  /** Starts to show another event, with an empty hall. */
  open(eventId, strategy, capacity) {
    if (eventId && this.eventId === eventId) return;
    Object.assign(this, { eventId, capacity, sales: new Map(), shown: 0, isLive: false, round: null, awaited: null, stockAddsUp: false });
    this.earlier.hidden = true;
    this.select.value = strategy;
    this.card.ariaLabel = strategy;
    this.move();
  }

  /** Adds the sales of this event. After a reconnection, the server sends some of them again. */
  add(sales) {
    for (const sale of sales) {
      const key = `${sale.short_id} ${sale.buyer}`;
      if (sale.event_id !== this.eventId || this.sales.has(key)) continue;
      this.sales.set(key, sale);
      this.move();
    }
  }

  /** Shows the progress of a round, or its result. */
  report(round, guess) {
    const cause = whyUnknown(round);
    if (round === this.round && guess === this.guess && cause === this.cause) return;
    Object.assign(this, { round, guess, cause, isLive: this.isLive || round.status === "running" });
    this.move();
  }

  /** Fills the hall, frame by frame, with the sales that are known. */
  move() {
    if (this.isMoving) return;
    const step = () => {
      const all = this.sales.size;
      this.shown = isStill.matches || (this.round && !this.isLive) || Math.max(all, this.capacity) > ANIMATED_MAX ? all : this.shown + Math.ceil((all - this.shown) / 8);
      this.show();
      this.isMoving = this.shown < all;
      if (this.isMoving) requestAnimationFrame(step);
    };
    this.isMoving = true;
    requestAnimationFrame(step);
  }

  draw(size) {
    const planned = byId("send").elements.capacity;
    const capacity = this.capacity || (planned.validity.valid ? Number(planned.value) : 0);
    const title = t(TITLES[this.strategy] ?? "With “{0}”", this.strategy);
    // The result waits until the last buyer is in the picture.
    const result = this.shown === this.sales.size && { sold: (this.round?.result ?? this.round?.audit)?.sold, look: lookOfRound(this.round) || (isLost && this.eventId ? "unsure" : ""), cause: this.cause };
    // The answers count buyers only if each buyer clicks once.
    const soldOut = this.round?.request.clicks === 1 ? this.round.progress.outcomes["409 sold-out"] : 0;
    const sales = [...this.sales.values()].slice(0, this.shown);
    const unit = t((result.sold ?? this.shown) === 1 ? "ticket sold" : "tickets sold");
    const hall = { title, unit, capacity, eventId: this.eventId, size };
    return drawHall({ ...hall, sales, isSafe: this.hasOwnSeats, soldOut, ...result });
  }

  show() {
    this.showHall();
    this.card.classList.toggle("in-progress", this.round?.status === "running");
    if (!this.round) return;
    const { result } = this.round;
    const seats = seatBuyers(this.capacity, [...this.sales.values()], this.hasOwnSeats);
    const isShared = seats.some((buyers) => buyers.length > 1);
    const staysEmpty = isShared && seats.some((buyers) => !buyers.length) && result?.sold >= this.capacity && result.sold === this.sales.size;
    const broken = result?.oversold ? t("More tickets than seats.") : isShared ? t("Some buyers got the same seat.") : "";
    const words = describe(this.round, t("Every ticket has its own seat."), staysEmpty ? t("Seats stay empty: the writes overwrote each other.") : broken);
    say(this.status, result && this.guess ? `${words} ${t("Your guess: {0}.", this.guess)}` : words);
  }
}
