// The race in one column, for a phone, where three columns would make the words too small. The database row
// stands below each step that reads or writes it, and the second request is indented.

import { box, line, moved, picture } from "./draw.js";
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
 * @typedef {import("./race-lane.js").Sized} Row
 * @typedef {{ height: number, drawing: SVGElement, column?: number }} Block `column` is its request
 */

const INDENT = 40;
const WIDTH = LANE + INDENT;
const HEAD = 68;
const GAP = 10;
/** The height of a line of text between two blocks. */
const LINE = 32;

/** @type {(scene: Scene, options?: { next?: number }) => SVGElement} The options are those of `drawRace`. */
export function drawStackedRace(scene, { next } = {}) {
  const rows = withHeights(rowsOf(scene, next));
  const blocks = rows.flatMap((row) => blocksOf(scene, row));
  if (scene.result) blocks.push({ height: LARGE, drawing: drawVerdict(scene, scene.result) });
  else if (!rows.length) {
    blocks.push(...[0, 1].map((column) => ({ column, height: SMALL, drawing: drawWish(scene, column) })));
  }
  const firstCell = !rows.some(({ stored }) => stored) && drawFirstCell(scene);
  if (firstCell) blocks.unshift(inWell(scene, firstCell, SMALL));

  let y = 0;
  /** @type {number | undefined} */
  let named;
  const parts = blocks.map(({ height, drawing, column }) => {
    const head = column !== undefined && column !== named && drawHead(scene, column);
    named = column ?? named;
    const top = head ? y + HEAD : y;
    y = top + height + GAP;
    return moved(INDENT * (column ?? 0), top, head, drawing);
  });
  const stacked = picture(describe(scene, rows), parts, [-2, 0, WIDTH + 4, y]);
  stacked.classList.add("stacked");
  return stacked;
}

/** @type {(scene: Scene, row: Row) => Block[]} */
function blocksOf(scene, row) {
  const { column, kind, height, meanwhile } = row;
  const cell = drawCell(scene, row);
  const other = meanwhile && { column: 1 - column, height: SMALL, drawing: drawMeanwhile(scene, row) };
  return [
    // A pause comes before the step that it allows, and a stale value after the write that causes it.
    meanwhile === "paused" && other,
    row.handover && {
      height: LINE,
      drawing: fitted(0, LINE - 4, WIDTH, 24, "bold ochre", describeHandover(scene, row)),
    },
    kind !== "idle" && {
      column,
      height: hasPassedLate(scene, row) ? height + LINE : height,
      drawing: drawStep(scene, row),
    },
    cell && inWell(scene, cell, row.check || row.isHarmful || kind === "next" ? LARGE : SMALL, row),
    meanwhile === "stale" && other,
  ].filter((block) => typeof block === "object");
}

/**
 * Frames the database row. An arrow shows whether the step above it reads or writes.
 * @type {(scene: Scene, cell: SVGElement, height: number, row?: Row) => Block}
 */
function inWell(scene, cell, height, row) {
  const drawing = moved(
    (WIDTH - CELL) / 2,
    0,
    box(-12, 0, CELL + 24, LINE + height + 12, "well", 20),
    fitted(0, LINE - 9, CELL - 40, 20, "soft", titleOfCell(scene)),
    row &&
      line(
        row.kind === "read" ? `M${CELL - 20} 26V-6m-9 10l9-10 9 10` : `M${CELL - 20} -6V26m-9-10l9 10 9-10`,
        row.isHarmful ? "bad" : personOf(scene, row.column),
      ),
    moved(0, LINE, cell),
  );
  return { height: LINE + height + 12, drawing };
}
