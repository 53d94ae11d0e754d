// The parts of the race's picture that show the database: its row at one moment, a check that refuses a
// write, and the audit's verdict. Each part has its corner at (0, 0), and a layout moves it to its place.

import { isAboutSeats, levelOf, lookOfResult, namesOf } from "../scene.js";
import { t } from "../words.js";
import { audited, box, disc, group, icon, moved, text, widthOf } from "./draw.js";
import { fitted } from "./fit.js";

/**
 * @typedef {import("../scene.js").Scene} Scene
 * @typedef {import("./race-rows.js").Stored} Stored
 */

/** The width of a request's lane. */
export const LANE = 356;
/** The width of the database row. */
export const CELL = 304;
/** The height of a step without its statement. */
export const SMALL = 56;
/** The height of a step with its statement. */
export const LARGE = 130;
export const PEOPLE = /** @type {const} */ (["ana", "ben"]);

/** @param {number} [token] */
export const lockWidth = (token) => (token ? 52 + widthOf(String(token), "bold") : 44);

/** @type {(right: number, token?: number) => SVGElement} The lock, with its token if writes check it. */
export const drawLock = (right, token) =>
  moved(
    right - lockWidth(token),
    9,
    background({ width: lockWidth(token), height: 38, look: "gold", radius: 19 }),
    iconAt("lock", { x: 22, y: 19, scale: 0.85, look: "on-gold" }),
    token ? textAt(String(token), { x: 39, y: 28, look: "bold on-gold token" }) : null,
  );

/** @param {{ available?: number, isUsed?: boolean }} stored */
export function valueOf({ available, isUsed }) {
  if (available === undefined) return t(isUsed ? "used" : "unused");
  return available === 1 ? t("1 free") : t("{0} free", available);
}

/** @param {Scene} scene */
export const titleOfCell = ({ setup }) => t(isAboutSeats(setup) ? "The database row" : "The purchase key");

/** @type {(scene: Scene) => SVGElement | undefined} The database row before the first read. */
export function drawFirstCell(scene) {
  const { row } = scene;
  if (!row) return scene.event_id ? drawUnknown(SMALL) : undefined;
  return drawStored(scene, {
    available: row.available,
    version: row.version,
    isUsed: Boolean(row.owner),
    owners: [],
  });
}

/**
 * The database's side of a step, if it has one.
 * @type {(scene: Scene, row: import("./race-rows.js").Row) => SVGElement | undefined}
 */
export function drawCell(scene, { column, kind, stored, check, isHarmful }) {
  if (check) return drawCheck(scene, check, namesOf(scene.setup)[column]);
  if (stored) return (isHarmful ? drawHarm : drawStored)(scene, stored);
  return kind === "next" ? drawUnknown(LARGE) : undefined;
}

/** @type {(height: number) => SVGElement} A database row that is not known, or not yet. */
const drawUnknown = (height) =>
  group(
    "soft",
    background({ width: CELL, height, look: "stroke thin dashed" }),
    textAt("?", { x: CELL / 2, y: height / 2 + 16, look: "t46 bold middle" }),
  );

/** @type {(scene: Scene, stored: Stored) => SVGElement} */
function drawStored({ setup }, stored) {
  const { owners, token, version } = stored;
  const [owner] = owners;
  const showsVersion = setup.protection === "raft" && version !== undefined;
  const seat = group(
    "",
    iconAt("seat", { x: 38, y: 52, scale: 0.58, look: owner === undefined ? "grey" : "edge" }),
    owner !== undefined && iconAt(PEOPLE[owner], { x: 38, y: 39, scale: 0.7 }),
  );
  const width = CELL - 88 - (token ? lockWidth(token) : 0);
  return group(
    "stored",
    background({ width: CELL, height: SMALL, look: "white" }),
    isAboutSeats(setup)
      ? seat
      : iconAt("key", { x: 38, y: 28, scale: 1.3, look: stored.isUsed ? "ana" : "grey" }),
    fittedAt(valueOf(stored), {
      x: 74,
      y: showsVersion ? 25 : 39,
      width,
      largest: showsVersion ? 24 : 32,
      look: "bold",
    }),
    showsVersion && fittedAt(t("version {0}", version), { x: 74, y: 49, width, largest: 20, look: "soft" }),
    token ? drawLock(CELL - 8, token) : null,
  );
}

/** @type {(scene: Scene, stored: Stored) => SVGElement} The database row after the second accepted write. */
function drawHarm({ setup }, stored) {
  const twice = isAboutSeats(setup)
    ? [
        iconAt("seat", { x: 68, y: 116, scale: 1.25, look: "bad-pale" }),
        iconAt("ana", { x: 49, y: 82, scale: 1.1 }),
        iconAt("ben", { x: 87, y: 82, scale: 1.1 }),
      ]
    : [42, 88].map((y) => iconAt("ticket", { x: 68, y, scale: 1.1, look: "bad" }));
  return group(
    "stored",
    background({ width: CELL, height: LARGE, look: "outline bad" }),
    ...twice,
    fittedAt(isAboutSeats(setup) ? valueOf(stored) : t("used twice"), {
      x: 136,
      y: 62,
      width: 156,
      largest: 32,
      look: "bold",
    }),
    fittedAt(t("no check"), { x: 136, y: 94, width: 156, largest: 24, look: "bold bad" }),
  );
}

