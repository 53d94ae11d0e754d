// The parts of the race's picture that show a request: its name, its steps, and what happens to it during the
// other's steps. Each part has its corner at (0, 0), and a layout such as `race.js` moves it to its place.

import { hasLock, isAboutSeats, levelOf, namesOf, resultOf } from "../scene.js";
import { t } from "../words.js";
import { box, disc, group, icon, line, moved, shape, text, widthOf } from "./draw.js";
import { fitted } from "./fit.js";
import { LANE, LARGE, PEOPLE, SMALL, drawLock, lockWidth, valueOf } from "./race-parts.js";
import { QUANTITY, isWrite } from "./race-rows.js";
import { LETTERS, excerptOf } from "./race-sql.js";

/**
 * @typedef {import("../scene.js").Scene} Scene
 * @typedef {import("./race-rows.js").Row} Row
 * @typedef {Row & { height: number }} Sized
 */

/**
 * The newest write has room for its statement, and so has a refused one.
 * @type {(rows: Row[]) => Sized[]}
 */
export function withHeights(rows) {
  const newest = rows.filter(isWrite).at(-1);
  return rows.map((row) => ({ ...row, height: row === newest || row.check ? LARGE : SMALL }));
}

/**
 * Whether the check has accepted the token of a lock that had expired.
 * @type {(scene: Scene, row: Row) => boolean}
 */
export const hasPassedLate = ({ setup }, { kind, isLate }) =>
  setup.protection === "raft" && kind === "write" && Boolean(isLate);

/** @type {(scene: Scene, column: number) => "ana" | "ben"} */
export const personOf = ({ setup }, column) => PEOPLE[isAboutSeats(setup) ? column : 0];

/** @type {(scene: Scene, rows: Row[]) => string} */
export function describe(scene, rows) {
  const steps = rows
    .filter(({ kind }) => kind !== "idle")
    .map((row) =>
      `${namesOf(scene.setup)[row.column]}: ${titleOf(scene, row)}. ${row.check ? t("The database refuses it.") : ""}`.trim(),
    );
  return [t("Two requests, step by step."), ...steps, resultOf(scene)[0]].join(" ").trim();
}

/** @type {(scene: Scene, column: number) => SVGElement} It stands above (0, 0). */
export function drawHead(scene, column) {
  const person = personOf(scene, column);
  const name = namesOf(scene.setup)[column];
  const look = isAboutSeats(scene.setup) ? "t24 soft end" : "t20 soft end";
  const x = LANE - 26 - widthOf(t("no lock"), look);
  const level = levelOf(scene.setup);
  return group(
    "",
    icon(person, 40, -12),
    isAboutSeats(scene.setup)
      ? text(68, -16, `t32 bold ${person}`, name)
      : text(68, -16, "t24 bold ana", `Ana, ${name}`),
    level &&
      group(
        "end",
        text(LANE - 4, -46, "t20 soft", t("isolation level")),
        text(LANE - 4, -18, "t24 bold level", level),
      ),
    !level &&
      !hasLock(scene.setup) &&
      group(
        "",
        icon("lock", x, -26, 0.9, "grey"),
        line(`M${x - 13} -12l26-27`, "thin soft"),
        text(LANE - 4, -16, look, t("no lock")),
      ),
  );
}

/** @type {(scene: Scene, column: number) => SVGElement} What a request wants, before the first step. */
export const drawWish = (scene, column) =>
  group(
    personOf(scene, column),
    box(0, 0, LANE, SMALL, "stroke thin dashed"),
    text(16, 38, "t28", isAboutSeats(scene.setup) ? t("wants the last seat") : t("wants one ticket")),
  );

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

/** @type {(scene: Scene, row: Sized) => SVGElement} */
export function drawStep(scene, row) {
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
 * @type {(row: Sized) => SVGElement | undefined}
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
 * @type {(scene: Scene, row: Sized) => SVGElement | undefined}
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
export function drawMeanwhile(scene, { column, meanwhile, handover }) {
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

/** @type {(scene: Scene, row: Row) => string} */
export const describeHandover = ({ setup }, { column, handover }) =>
  t(
    handover === "expired" ? "The lock expires: {0}’s turn" : "Lock released: {0}’s turn",
    namesOf(setup)[column],
  );
