// Compares the lecture's schedule in the teacher's guide with the talk. No browser is needed.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import test from "node:test";
import en from "../public/talk/script/en.js";
import es from "../public/talk/script/es.js";

const readGuide = (language) =>
  readFileSync(new URL(`../../workshop/teacher/${language}.md`, import.meta.url), "utf8");

/** Returns each row of the schedule: its start in minutes, and the parts of the talk that it links to. */
function readSchedule(language) {
  const table = readGuide(language)
    .split("\n\n")
    .find((block) => block.startsWith("|") && block.includes("`/#"));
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

  test(`the key below the table does not name the repair that the room writes (${language})`, () => {
    assert.doesNotMatch(script.statement.entry, /condi/i);
  });

  test(`the heading above a vote does not assume that the write is stopped (${language})`, () => {
    for (const { question: heading, frames } of Object.values(script)) {
      for (const { options, question = heading } of frames) {
        if (options) assert.doesNotMatch(question, /What stops|Qué detiene/);
      }
    }
  });

  test(`each exit question has its own folded answer (${language})`, () => {
    const section = readGuide(language)
      .split("\n## ")
      .find((text) => text.includes("<details>"));
    const questions = section.split(/^\d\. /m).slice(1);
    assert.equal(questions.length, 5);
    for (const question of questions) assert.match(question, /\?\s+<details>.+<\/details>/s);
  });
}
