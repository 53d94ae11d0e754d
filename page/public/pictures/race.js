// Two requests, step by step. Time runs downward. Each request has a lane, and the database row stands
// between them. `race-rows.js` decides what happened in each row of the picture. This module places the rows,
// and connects them.

import { isAboutSeats } from "../scene.js";
import { t } from "../words.js";
import { arrow, box, group, icon, line, moved, picture, text } from "./draw.js";
import { fitted } from "./fit.js";
import {
  describe,
  describeHandover,
  drawHead,
  drawMeanwhile,
  drawStep,
  drawWish,
  hasPassedLate,
  personOf,
  withHeights,
} from "./race-lane.js";
import { CELL, LANE, LARGE, SMALL, drawCell, drawFirstCell, drawVerdict, titleOfCell } from "./race-parts.js";
import { rowsOf } from "./race-rows.js";

/**
 * @typedef {import("../scene.js").Scene} Scene
 * @typedef {import("./race-rows.js").Row} Row
 * @typedef {Row & { y: number, height: number }} Placed
 */

/** The left edges of the two lanes. */
const LANES = [106, 866];
/** The left edge of the database row. */
const MIDDLE = 512;
const TOP = 190;
const BOTTOM = 614;
const GAP = 42;
/** So many rows fit on a slide. With more, they move closer together, and the picture may grow. */
const ROWS = 4;

/**
 * @param {Scene} scene
 * @param {{ next?: number }} [options] `next` is the column whose coming write is drawn dashed
 */
export function drawRace(scene, { next } = {}) {
  const rows = place(scene, rowsOf(scene, next));
  const last = rows.at(-1) ?? { y: TOP, height: SMALL, column: 0 };
  // The verdict stands beside the last row, unless that place is taken.
  const verdictY = rows.at(-1)?.meanwhile ? last.y + last.height : last.y;
  const bottom = Math.max(BOTTOM, last.y + last.height, scene.result ? verdictY + LARGE : 0);
  return picture(
    describe(scene, rows),
    [
      text(58, TOP - 14, "t20 soft", t("time")),
      line(`M76 ${TOP}V${bottom}m-8-10l8 10 8-10`, "thin grey"),
      box(MIDDLE - 12, 126, CELL + 24, bottom - 114, "well", 20),
      fitted(MIDDLE + CELL / 2, 168, CELL, 28, "bold middle", titleOfCell(scene)),
      ...LANES.map((x, column) =>
        moved(x, 0, moved(0, TOP, drawHead(scene, column)), drawThread(scene, rows, column)),
      ),
      !rows.some(({ stored }) => stored) && drawStart(scene, rows),
      ...rows.map((row) => moved(0, row.y, drawRow(scene, row))),
      scene.result && moved(LANES[1 - last.column], verdictY, drawVerdict(scene, scene.result)),
    ],
    [56, 120, 1168, bottom - 104],
  );
}

/** @type {(scene: Scene, rows: Row[]) => Placed[]} */
function place(scene, rows) {
  let y = TOP;
  return withHeights(rows).map((row, at) => {
    const placed = { ...row, y };
    y +=
      placed.height + (rows.length <= ROWS || rows[at + 1]?.handover || hasPassedLate(scene, row) ? GAP : 16);
    return placed;
  });
}

/**
 * The database row before the first read, and what the requests want.
 * @type {(scene: Scene, rows: Row[]) => SVGElement}
 */
function drawStart(scene, rows) {
  const wishes =
    rows.length || scene.result ? [] : LANES.map((x, column) => moved(x, 0, drawWish(scene, column)));
  const prize = isAboutSeats(scene.setup)
    ? icon("seat", CELL / 2, 310, 2.2, "grey")
    : icon("ticket", CELL / 2, 230, 3, "grey");
  return moved(0, TOP, ...wishes, moved(MIDDLE, 0, drawFirstCell(scene), wishes.length > 0 && prize));
}

/**
 * The line that connects the steps of one request.
 * @type {(scene: Scene, rows: Placed[], column: number) => SVGElement}
 */
function drawThread(scene, rows, column) {
  const own = rows.filter((row) => (row.column === column ? row.kind !== "idle" : row.meanwhile));
  const ends = own.map(({ y, height, column: actor }) => (actor === column ? y + height : y + SMALL / 2));
  return line(
    own
      .slice(1)
      .map((row, at) => `M34 ${ends[at]}V${row.column === column ? row.y : ends[at + 1]}`)
      .join(""),
    personOf(scene, column),
  );
}

/** @type {(scene: Scene, row: Placed) => SVGElement} */
function drawRow(scene, row) {
  const { column, kind, check } = row;
  const look = row.isHarmful ? "bad" : personOf(scene, column);
  const [lane, cell] = column ? [LANES[1] - 7, MIDDLE + CELL + 7] : [LANES[0] + LANE + 7, MIDDLE - 7];
  const y = (check || row.isHarmful || kind === "next" ? LARGE : SMALL) / 2;
  return group(
    "",
    kind !== "idle" && moved(LANES[column], 0, drawStep(scene, row)),
    row.meanwhile && moved(LANES[1 - column], 0, drawMeanwhile(scene, row)),
    row.handover && drawHandover(scene, row),
    moved(MIDDLE, 0, drawCell(scene, row)),
    kind === "read" && arrow(cell, lane, y, look),
    kind === "write" && arrow(lane, cell, y, look),
    kind === "next" && line(`M${lane} ${y}H${cell}`, `dotted ${look}`),
    check &&
      group("", arrow(lane, cell + (column ? 9 : -9), y, look), line(`M${cell} ${y - 28}v56`, "thick good")),
  );
}

/** @type {(scene: Scene, row: Row) => SVGElement} The lock's way from the row above to this one. */
function drawHandover(scene, row) {
  const { column } = row;
  const [from, to] = [1 - column, column].map((at) => LANES[at] + LANE - 30);
  const bend = 14 * Math.sign(to - from);
  return group(
    "handover",
    line(`M${from} ${-GAP}v6q0 14 ${bend} 14H${to - bend}q${bend} 0 ${bend} 14V5m-9-10l9 10 9-10`, "gold"),
    fitted(LANES[column], -33, LANE, 24, "bold ochre", describeHandover(scene, row)),
  );
}
