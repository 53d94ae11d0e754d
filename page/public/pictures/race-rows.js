// Turns a scene into the rows of its picture: which request did what, in the order of time. `race.js` draws
// them.
//
// The services report each read, and whether each write was accepted. What the database row holds after an
// accepted write follows from its statement. This module has no words and no DOM, so a test can give it every
// order of the steps.

/**
 * @typedef {import("../scene.js").Scene} Scene
 *
 * @typedef {object} Stored the database row at one moment
 * @property {number} [available] only in a scene about seats
 * @property {number} [version]
 * @property {boolean} [isUsed] whether the purchase key has a purchase; only in a scene about a double click
 * @property {number} [token] only if writes check it
 * @property {number[]} owners the columns whose writes were accepted
 *
 * @typedef {object} Check the condition that has refused a write
 * @property {"token" | "version" | "available" | "owner" | "isolation"} by "isolation" is not a condition of
 *   the statement, but the error 40001
 * @property {number} [own] the request's value
 * @property {number} [stored] the database row's value; missing if no reported step explains the refusal
 *
 * @typedef {object} Row
 * @property {number} column
 * @property {"lock" | "read" | "no-read" | "write" | "refused" | "wait" | "next" | "idle"} kind
 * @property {boolean} [getsLock]
 * @property {"expired" | "released"} [handover] how the other request has lost the lock that this one gets
 * @property {Stored} [stored] after this step
 * @property {Check} [check]
 * @property {boolean} [isLate] a write without the lock, which has expired
 * @property {boolean} [isHarmful] the second accepted write
 * @property {"remembers" | "paused" | "stale"} [meanwhile] what happens to the other request
 */

const LOCK = 0;
const READ = 1;
const WRITE = 2;
/** Each purchase of a scene wants one seat. */
export const QUANTITY = 1;

/**
 * @param {Scene} scene
 * @param {number} [next] the column whose coming write gets a row, if its next step is a write
 * @returns {Row[]}
 */
export function rowsOf(scene, next) {
  const { columns } = scene;
  const rows = finishedRows(scene);
  columns.forEach(({ started, steps, answer }, column) => {
    const other = columns[1 - column];
    const isInside = !other.answer && other.steps.length <= WRITE + 1 && other.steps[LOCK]?.token;
    if (started && !steps.length && !answer && isInside) rows.push({ column, kind: "wait" });
  });
  columns.forEach((_, column) => markPause(scene, rows, column));
  if (
    next !== undefined &&
    columns[next].steps.length === WRITE &&
    !columns[next].answer &&
    wantsToWrite(columns[next].steps[READ])
  ) {
    rows.push({ column: next, kind: "next" });
  }
  columns.forEach((_, column) => markMemory(scene, rows, column));
  return rows;
}

/** @param {Row} row */
export const isWrite = ({ kind }) => kind === "write" || kind === "refused" || kind === "next";

/** @param {import("../scene.js").Step} read */
const wantsToWrite = ({ available, is_used: isUsed }) =>
  available === undefined ? !isUsed : available >= QUANTITY;

/** @param {Scene} scene */
function finishedRows({ setup, columns }) {
  const inOrder = columns
    .flatMap(({ steps, numbers }, column) =>
      steps.slice(0, WRITE + 1).map((step, at) => ({ ...step, column, at, number: numbers[at] ?? 0 })),
    )
    .sort((a, b) => a.number - b.number);
  /** @type {Row[]} */
  const rows = [];
  /** @type {Stored} */
  let stored = { owners: [] };
  for (const { column, at, step, token, available, version, is_used: isUsed } of inOrder) {
    const { steps } = columns[column];
    const checkedToken = (setup.protection === "raft" && steps[LOCK].token) || undefined;
    const isLate = rows.some((row) => row.column !== column && row.handover);
    if (at === LOCK) {
      const handover = columns[1 - column].keep_alive === "normal" ? "released" : "expired";
      if (token) {
        rows.push({ column, kind: "lock", getsLock: true, handover: rows.length ? handover : undefined });
      }
    } else if (step === "read_key" && setup.protection === "database") {
      rows.push({ column, kind: "no-read" });
    } else if (at === READ) {
      stored = { ...stored, available, version, isUsed };
      // Checkout stores its token when it reads, and inventory when it writes.
      if (step === "read_key" && checkedToken) stored.token = Math.max(checkedToken, stored.token ?? 0);
      // A lock and the read right after it share a row.
      rows.push({ ...(rows.at(-1)?.column === column && rows.pop()), column, kind: "read", stored });
    } else if (step === "written") {
      const seats = steps[READ].available;
      const change =
        seats === undefined
          ? { isUsed: true }
          : { available: seats - QUANTITY, version: Number(stored.version) + 1 };
      stored = { ...change, token: checkedToken, owners: [...stored.owners, column] };
      rows.push({ column, kind: "write", stored, isLate, isHarmful: stored.owners.length > 1 });
    } else rows.push({ column, kind: "refused", isLate, check: checkOf(setup, steps, stored) });
  }
  return rows;
}

/** @type {(setup: Scene["setup"], steps: import("../scene.js").Step[], stored: Stored) => Check} */
function checkOf({ protection }, [lock, read, write], { token, version, available }) {
  if (protection === "serializable") return { by: "isolation" };
  const own = lock.token ?? undefined;
  if (write.step === "refused_token") {
    return { by: "token", own, stored: Number(token) > Number(own) ? token : undefined };
  }
  if (read.step === "read_key") return { by: "owner" };
  if (lock.token) {
    return { by: "version", own: read.version, stored: version === read.version ? undefined : version };
  }
  return { by: "available", own: QUANTITY, stored: Number(available) < QUANTITY ? available : undefined };
}

/**
 * Marks the row during which a request is paused before its write. The scene does not say when a pause began.
 * So this is the row in which the other request takes over, or else the present.
 * @type {(scene: Scene, rows: Row[], column: number) => void}
 */
function markPause({ columns }, rows, column) {
  const { keep_alive: keepAlive, answer } = columns[column];
  if (keepAlive === "normal") return;
  const takeover = rows.findIndex((row) => row.column !== column && row.handover);
  const write = rows.findIndex((row) => row.column === column && isWrite(row));
  if (takeover >= 0) {
    if (write < 0 || write > takeover) rows[takeover].meanwhile = "paused";
  } else if (write < 0 && !answer) {
    if (rows.at(-1)?.kind !== "wait") rows.push({ column: 1 - column, kind: "idle" });
    rows[rows.length - 1].meanwhile = "paused";
  }
}

/**
 * Marks the rows between the read of a request and its write: it remembers a value, until the other write
 * makes that stale.
 * @type {(scene: Scene, rows: Row[], column: number) => void}
 */
function markMemory({ columns }, rows, column) {
  const read = rows.findIndex((row) => row.column === column && row.kind === "read");
  if (read < 0 || !wantsToWrite(columns[column].steps[READ])) return;
  for (const row of rows.slice(read + 1)) {
    if (row.column === column && isWrite(row)) return;
    if (row.kind === "write") row.meanwhile = "stale";
    else if (row === rows[read + 1] && row.column !== column) row.meanwhile ??= "remembers";
  }
}
