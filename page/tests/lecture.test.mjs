// Compares the lecture's schedule in the teacher's guide with the talk. No browser is needed.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import test from "node:test";
import en from "../public/talk/script/en.js";
import es from "../public/talk/script/es.js";

/** Returns each row of the schedule: its start in minutes, and the parts of the talk that it links to. */
function readSchedule(language) {
  const guide = readFileSync(new URL(`../../workshop/teacher/${language}.md`, import.meta.url), "utf8");
  const table = guide.split("\n\n").find((block) => block.startsWith("|") && block.includes("`/#"));
  return [...table.matchAll(/^\| (\d):(\d\d) \|(.*)/gm)].map(([, hours, minutes, cells]) => ({
    start: 60 * hours + Number(minutes),
    beats: [...cells.matchAll(/`\/#([^`]*)`/g)].map(([, beat]) => beat),
  }));
}

for (const [language, script] of Object.entries({ en, es })) {
  test(`the lecture shows each part of the talk once, in order, and has time for it (${language})`, () => {
    const rows = readSchedule(language);
    assert.deepEqual(
      rows.flatMap(({ beats }) => beats),
      Object.keys(script),
    );
    for (const [at, { start, beats }] of rows.slice(0, -1).entries()) {
      const needed = beats.reduce((sum, beat) => sum + script[beat].minutes, 0);
      assert(rows[at + 1].start - start > needed, `the row at minute ${start} is too short`);
    }
  });
}