/** @type {(scene: Scene, check: import("./race-rows.js").Check, name: string) => SVGElement} */
function drawCheck({ setup }, { by, own, stored }, name) {
  if (by === "isolation") return drawSerializationFailure();
  const mine = String(own ?? "?");
  const rows = String(stored ?? "?");
  const [title, left, sign, right, ...labels] = {
    token: [
      t("Refused by the token"),
      mine,
      isAboutSeats(setup) ? "≥" : "=",
      rows,
      t("{0}’s", name),
      t("the row’s"),
    ],
    version: [t("Refused by the version"), mine, "=", rows, t("{0} read", name), t("the row’s")],
    available: [t("Refused by the condition"), rows, "≥", mine, t("free now"), t("wanted")],
    owner: [t("Refused by the condition"), t("used"), "=", t("unused"), t("the row’s"), t("expected")],
  }[by];
  const sizes = [46, 32, 28, 24];
  const valueWidth = 92;
  const size =
    sizes.find((it) => [left, right].every((value) => widthOf(value, `t${it} bold`) <= valueWidth)) ?? 20;
  return group(
    "check",
    background({ width: CELL, height: LARGE, look: "good" }),
    group(
      "white",
      fittedAt(title, { x: CELL / 2, y: 31, width: CELL - 20, largest: 24, look: "bold middle" }),
      ...[left, sign, right].map((words, at) =>
        textAt(words, { x: 64 + 66 * at, y: 67 + size / 3, look: `t${size} bold middle` }),
      ),
      ...labels.map((words, at) =>
        fittedAt(words, { x: 64 + 132 * at, y: 115, width: 116, largest: 20, look: "middle" }),
      ),
      iconAt("no", { x: 272, y: 66, scale: 1.6 }),
    ),
  );
}

const drawSerializationFailure = () =>
  group(
    "check",
    background({ width: CELL, height: LARGE, look: "good" }),
    group(
      "white",
      fittedAt(t("Refused by PostgreSQL"), {
        x: CELL / 2,
        y: 31,
        width: CELL - 20,
        largest: 24,
        look: "bold middle",
      }),
      textAt("error 40001", { x: CELL / 2, y: 82, look: "t46 bold middle" }),
      fittedAt(t("the row changed after the read"), {
        x: CELL / 2,
        y: 115,
        width: CELL - 20,
        largest: 20,
        look: "middle",
      }),
    ),
  );

/**
 * Draws what the audit has counted. It is green only if the judge has passed the scene.
 * @type {(scene: Scene, result: NonNullable<Scene["result"]>) => SVGElement}
 */
export function drawVerdict(scene, result) {
  const { sold, oversold, double_charged: extra } = result;
  const look = lookOfResult(result).replace("unsure", "soft");
  const [title, field, count] =
    isAboutSeats(scene.setup) && (oversold || !extra)
      ? [
          t(oversold ? "Sold twice" : "Sold once"),
          "sold",
          t(sold === 1 ? "{0} ticket for 1 seat" : "{0} tickets for 1 seat", sold),
        ]
      : [
          t(["Paid once", "Paid twice"][extra] ?? "Overpaid"),
          "double_charged",
          t("Extra charges: {0}", extra),
        ];
  return group(
    "outcome",
    discAt({ x: 28, y: 54, radius: 28, look }),
    look === "soft"
      ? textAt("?", { x: 28, y: 65, look: "t32 bold middle white" })
      : iconAt(look === "bad" ? "no" : "yes", { x: 28, y: 54, scale: 1.4, look: "white" }),
    textAt(sold ? title : t("Nothing sold"), { x: 70, y: 52, look: `t46 bold ${look}` }),
    audited(
      scene.event_id,
      field,
      fittedAt(count, { x: 70, y: 88, width: LANE - 70, largest: 24, look: "soft" }),
    ),
    fittedAt(remarkOn(scene), { x: 70, y: 118, width: LANE - 70, largest: 24, look: "bold" }),
  );
}

/** @param {Scene} scene */
function remarkOn({ setup, columns, result }) {
  if (result?.verdict === "race not reproduced" && !result.has_raced) return t("but there was no race");
  if (result?.verdict === "unknown" && lookOfResult(result) === "unsure") return t("The result is unknown");
  if (columns.some((column) => column.loses_reply && column.numbers.at(-1))) {
    return setup.payment_key === "fresh" ? t("retried, new payment key") : t("retried, same payment key");
  }
  if (setup.protection === "database") return t("a condition, no lock");
  if (levelOf(setup) && result?.oversold) return t("even in a transaction");
  if (
    levelOf(setup) &&
    columns.some(({ steps, answer }) => steps[2]?.step === "refused_change" && answer === "sold-out")
  ) {
    return t("the retry finds no seat");
  }
  return setup.protection === "raft-unfenced" && (result?.oversold || result?.double_charged)
    ? t("even with the lock")
    : "";
}

// These functions give names to the numbers that the shapes take by position.

/** @typedef {{ x: number, y: number, look?: string }} Place */

/** @param {{ width: number, height: number, look: string, radius?: number }} options */
function background({ width, height, look, radius }) {
  return box(0, 0, width, height, look, radius);
}

/** @param {Place & { radius: number }} place */
function discAt({ x, y, radius, look = "" }) {
  return disc(x, y, radius, look);
}

/** @type {(name: Parameters<typeof icon>[0], place: Place & { scale: number }) => SVGElement} */
function iconAt(name, { x, y, scale, look }) {
  return icon(name, x, y, scale, look);
}

/** @type {(words: string, place: Place) => SVGElement} */
function textAt(words, { x, y, look = "" }) {
  return text(x, y, look, words);
}

/** @type {(words: string, place: Place & { width: number, largest: number }) => SVGElement} */
function fittedAt(words, { x, y, width, largest, look = "" }) {
  return fitted(x, y, width, largest, look, words);
}
