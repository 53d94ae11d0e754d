// The parts of the race's picture that show the database: its row at one moment, a check that refuses a write, and the
// audit's verdict. Each part has its corner at (0, 0), and `race.js` moves it to its place.

import { isAboutSeats, levelOf } from "../scene.js";
import { t } from "../words.js";
import { audited, box, disc, group, icon, moved, text, widthOf } from "./draw.js";
import { fitted } from "./fit.js";

/**
 * @typedef {import("../scene.js").Scene} Scene
 * @typedef {import("./race-rows.js").Stored} Stored
 */

/** The widths of a request's lane and of the database row, and the heights of a step without and with its statement. */
export const [LANE, CELL, SMALL, LARGE] = [356, 304, 56, 130];
export const PEOPLE = /** @type {const} */ (["ana", "ben"]);

/** @param {number} [token] */
export const lockWidth = (token) => (token ? 52 + widthOf(String(token), "bold") : 44);

/** @type {(right: number, token?: number) => SVGElement} The lock, with its token if writes check it. */
export const drawLock = (right, token) => moved(right - lockWidth(token), 9,
  box(0, 0, lockWidth(token), 38, "gold", 19), icon("lock", 22, 19, 0.85, "on-gold"),
  token ? text(39, 28, "bold on-gold token", String(token)) : null);

/** @param {{ available?: number, isUsed?: boolean }} stored */
export function valueOf({ available, isUsed }) {
  if (available === undefined) return t(isUsed ? "used" : "unused");
  return available === 1 ? t("1 free") : t("{0} free", available);
}

/** @type {(height: number) => SVGElement} A database row that is not known, or not yet. */
export const drawUnknown = (height) =>
  group("soft", box(0, 0, CELL, height, "stroke thin dashed"), text(CELL / 2, height / 2 + 16, "t46 bold middle", "?"));

/** @type {(scene: Scene, stored: Stored) => SVGElement} */
export function drawStored({ setup }, stored) {
  const { owners: [owner], token, version } = stored;
  const showsVersion = setup.protection === "raft" && version !== undefined;
  const seat = group("", icon("seat", 38, 52, 0.58, owner === undefined ? "grey" : "edge"), owner !== undefined && icon(PEOPLE[owner], 38, 39, 0.7));
  const width = CELL - 88 - (token ? lockWidth(token) : 0);
  return group("stored", box(0, 0, CELL, SMALL, "white"),
    isAboutSeats(setup) ? seat : icon("key", 38, 28, 1.3, stored.isUsed ? "ana" : "grey"),
    fitted(74, showsVersion ? 25 : 39, width, showsVersion ? 24 : 32, "bold", valueOf(stored)),
    showsVersion && fitted(74, 49, width, 20, "soft", t("version {0}", version)),
    token ? drawLock(CELL - 8, token) : null);
}

/** @type {(scene: Scene, stored: Stored) => SVGElement} The database row after the second accepted write. */
export function drawHarm({ setup }, stored) {
  const twice = isAboutSeats(setup)
    ? [icon("seat", 68, 116, 1.25, "bad-pale"), icon("ana", 49, 82, 1.1), icon("ben", 87, 82, 1.1)]
    : [42, 88].map((y) => icon("ticket", 68, y, 1.1, "bad"));
  return group("stored", box(0, 0, CELL, LARGE, "outline bad"), ...twice,
    fitted(136, 62, 156, 32, "bold", isAboutSeats(setup) ? valueOf(stored) : t("used twice")),
    fitted(136, 94, 156, 24, "bold bad", t("no check")));
}

/** @type {(scene: Scene, check: import("./race-rows.js").Check, name: string) => SVGElement} */
export function drawCheck({ setup }, { by, own, stored }, name) {
  if (by === "isolation") return drawSerializationFailure();
  const [mine, rows] = [String(own ?? "?"), String(stored ?? "?")];
  const [title, left, sign, right, ...labels] = {
    token: [t("Refused by the token"), mine, isAboutSeats(setup) ? "≥" : "=", rows, t("{0}’s", name), t("the row’s")],
    version: [t("Refused by the version"), mine, "=", rows, t("{0} read", name), t("the row’s")],
    available: [t("Refused by the condition"), rows, "≥", mine, t("free now"), t("wanted")],
    owner: [t("Refused by the condition"), t("used"), "=", t("unused"), t("the row’s"), t("expected")],
  }[by];
  const size = [46, 32, 28, 24].find((it) => [left, right].every((value) => widthOf(value, `t${it} bold`) <= 92)) ?? 20;
  return group("check", box(0, 0, CELL, LARGE, "good"), group("white",
    fitted(CELL / 2, 31, CELL - 20, 24, "bold middle", title),
    ...[left, sign, right].map((words, at) => text(64 + 66 * at, 67 + size / 3, `t${size} bold middle`, words)),
    ...labels.map((words, at) => fitted(64 + 132 * at, 115, 116, 20, "middle", words)),
    icon("no", 272, 66, 1.6)));
}

const drawSerializationFailure = () => group("check", box(0, 0, CELL, LARGE, "good"), group("white",
  fitted(CELL / 2, 31, CELL - 20, 24, "bold middle", t("Refused by PostgreSQL")),
  text(CELL / 2, 82, "t46 bold middle", "error 40001"),
  fitted(CELL / 2, 115, CELL - 20, 20, "middle", t("the row changed after the read"))));

/**
 * Draws what the audit has counted. A scene in which nothing was sold proves nothing, so it is not green.
 * @type {(scene: Scene, result: NonNullable<Scene["result"]>) => SVGElement}
 */
export function drawVerdict(scene, { sold, oversold, double_charged: extra }) {
  const look = oversold || extra ? "bad" : sold ? "good" : "soft";
  const [title, field, count] = isAboutSeats(scene.setup) && (oversold || !extra)
    ? [t(oversold ? "Sold twice" : "Sold once"), "sold", t(sold === 1 ? "{0} ticket for 1 seat" : "{0} tickets for 1 seat", sold)]
    : [t(["Paid once", "Paid twice"][extra] ?? "Overpaid"), "double_charged", t("Extra charges: {0}", extra)];
  return group("outcome", disc(28, 54, 28, look),
    look === "soft" ? text(28, 65, "t32 bold middle white", "?") : icon(look === "bad" ? "no" : "yes", 28, 54, 1.4, "white"),
    text(70, 52, `t46 bold ${look}`, look === "soft" ? t("Nothing sold") : title),
    audited(scene.event_id, field, fitted(70, 88, LANE - 70, 24, "soft", count)),
    fitted(70, 118, LANE - 70, 24, "bold", remarkOn(scene)));
}

/** @param {Scene} scene */
function remarkOn({ setup, columns, result }) {
  if (columns.some((column) => column.loses_reply && column.numbers.at(-1))) {
    return setup.payment_key === "fresh" ? t("retried, new payment key") : t("retried, same payment key");
  }
  if (setup.protection === "database") return t("a condition, no lock");
  if (levelOf(setup) && result?.oversold) return t("even in a transaction");
  if (levelOf(setup) && columns.some(({ steps, answer }) => steps[2]?.step === "refused_change" && answer === "sold-out")) {
    return t("the retry finds no seat");
  }
  return setup.protection === "raft-unfenced" && (result?.oversold || result?.double_charged) ? t("even with the lock") : "";
}
