// Two requests, step by step. Time runs downward. Each request has a lane, and the database row stands
// between them. `race-rows.js` decides what happened in each row of the picture. This module places the rows,
// and draws the lanes.

import { hasLock, isAboutSeats, levelOf, namesOf, resultOf } from "../scene.js";
import { t } from "../words.js";
import { arrow, box, disc, group, icon, line, moved, picture, shape, text, widthOf } from "./draw.js";
import { fitted } from "./fit.js";
import {
  CELL,
  LANE,
  LARGE,
  PEOPLE,
  SMALL,
  drawCheck,
  drawHarm,
  drawLock,
  drawStored,
  drawUnknown,
  drawVerdict,
  lockWidth,
  valueOf,
} from "./race-parts.js";
import { QUANTITY, isWrite, rowsOf } from "./race-rows.js";
import { LETTERS, excerptOf } from "./race-sql.js";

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
      fitted(
        MIDDLE + CELL / 2,
        168,
        CELL,
        28,
        "bold middle",
        t(isAboutSeats(scene.setup) ? "The database row" : "The purchase key"),
      ),
      ...LANES.map((x, column) => moved(x, 0, drawHead(scene, column), drawThread(scene, rows, column))),
      !rows.some(({ stored }) => stored) && drawStart(scene, rows),
      ...rows.map((row) => moved(0, row.y, drawRow(scene, row))),
      scene.result && moved(LANES[1 - last.column], verdictY, drawVerdict(scene, scene.result)),
    ],
    [56, 120, 1168, bottom - 104],
  );
}

/**
 * The newest write has room for its statement, and so has a refused one.
 * @type {(scene: Scene, rows: Row[]) => Placed[]}
 */
function place(scene, rows) {
  const newest = rows.filter(isWrite).at(-1);
  let y = TOP;
  return rows.map((row, at) => {
    const placed = { ...row, y, height: row === newest || row.check ? LARGE : SMALL };
    y +=
      placed.height + (rows.length <= ROWS || rows[at + 1]?.handover || hasPassedLate(scene, row) ? GAP : 16);
    return placed;
  });
}

/**
 * Whether the check has accepted the token of a lock that had expired.
 * @type {(scene: Scene, row: Row) => boolean}
 */
const hasPassedLate = ({ setup }, { kind, isLate }) =>
  setup.protection === "raft" && kind === "write" && Boolean(isLate);

/** @type {(scene: Scene, column: number) => "ana" | "ben"} */
const personOf = ({ setup }, column) => PEOPLE[isAboutSeats(setup) ? column : 0];

/** @type {(scene: Scene, rows: Row[]) => string} */
function describe(scene, rows) {
  const steps = rows
    .filter(({ kind }) => kind !== "idle")
    .map((row) =>
      `${namesOf(scene.setup)[row.column]}: ${titleOf(scene, row)}. ${row.check ? t("The database refuses it.") : ""}`.trim(),
    );
  return [t("Two requests, step by step."), ...steps, resultOf(scene)[0]].join(" ").trim();
}

/** @type {(scene: Scene, column: number) => SVGElement} */
function drawHead(scene, column) {
  const person = personOf(scene, column);
  const name = namesOf(scene.setup)[column];
  const look = isAboutSeats(scene.setup) ? "t24 soft end" : "t20 soft end";
  const x = LANE - 26 - widthOf(t("no lock"), look);
  const level = levelOf(scene.setup);
  return group(
    "",
    icon(person, 40, TOP - 12),
    isAboutSeats(scene.setup)
      ? text(68, TOP - 16, `t32 bold ${person}`, name)
      : text(68, TOP - 16, "t24 bold ana", `Ana, ${name}`),
    level &&
      group(
        "end",
        text(LANE - 4, TOP - 46, "t20 soft", t("isolation level")),
        text(LANE - 4, TOP - 18, "t24 bold level", level),
      ),
    !level &&
      !hasLock(scene.setup) &&
      group(
        "",
        icon("lock", x, TOP - 26, 0.9, "grey"),
        line(`M${x - 13} ${TOP - 12}l26-27`, "thin soft"),
        text(LANE - 4, TOP - 16, look, t("no lock")),
      ),
  );
}

/**
 * The database row before the first read, and what the requests want.
 * @type {(scene: Scene, rows: Row[]) => SVGElement}
 */
