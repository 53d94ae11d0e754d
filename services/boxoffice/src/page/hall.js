// The hall: one square per seat. A seat that was sold twice turns red and shows its buyers.
//
// A purchase reads how many seats are free, and takes the seat with this number. So two purchases that read the same
// number took the same seat.

import { make } from "./dom.js";
import { nameOf, t } from "./words.js";

/** Up to this number of seats, the squares have room for names. */
export const NAMES_MAX = 12;

export class Hall {
  list = make("ol", { class: "hall" });
  seats = [];
  waiting = [];

  /** Under a safe strategy, two purchases read the same number only if a seat became free again between them. */
  constructor(isSafe) {
    this.isSafe = isSafe;
  }

  /** Empties the hall. */
  open(capacity) {
    this.waiting = [];
    this.worst = null;
    this.free = capacity;
    this.twice = 0;
    this.seats = Array.from({ length: capacity }, (_, at) => ({ number: at + 1, buyers: [], square: make("li") }));
    this.list.replaceChildren(...this.seats.map((seat) => seat.square));
    // The hall is about four times as wide as high. It cannot be measured while another view is shown.
    const rows = Math.ceil(capacity / Math.ceil(Math.sqrt(capacity * 4)));
    this.list.style.setProperty("--columns", Math.ceil(capacity / rows));
    this.list.classList.toggle("small", capacity > NAMES_MAX);
  }

  /** Shows some of the new sales, or all of them. Called for each frame, so that the seats fill one after the other. */
  play(all) {
    for (const sale of this.waiting.splice(0, all ? Infinity : Math.ceil(this.waiting.length / 8))) {
      for (let ticket = 0; ticket < sale.tickets; ticket++) this.fill(sale, ticket);
    }
  }

  fill({ available_read: read, buyer }, ticket) {
    // `atomic` reads no number. Its purchases get the next free seat.
    const wanted = read != null && this.seats[this.seats.length - read + ticket];
    const nextFree = () => this.seats.find((seat) => !seat.buyers.length);
    const seat = !wanted || (this.isSafe && wanted.buyers.length) ? (nextFree() ?? wanted) : wanted;
    if (!seat) return;
    const { buyers, square } = seat;
    buyers.push(nameOf(buyer).replace(/^(.{7}).{2,}/u, "$1…"));
    const count = buyers.length;
    if (count === 1) this.free--;
    if (count === 2) this.twice++;
    square.className = count > 1 ? "twice" : "sold";
    if (this.seats.length > NAMES_MAX) square.textContent = count > 1 ? count : "";
    else square.textContent = count > 2 ? t("{0}\nbuyers", count) : buyers.join("\n");
    if (count > (this.worst?.buyers.length ?? 1)) this.worst = seat;
  }
}
