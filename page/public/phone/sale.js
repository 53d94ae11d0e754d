// Shows the sale to the room, and then this phone's ticket. `judgeSeat` decides what the ticket may claim.

import { slug } from "../api.js";
import { cleanName, shortenName } from "../buyer-name.js";
import { make, say } from "../dom.js";
import { money } from "../price.js";
import { browserStorage } from "../storage.js";
import { judgeSeat } from "../verdicts.js";
import { fill, find } from "../view.js";
import { t } from "../words.js";
import { PHONE } from "./device.js";
import { showScreen, sign } from "./screen.js";

/**
 * @typedef {import("./purchase.js").Purchase} Purchase
 * @typedef {import("../verdicts.js").Room & { event: { id: string, oversold: number } }} Room
 * @typedef {{
 *   buyer: string,
 *   amount: import("../price.js").Money,
 *   timings: Parameters<typeof judgeSeat>[1],
 * }} Completed
 */

/** A ticket draws at most this many buyers of its seat. */
const DRAWN_MAX = 21;
/** The shop needs a buyer's name. With this one, a guest can still find their seat on the projector. */
const GUEST = t("Guest {0}", 100 + (parseInt(PHONE.slice(0, 6), 16) % 900));
const form = find("#sale form");
const name = /** @type {HTMLInputElement} */ (find("#buyer"));

name.placeholder = GUEST;
name.value = browserStorage.getItem("buyer") ?? "";
find("#sale .emblem").append(sign("seat"));

/**
 * @param {Room} room
 * @param {Purchase} purchase
 * @param {boolean} isCurrent whether the last readings have succeeded
 */
export function showSale(room, purchase, isCurrent) {
  if (purchase.reply?.body?.status === "completed") return showTicket(room, purchase.reply.body, isCurrent);
  const { id, capacity, sold, oversold } = room.event;
  const stock =
    t("Seats: {0}. Sold: {1}.", capacity, sold) + (oversold ? ` ${t("Oversold: {0}.", oversold)}` : "");
  const [words, canBuy] = describe(room, purchase);
  const contradictsRefusal = purchase.order?.isSoldOut && sold < capacity;
  say(find("#stock"), isCurrent && !contradictsRefusal ? stock : "");
  say(find("#answer"), words);
  form.hidden = !canBuy;
  form.onsubmit = (submit) => {
    submit.preventDefault();
    // The name is optional, so it must never cost the purchase.
    const buyer = cleanName(shortenName(cleanName(name.value)));
    browserStorage.setItem("buyer", buyer);
    purchase.buy(buyer || GUEST);
  };
  showScreen("sale", id);
}

/**
 * Returns what to tell a buyer without a ticket, and whether they can buy.
 * @type {(room: Room, purchase: Purchase) => [string, boolean]}
 */
function describe({ event }, { reply, order, isSending, isBackingOff }) {
  const status = reply?.ok && reply.body.status;
  const hasSeats = event.available > 0;
  const soldOut = t("Sold out. You have paid nothing.");
  if (order?.isSoldOut) return [soldOut, false];
  if (isBackingOff) return [t("The shop is busy. Please wait: this page will try again for you."), false];
  if (isSending || status === "pending" || (order && !reply)) return [t("Buying…"), false];
  if (status) return [t("Your purchase was cancelled."), hasSeats];
  if (reply && slug(reply) !== "sold-out") return [reply.words, hasSeats && !order];
  if (hasSeats) return ["", true];
  return [event.held ? t("All seats are reserved. One may become free again.") : soldOut, false];
}

/** @type {(room: Room, purchase: Completed, isCurrent: boolean) => void} */
function showTicket(room, { buyer, amount, timings }, isCurrent) {
  const { look: judged, number, times } = judgeSeat(room, timings);
  // A seat that was sold twice stays so. A seat that was sold once may have been sold again since the last
  // reading.
  const look = judged === "good" && !isCurrent ? "" : judged;
  const [sold, count, shared] = {
    "good": [t("was sold"), t("once"), t("The seat is yours alone.")],
    "bad": [
      t("was sold"),
      t("{0} times", times),
      t(times > 2 ? "You share it with {0} people." : "You share it with one person.", times - 1),
    ],
    "unsure": [t("It may have been sold again."), "", ""],
    "": [t("Checking whether it is yours alone…"), "", ""],
  }[look];
  say(find("#price"), t("Your ticket · {0}", money(amount)));
  say(find("#seat"), number ? t("Seat {0}", number) : t("Your seat"));
  say(find("#owner"), buyer);
  fill(find("#sold"), [new Text(sold), ...(count ? [make("b", {}, ` ${count}`)] : [])]);
  const others = Array.from({ length: Math.min(times, DRAWN_MAX) - 1 }, () => sign("person"));
  if (times > DRAWN_MAX) others.splice(-1, 1, make("b", {}, "…"));
  fill(find("#owners"), [make("span", {}, t("you"), sign("person")), ...others]);
  say(find("#shared"), shared);
  showScreen("ticket", room.event.id, look);
}