function drawStart(scene, rows) {
  const { row, setup } = scene;
  const stored = row && {
    available: row.available,
    version: row.version,
    isUsed: Boolean(row.owner),
    owners: [],
  };
  const wishes =
    rows.length || scene.result
      ? []
      : LANES.map((x, column) =>
          moved(
            x,
            0,
            group(
              personOf(scene, column),
              box(0, 0, LANE, SMALL, "stroke thin dashed"),
              text(16, 38, "t28", isAboutSeats(setup) ? t("wants the last seat") : t("wants one ticket")),
            ),
          ),
        );
  const prize = isAboutSeats(setup)
    ? icon("seat", CELL / 2, 310, 2.2, "grey")
    : icon("ticket", CELL / 2, 230, 3, "grey");
  const cell = stored ? drawStored(scene, stored) : scene.event_id && drawUnknown(SMALL);
  return moved(0, TOP, ...wishes, moved(MIDDLE, 0, cell, wishes.length > 0 && prize));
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
  const { column, kind, stored, check, height } = row;
  const look = row.isHarmful ? "bad" : personOf(scene, column);
  const [lane, cell] = column ? [LANES[1] - 7, MIDDLE + CELL + 7] : [LANES[0] + LANE + 7, MIDDLE - 7];
  const y = (check || row.isHarmful || kind === "next" ? LARGE : SMALL) / 2;
  return group(
    "",
    kind !== "idle" && moved(LANES[column], 0, drawStep(scene, row)),
    row.meanwhile && moved(LANES[1 - column], 0, drawMeanwhile(scene, row)),
    row.handover && drawHandover(scene, row),
    moved(
      MIDDLE,
      0,
      stored && (row.isHarmful ? drawHarm : drawStored)(scene, stored),
      check && drawCheck(scene, check, namesOf(scene.setup)[column]),
      kind === "next" && drawUnknown(height),
    ),
    kind === "read" && arrow(cell, lane, y, look),
    kind === "write" && arrow(lane, cell, y, look),
    kind === "next" && line(`M${lane} ${y}H${cell}`, `dotted ${look}`),
    check &&
      group("", arrow(lane, cell + (column ? 9 : -9), y, look), line(`M${cell} ${y - 28}v56`, "thick good")),
  );
}

/** @type {(scene: Scene, row: Row) => string} */
function titleOf({ setup }, { kind, column, stored = { owners: [] }, isLate }) {
  if (kind === "wait") return t("waits for the lock…");
  if (kind === "lock") return t("gets the lock");
  if (kind === "no-read") return t("needs no read");
  if (kind === "read") return t("reads “{0}”", valueOf(stored));
  if (kind === "next") return t("Next: {0} writes", namesOf(setup)[column]);
  if (isLate) return t("writes late");
  if (kind === "refused") return t("tries to write");
  if (!isAboutSeats(setup)) return t("saves a purchase");
  return setup.protection === "database" ? t("checks and writes") : t("writes “{0}”", valueOf(stored));
}

/** @type {(scene: Scene, row: Placed) => SVGElement} */
function drawStep(scene, row) {
  const { column, kind, height, isHarmful } = row;
  const person = personOf(scene, column);
  const { steps, answer } = scene.columns[column];
  const token = (scene.setup.protection === "raft" && steps[0]?.token) || undefined;
  const showsLock = row.getsLock || Boolean(token && (kind === "write" ? row.isLate : isWrite(row)));
  const hasTicket = kind === "write" && answer === "ticket";
  const right = LANE - 14 - (showsLock ? lockWidth(token) : 0);
  const ink = isHarmful ? "white" : person;
  return group(
    isHarmful ? "act harmful" : "act",
    box(
      0,
      0,
      LANE,
      height,
      kind === "next" || kind === "wait" ? `outline dashed ${person}` : isHarmful ? "bad" : `${person}-pale`,
    ),
    fitted(16, 37, right - (hasTicket ? 74 : 18), 28, `bold deed ${ink}`, titleOf(scene, row)),
    showsLock && drawLock(LANE - 8, token),
    hasTicket && icon("ticket", right - 26, 28, 0.8, ink),
    isWrite(row) && drawStatement(scene, row),
    Boolean(levelOf(scene.setup)) && drawBoundary(row),
    hasPassedLate(scene, row) &&
      fitted(0, height + 25, LANE, 20, "bold ochre passed", t("Passes: the row has no newer token")),
  );
}

