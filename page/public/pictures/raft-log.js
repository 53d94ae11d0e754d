// Draws the log of one lock node: a few entries in words. A committed entry is solid and has a tick. The
// others are dashed.

import { nameOf, t } from "../words.js";
import { box, group, icon, moved, shape, text, widthOf } from "./draw.js";
import { shorten } from "./fit.js";

/**
 * @typedef {object} Row
 * @property {number} index of its entry
 * @property {string} kind one of `SENTENCES`
 * @property {"committed" | "waiting" | "stuck" | "replaced"} state
 * @property {number} copies the nodes that have the entry
 * @property {string} service empty if it is not known
 * @property {string} buyer empty if it is not known
 * @property {{ token: number, isFree: boolean }} [folded] of a grant whose release has no row of its own
 */

export const LOG_WIDTH = 308;
const TEXT_X = 44;
const TEXT_WIDTH = 258;
const ROW_HEIGHT = 39;
const FOLDED_HEIGHT = 54;
const GAP = 5;
/** @type {Record<string, string>} */
const SENTENCES = {
  acquire: "{0} asks for the lock",
  grant: "{0} gets the lock",
  release: "{0} returns the lock",
  expire: "{0} loses the lock",
  new_leader: "New leader elected",
  members: "The members change",
  routine: "A routine entry",
};
const COLOURS = new Map([
  ["Ana", "ana"],
  ["Ben", "ben"],
]);

/**
 * Draws the rows downward from (0, 0).
 * @param {Row[] | undefined} rows missing if the node has not reported its log
 * @param {Row | undefined} counted the grant to show in green
 * @param {boolean} [hasNotes] whether there is room on the right to say why an entry counts or not
 */
export function drawLog(rows, counted, hasNotes) {
  if (!rows?.length) {
    const words = text(LOG_WIDTH / 2, 27, "t20 soft middle", rows ? t("no new entries") : "?");
    return group("", box(0, 0, LOG_WIDTH, ROW_HEIGHT, "outline thin dashed edge", 9), words);
  }
  return group(
    "",
    ...rows.map((row, at) => {
      const isCounted = row.state === "committed" && row.index === counted?.index;
      return moved(
        0,
        heightOf(rows.slice(0, at)),
        drawRow(row, isCounted),
        hasNotes && drawNote(row, isCounted),
      );
    }),
  );
}

/** @type {(rows: Row[]) => number} */
export const heightOf = (rows) =>
  rows.reduce((sum, { folded }) => sum + (folded ? FOLDED_HEIGHT : ROW_HEIGHT) + GAP, 0);

/** @type {(row: Row) => string} Returns a row for a screen reader. */
export function describeRow(row) {
  const state =
    row.state === "committed" ? detailOf(row) : t(row.state === "replaced" ? "replaced" : "not committed");
  return sentenceOf(row).join("") + (state && ` (${state})`);
}

/** @type {(row: Row, isCounted: boolean) => SVGElement} */
function drawRow(row, isCounted) {
  const { state, folded } = row;
  const height = folded ? FOLDED_HEIGHT : ROW_HEIGHT;
  const isCommitted = state === "committed";
  const isReplaced = state === "replaced";
  const mark =
    isCommitted || isReplaced
      ? icon(isCommitted ? "yes" : "no", 23, height / 2, 0.85, isCounted ? "white" : "soft")
      : text(23, 28, "t24 bold soft middle", "?");
  return shape(
    "g",
    { "data-entry": state, "data-copies": row.copies },
    box(
      0,
      0,
      LOG_WIDTH,
      height,
      isCounted ? "good" : isCommitted ? "well" : `outline thin dashed ${isReplaced ? "grey" : "soft"}`,
      9,
    ),
    mark,
    drawSentence(row, isCounted ? "white bold" : isReplaced ? "soft struck" : ""),
    folded && text(TEXT_X, 46, "t20 soft", detailOf(row)),
  );
}

/**
 * A long sentence gets smaller letters, and then a shorter name.
 * @type {(row: Row, look: string) => SVGElement}
 */
function drawSentence(row, look) {
  const [before, name, after] = sentenceOf(row);
  /** @type {(size: string) => number} */
  const roomForName = (size) => TEXT_WIDTH - widthOf(before + after, `${size} ${look}`);
  const size = !row.folded && widthOf(name, "t24 bold") <= roomForName("t24") ? "t24" : "t20";
  const short = shorten(name, roomForName(size), `${size} bold`);
  const subject = shape("tspan", { class: look ? undefined : `bold ${COLOURS.get(name) ?? ""}` }, short);
  return text(TEXT_X, row.folded ? 23 : 28, `${size} ${look}`, before, name && subject, after);
}

/** @type {(row: Row) => string[]} Returns the words before the name, the name, and the words after it. */
function sentenceOf({ kind, service, buyer, folded }) {
  const sentence = folded && buyer && service ? "{1} locks for {0}" : SENTENCES[kind];
  const [before, after] = t(sentence, "\n", service).split("\n");
  return after === undefined ? [before, "", ""] : [before, nameOf(buyer) || service || t("A client"), after];
}

/** @type {(row: Row) => string} */
const detailOf = ({ folded }) =>
  folded ? t(folded.isFree ? "token {0} · free again" : "token {0}", folded.token) : "";

/** @type {(row: Row, isCounted: boolean) => SVGElement | undefined} */
function drawNote({ state, copies }, isCounted) {
  const count = copies === 1 ? t("only one copy") : t("{0} copies", copies);
  /** @type {(look: string, verdict: string, reason: string) => SVGElement} */
  const note = (look, verdict, reason) =>
    moved(LOG_WIDTH + 12, 0, text(0, 16, `t24 bold ${look}`, verdict), text(0, 41, "t20 soft", reason));
  if (state === "stuck") return note("", t("Not counted:"), count);
  if (state === "replaced") return note("", t("Replaced:"), t("it never counted"));
  return isCounted ? note("good", t("Counted:"), count) : undefined;
}
