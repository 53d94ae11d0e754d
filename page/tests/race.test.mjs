// Compares the rows of the race's picture with the truth, at each moment of each order of the steps. No
// browser is needed.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import test from "node:test";
import { allMoments } from "./race-orders.mjs";

const source = (name) => readFileSync(new URL(`../public/pictures/${name}`, import.meta.url), "base64");
const { rowsOf } = await import(`data:text/javascript;base64,${source("race-rows.js")}`);
const { LETTERS, excerptOf } = await import(`data:text/javascript;base64,${source("race-sql.js")}`);

const MOMENTS = allMoments();
/** Each read and write as it has happened, with the steps before it, and with the row that shows it. */
const STEPS = MOMENTS.flatMap(({ scene, history }) => {
  const rows = rowsOf(scene).filter(({ kind }) => /read|write|refused/.test(kind));
  const steps = history.filter(({ step }) => step !== "locked");
  assert.equal(rows.length, steps.length);
  return steps.map((step, at) => ({
    ...step,
    scene,
    before: history.slice(0, history.indexOf(step)),
    shown: rows[at],
  }));
});

test("reads and writes stand in their order, beside the database row of their moment", () => {
  assert(MOMENTS.length > 1000);
  for (const { column, step, row, shown } of STEPS) {
    assert.deepEqual(
      [shown.column, shown.kind === "write", shown.kind === "refused"],
      [column, step === "written", step.startsWith("refused")],
    );
    if (shown.kind === "refused" || shown.kind === "no-read") continue;
    const { available, version, token = 0, isUsed = false } = shown.stored;
    assert.deepEqual(
      [available, version, token, isUsed],
      [row.available, row.version, row.token, Boolean(row.owner)],
    );
  }
});

test("only a second accepted write is harmful, and only a write behind the other read makes that stale", () => {
  for (const { scene, column, step, before, shown } of STEPS) {
    const other = before.filter((it) => it.column !== column).at(-1)?.step;
    const hasRead = other === "read_stock" || (other === "read_key" && scene.setup.protection !== "database");
    assert.equal(Boolean(shown.isHarmful), step === "written" && other === "written");
    assert.equal(shown.meanwhile === "stale", step === "written" && hasRead);
  }
});

test("a write is late if the other request got the lock meanwhile", () => {
  for (const { scene, column, before, holder, shown } of STEPS.filter(
    ({ step }) => !step.startsWith("read"),
  )) {
    const newest = before.findLast(({ step }) => step === "locked").column;
    assert.equal(
      shown.isLate,
      scene.setup.protection.startsWith("raft") && newest !== column && holder !== column,
    );
  }
});

test("a refusal shows the condition that is false, with its true values", () => {
  const refusals = STEPS.filter(({ shown }) => shown.check);
  assert.equal(new Set(refusals.map(({ shown }) => shown.check.by)).size, 5);
  for (const {
    scene,
    column,
    row,
    shown: {
      check: { by, own, stored },
    },
  } of refusals) {
    const {
      steps: [{ token }, { version }],
      sql,
    } = scene.columns[column];
    assert.equal(by === "isolation", scene.setup.protection === "serializable");
    if (by === "isolation") continue;
    assert(sql.split("where")[1].includes(by));
    if (by !== "owner") assert.deepEqual([own, stored], [{ token, version, available: 1 }[by], row[by]]);
    assert({ token: own < stored, version: own !== stored, available: stored < own, owner: row.owner }[by]);
  }
});

test("a value that no reported step explains is unknown", () => {
  for (const { scene, column } of STEPS.filter(({ shown }) => shown.check)) {
    const columns = scene.columns.map((it, at) => (at === column ? it : { ...it, steps: [], started: 0 }));
    assert.equal(rowsOf({ ...scene, columns }).find(({ check }) => check).check.stored, undefined);
  }
});

test("a request waits, is paused, or writes next only if that is true", () => {
  for (const { scene, holder } of MOMENTS) {
    scene.columns.forEach(({ started, steps, answer, keep_alive: keepAlive }, column) => {
      const rows = rowsOf(scene, column);
      const has = (kind) => rows.some((row) => row.column === column && row.kind === kind);
      assert.equal(
        has("next"),
        steps.length === 2 && !answer && steps[1].available !== 0 && !steps[1].is_used,
      );
      if (holder !== null) assert.equal(has("wait"), started > steps.length && !answer);
      const isPaused = rows.some((row) => row.column !== column && row.meanwhile === "paused");
      if (keepAlive === "normal" || (steps.length < 3 && !answer)) {
        assert.equal(isPaused, keepAlive !== "normal");
      }
    });
  }
});

test("an excerpt is the real statement with its values and all its checks, and marks each omission", () => {
  const values = { available_read: 7, version_read: 5, token: 323, quantity: 1 };
  for (const sql of new Set(MOMENTS.map(({ scene }) => scene.columns[0].next_sql))) {
    const whole = sql
      .trim()
      .replace(/\s+/g, " ")
      .replace(/\$(\w+)/g, (name, key) => values[key] ?? name);
    const lines = excerptOf(sql, values).map((parts) => parts.map(({ words }) => words).join(""));
    assert(lines.length <= 3 && lines.every(({ length }) => length <= LETTERS), lines.join("\n"));
    assert.match(
      whole,
      new RegExp(
        `^${lines
          .join(" ")
          .replace(/[.+()]/g, "\\$&")
          .replaceAll("…", ".+")}$`,
      ),
    );
    for (const check of whole.split(" and ").slice(1)) assert(lines.join(" ").includes(check));
  }
});