/**
 * A transaction begins above its read, and ends below its write.
 * @type {(row: Placed) => SVGElement | undefined}
 */
function drawBoundary({ kind, height }) {
  if (kind !== "read" && kind !== "write" && kind !== "refused") return undefined;
  const command = { read: "begin", write: "commit", refused: "rollback" }[kind];
  const width = 12 * command.length + 16;
  return moved(
    LANE - width,
    kind === "read" ? -8 : height - 12,
    box(0, 0, width, 27, "ink", 8),
    text(width / 2, 20, "t20 bold middle code white boundary", command),
  );
}

/**
 * The whole statement is the tooltip of the step.
 * @type {(scene: Scene, row: Placed) => SVGElement | undefined}
 */
function drawStatement({ columns }, { column, check, height, isHarmful }) {
  const {
    steps: [lock, read],
    sql: ran,
    next_sql: coming,
  } = columns[column];
  const sql = ran ?? coming;
  if (!sql) {
    return height === LARGE
      ? text(16, 92, `t20 ${isHarmful ? "white" : "ink"}`, t("The statement is not known."))
      : undefined;
  }
  const values = {
    available_read: read.available,
    version_read: read.version,
    token: lock.token,
    quantity: QUANTITY,
  };
  const lines = (height === LARGE ? excerptOf(sql, values) : []).map((parts, at) => {
    const whole = parts.map(({ words }) => words).join("");
    const hasFailed = check && /^(where|and) /.test(whole) && whole.includes(check.by);
    // The values that the request remembers from its earlier steps are underlined.
    const element = text(
      16,
      68 + 25 * at,
      hasFailed ? "t20 bold failed" : "t20",
      ...parts.map(({ words, parameter = "" }) =>
        /_read$|^token$/.test(parameter) ? shape("tspan", { class: "bold underlined" }, words) : words,
      ),
    );
    // A very long token moves the letters closer together.
    if (whole.length > LETTERS) element.setAttribute("textLength", String(LANE - 28));
    return element;
  });
  return group(
    `code ${isHarmful ? "white" : "ink"}`,
    shape("title", {}, sql.trim().replace(/\n +/g, "\n")),
    shape("path", { d: `M0 0h${LANE}v${height}H0z`, fill: "transparent" }),
    ...lines,
  );
}

/** @type {(scene: Scene, row: Row) => SVGElement} What happens to the other request during this row. */
function drawMeanwhile(scene, { column, meanwhile, handover }) {
  const person = personOf(scene, 1 - column);
  const { steps, keep_alive: keepAlive } = scene.columns[1 - column];
  /** @type {(title: string, detail: string) => SVGElement[]} */
  const caption = (title, detail) => [
    fitted(68, 24, LANE - 68, 28, "bold", title),
    fitted(68, 53, LANE - 68, 24, "soft", detail),
  ];
  if (meanwhile === "paused") {
    const detail = handover
      ? t("and does not notice")
      : keepAlive === "stopped"
        ? t("the lock will expire…")
        : t("the lock has expired");
    return group(
      `paused ${person}`,
      disc(34, 28, 22, ""),
      line("M28 19v18m12-18v18", "thick white"),
      ...caption(t("paused"), detail),
    );
  }
  const value = valueOf({ available: steps[1].available });
  if (meanwhile === "remembers") {
    return group(person, disc(34, 28, 7, ""), fitted(68, 37, LANE - 68, 28, "", t("remembers “{0}”", value)));
  }
  return group(
    "stale",
    disc(34, 28, 22, ""),
    line("M34 16v14m0 10v0", "thick white"),
    ...caption(t("now out of date"), t("still believes “{0}”", value)),
  );
}

/** @type {(scene: Scene, row: Row) => SVGElement} The lock's way from the row above to this one. */
function drawHandover({ setup }, { column, handover }) {
  const [from, to] = [1 - column, column].map((at) => LANES[at] + LANE - 30);
  const bend = 14 * Math.sign(to - from);
  const words = t(
    handover === "expired" ? "The lock expires: {0}’s turn" : "Lock released: {0}’s turn",
    namesOf(setup)[column],
  );
  return group(
    "handover",
    line(`M${from} ${-GAP}v6q0 14 ${bend} 14H${to - bend}q${bend} 0 ${bend} 14V5m-9-10l9 10 9-10`, "gold"),
    fitted(LANES[column], -33, LANE, 24, "bold ochre", words),
  );
}
