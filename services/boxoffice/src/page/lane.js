// One half of the stage: the newest sale with one strategy. Shows its numbers in large digits, and its hall.

import { make, say } from "./dom.js";
import { Hall } from "./hall.js";
import { describe } from "./rounds.js";
import { STRATEGIES } from "./strategy-list.js";
import { lookOf } from "./verdicts.js";
import { t } from "./words.js";

const isStill = matchMedia("(prefers-reduced-motion: reduce)");

export class Lane {
  eventId = null;
  /** The round that runs before the one of this lane. */
  awaited = null;
  /** The event that was cleared away. */
  dismissed = null;
  round = null;
  capacity = 0;
  sales = new Map();
  reported = 0;
  shown = 0;
  isMoving = false;

  /** The user can choose one of the safe strategies, or one of the others. `run(lane)` is called to start a round with this strategy alone. */
  constructor(isSafe, run) {
    this.hall = new Hall(isSafe);
    const options = STRATEGIES.filter((strategy) => strategy.isSafe === isSafe);
    this.select = make("select", { class: "strategies", "aria-label": t("Strategy") }, ...options.map(({ name, label }) => make("option", { value: name }, t(label))));
    // The result of one strategy must not stand under the name of another.
    this.select.addEventListener("change", () => this.clear());
    this.button = make("button", { type: "button" }, t("Only this one"));
    this.button.addEventListener("click", () => run(this));
    this.status = make("p", { class: "status", role: "status" }, t("Not run yet."));
    this.caption = make("p", { class: "caption" });
    this.earlier = make("p", { class: "earlier", hidden: true }, t("From an earlier round."));
    this.digits = ["seats", "sold", "oversold"].map((words) => make("dd", { "data-of": words }, "–"));
    const numbers = this.digits.map((digits) => make("div", {}, make("dt", {}, t(digits.dataset.of)), digits));
    this.card = make("article", { class: "card lane", "aria-label": this.strategy },
      make("header", {}, this.select, this.button), make("dl", { class: "digits" }, ...numbers), this.status, this.hall.list,
      make("div", { class: "below" }, this.caption, this.earlier));
  }

  get strategy() {
    return this.select.value;
  }

  /** Removes the result. */
  clear(capacity = 0) {
    this.dismissed = this.eventId ?? this.dismissed;
    this.empty(this.strategy, capacity);
  }

  /** Shows no event. `awaited` is the round after which this lane gets one. */
  empty(strategy, capacity, awaited = null) {
    this.open(null, strategy, capacity);
    this.awaited = awaited;
    say(this.status, t(awaited ? "Waiting for the other round…" : "Not run yet."));
  }

  /** Starts to show another event, with an empty hall. */
  open(eventId, strategy, capacity) {
    if (eventId && this.eventId === eventId) return;
    Object.assign(this, { eventId, capacity, sales: new Map(), reported: 0, shown: 0, round: null, awaited: null });
    this.earlier.hidden = true;
    this.select.value = strategy;
    this.card.ariaLabel = strategy;
    this.hall.open(capacity);
    this.move();
  }

  /** Adds the sales of this event. After a reconnection, the server sends some of them again. */
  add(sales) {
    for (const sale of sales) {
      const key = `${sale.written_us} ${sale.buyer}`;
      if (sale.event_id !== this.eventId || this.sales.has(key)) continue;
      this.sales.set(key, sale);
      this.hall.waiting.push(sale);
    }
    this.move();
  }

  /** Shows the progress of a round, or its result. */
  report(round, guess) {
    Object.assign(this, { round, guess, reported: round.result?.sold ?? (round.request.clicks > 1 ? 0 : round.progress.outcomes["201"] ?? 0) });
    this.move();
  }

  /** Moves the digits and the hall, frame by frame, to what is known. */
  move() {
    if (this.isMoving) return;
    const step = () => {
      let sold = 0;
      for (const sale of this.sales.values()) sold += sale.tickets;
      sold = Math.max(sold, this.reported);
      this.shown += isStill.matches ? sold - this.shown : Math.ceil((sold - this.shown) / 8);
      this.hall.play(isStill.matches);
      this.show();
      this.isMoving = this.shown < sold || this.hall.waiting.length > 0;
      if (this.isMoving) requestAnimationFrame(step);
    };
    this.isMoving = true;
    requestAnimationFrame(step);
  }

  show() {
    const over = Math.max(this.shown - this.capacity, 0);
    const { twice, free } = this.hall;
    const result = this.round?.result;
    // Two buyers can get the same seat although there are no more tickets than seats.
    const isShared = !over && twice > 0 && lookOf(result) !== "good";
    [this.capacity, this.shown, isShared ? twice : over].forEach((number, at) => say(this.digits[at], this.eventId ? String(number) : "–"));
    say(this.digits[2].previousSibling, t(isShared ? "shared seats" : "oversold"));
    this.card.dataset.look = over || isShared ? "bad" : lookOf(result);
    this.card.classList.toggle("in-progress", this.round?.status === "running");
    if (this.round) {
      const broken = result?.oversold ? t("More tickets than seats.") : twice ? t("Some buyers got the same seat.") : "";
      const words = describe(this.round, t("Every ticket has its own seat."), broken);
      say(this.status, result && this.guess ? `${words} ${t("Your guess: {0}.", this.guess)}` : words);
    }
    this.card.classList.toggle("long", this.shown > 999);
    const { number, buyers } = this.hall.worst ?? {};
    const names = buyers?.length > 3 ? t("{0} and {1} more", buyers.slice(0, 2).join(", "), buyers.length - 2) : buyers?.join(", ");
    const worst = buyers ? t("Seat {0}: {1}", number, names) : "";
    say(this.caption, twice && free && result?.sold >= this.capacity ? t("Seats stay empty: the writes overwrote each other.") : worst);
  }
}
