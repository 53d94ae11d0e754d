// The beats in their order. Each joins its words from `script/` with its moves and its picture.

import { LANGUAGE } from "../../words.js";
import en from "../script/en.js";
import es from "../script/es.js";
import { leader } from "./leader.js";
import { lostReply, purchase } from "./purchases.js";
import { room } from "./room.js";
import { doubleClick, guess, mutex, oversold } from "./rounds.js";
import { paused, race, statement, token, transaction } from "./scenes.js";
import { closing, opening } from "./titles.js";

/**
 * @typedef {object} Frame what the slide says between two presses
 * @property {string} line the sentence under the picture; in a beat's last frame, the lesson
 * @property {string} notes what the presenter says, and what a visitor reads
 * @property {string} [key] what the next press does; the last frame shows the next beat's `entry`
 * @property {string} [meanwhile] replaces the line while that press runs
 * @property {string} [question] replaces the beat's question
 * @property {string[]} [options] the phones choose one, and the next move reveals which is right
 * @property {string} [poll] the question on the phones, if it differs from the line
 * @property {string[][]} [list] the rows of a picture that is a list: each has a heading and its sentences
 *
 * @typedef {{ entry: string, question: string, minutes: number, frames: Frame[] }} Words `entry` labels the
 *   key that leads here
 * @typedef {Record<keyof typeof PLAYS, Words>} Script
 */

/**
 * @template Facts
 * @typedef {(
 *   shop: import("../shop.js").Shop,
 *   facts: Facts,
 *   reveal: (right: number) => Promise<void>,
 * ) => Promise<void>} Move
 */

/**
 * @template Facts
 * @typedef {object} Play what a beat does and shows
 * @property {Move<Facts>[]} moves one between each two frames. It notes what the shop has done in `facts`,
 *   which begin empty.
 * @property {(facts: Facts, frame: Frame, isInterrupted: boolean) => Element} draw `isInterrupted` says that a
 *   move has failed or that the stream is lost, so that the shop may have done more than the page has seen
 * @property {(shop: import("../shop.js").Shop, facts: Facts, isInterrupted: boolean) => Promise<void>} [reread]
 *   updates the facts that can still change from the shop's records. It runs each second between the moves.
 * @property {(frame: number) => number} [retryFrom] where another try of a failed move begins; without it,
 *   the beat begins again
 * @property {(shop: import("../shop.js").Shop, facts: Facts) => Promise<unknown>} [check] throws if a fault
 *   or a waiting request is gone
 * @property {import("../../pictures/map.js").Place} [place] on the small map
 * @property {boolean} [isDark]
 * @property {number} [phonesMin] with fewer phones, the talk leaves this beat out
 * @property {string} [strategy] a shop without it shows only the last frame, which must be true without the
 *   moves
 */

/** The names are the beats' links, such as /#mutex. */
const PLAYS = {
  opening,
  purchase,
  guess,
  oversold,
  race,
  room,
  mutex,
  transaction,
  statement,
  "double-click": doubleClick,
  paused,
  token,
  leader,
  "lost-reply": lostReply,
  closing,
};

/** @type {Record<string, Words>} */
const script = LANGUAGE === "es" ? es : en;

/** @type {({ id: string } & Words & Play<any>)[]} */
export const BEATS = Object.entries(PLAYS).map(([id, play]) => ({ id, ...script[id], ...play }));
