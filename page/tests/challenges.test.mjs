// The same clicks give the same result every time: the challenge succeeds without fencing, and fails with it.

import test from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { openTab, shows, withShop } from "./browser.mjs";
import { checkScene } from "./scene.mjs";

/**
 * With TALK_SECONDS, the presenter talks once before a write and once before a charge, and each scene is
 * played once.
 */
const TALK_MS = 1000 * Number(process.env.TALK_SECONDS ?? 0);
const REPETITIONS = process.env.THOROUGH ? 10 : 2;
const TIMES = TALK_MS ? 1 : REPETITIONS;
const [FIRST, SECOND, EXPIRE] = ["step-first", "step-second", "expire-lock"].map(
  (action) => `[value=${action}]`,
);
const CLICKS = [
  "#reset",
  FIRST,
  FIRST,
  "talk",
  EXPIRE,
  SECOND,
  SECOND,
  SECOND,
  SECOND,
  "talk",
  SECOND,
  FIRST,
  FIRST,
  FIRST,
];

async function play(page) {
  for (const click of CLICKS) {
    // Also on a button that has nothing to do under this protection.
    await (click === "talk" ? sleep(TALK_MS) : page.click(click, { force: true }));
    await page.waitForFunction(() => document.querySelector("#steps").ariaBusy === "false", null, {
      polling: 30,
    });
  }
}

// Each challenge has its own shop, because most of the time is spent waiting for locks to expire.
test("step by step", { concurrency: true }, (t) =>
  Promise.all(
    ["sell-twice", "pay-twice"].map((challenge) =>
      withShop(async ({ shop, present }) => {
        const page = await present();
        await openTab(page, "Step by step");
        await page.selectOption("[name=challenge]", challenge);
        for (const protection of ["none", "raft-unfenced", "raft"]) {
          const isRefused = protection === "raft";
          await t.test(
            `${challenge} under ${protection} ${isRefused ? "is refused" : "succeeds"}, ${TIMES} of ${TIMES} times`,
            async () => {
              await page.selectOption("[name=protection]", protection);
              for (let time = 0; time < TIMES; time++) {
                await play(page);
                await checkScene(shop, page, !isRefused);
                await shows(page, ".doing.refused", isRefused ? "refused: the token is too old" : "");
              }
            },
          );
        }
      }),
    ),
  ),
);
