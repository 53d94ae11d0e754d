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

  test(`no heading or key gives a vote away (${language})`, () => {
    const TELLING = /What stops|Qué detiene|sold twice|asiento dos veces|Break|Romper|repair|arreglo/;
    for (const { entry, question: heading, frames } of Object.values(script)) {
      for (const [at, { options, question = heading }] of frames.entries()) {
        const keys = [entry, ...frames.slice(0, at + 1).map(({ key }) => key)];
        if (options) assert.doesNotMatch([question, ...keys].join(), TELLING);
      }
    }
  });

  test(`the exit questions have a page without their answers, which the guide has (${language})`, () => {
    const itemsOf = (text) => text.split(/^\d\. /m).slice(1);
    const questions = itemsOf(readGuide(`questions/${language}`));
    assert.equal(questions.length, 5);
    for (const question of questions) assert.match(question, /\?\n$/);
    const section = readGuide(language)
      .split("\n## ")
      .findLast((text) => text.includes(`(questions/${language}.md)`));
    assert.doesNotMatch(
      readGuide(language),
      /\(#(exit-questions|preguntas-de-salida)\) \d/,
      "the schedule links to the answers",
    );
    assert.equal(itemsOf(section).length, questions.length);
  });
}
