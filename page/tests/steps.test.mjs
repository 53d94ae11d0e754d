// "Step by step" and a projected lab: their pictures show what the shop has reported.

import assert from "node:assert/strict";
import { once } from "node:events";
import test from "node:test";
import { PROJECTOR, openTab, press, shows, withShop } from "./browser.mjs";
import { checkSpanish } from "./english.mjs";
import { checkAccessibility, checkLayout } from "./layout.mjs";
import { allMoments } from "./race-orders.mjs";
import { checkScene, play } from "./scene.mjs";

/**
 * Runs in the page. Draws each different picture of these scenes, and finds words that are cut off or touch
 * others.
 */
async function findCollisions(scenes) {
  const [{ drawRace }, { rowsOf }] = await Promise.all(
    ["race", "race-rows"].map((name) => import(`/assets/pictures/${name}.js`)),
  );
  const [faults, seen] = [new Set(), new Set()];
  const frame = document.body.appendChild(document.createElement("div"));
  Object.assign(frame.style, { position: "fixed", inset: 0, contain: "strict" });
  for (const scene of JSON.parse(scenes)) {
    const next = scene.columns.findIndex(({ steps }) => steps.length === 2);
    const options = next < 0 ? {} : { next };
    const key = JSON.stringify([scene.setup, scene.result, rowsOf(scene, options.next)]);
    if (seen.has(key)) continue;
    seen.add(key);
    frame.replaceChildren(drawRace(scene, options));
    const texts = [...frame.querySelectorAll("text:not(:empty)")].map((text) => [
      text.textContent,
      text.getBoundingClientRect(),
    ]);
    texts.forEach(([words, a], at) => {
      if (
        /undefined|NaN|\{|(?<! |bloqueo|caducar)…/.test(words) ||
        a.left < 0 ||
        a.right > innerWidth ||
        a.bottom > innerHeight
      ) {
        faults.add(words);
      }
      for (const [other, b] of texts.slice(at + 1)) {
        if (a.left < b.right && b.left < a.right && a.top + 3 < b.bottom && b.top + 3 < a.bottom) {
          faults.add(`${words} touches ${other}`);
        }
      }
    });
  }
  frame.remove();
  return [...faults];
}

test("two requests, step by step", (t) =>
  withShop(async ({ shop, visit, present }) => {
    const page = await present();
    await openTab(page, "Step by step");
    // A second screen without the token shows the same in the other language and the other colours.
    const spanish = await visit("/explore?lang=es#steps", { colorScheme: "dark" });
    const tokens = async () => (await shop.scene()).columns.map(({ steps }) => steps[0].token);
    async function checkScreens(name, sizes) {
      assert.equal(await page.textContent("#notice"), "");
      await checkLayout(page, `${name}-en`, sizes);
      await checkLayout(spanish, `${name}-es`, sizes);
      await checkSpanish(spanish);
    }

    await t.test(
      "without protection, a stale read leads to a harmful write; the tally comes with the result",
      async () => {
        await play(page, "AA");
        await shows(page, ".deed, .doing, #tally", [
          "reads “1 free”",
          "available = 1, version\u00a0=\u00a00",
        ]);
        for (const [voter, guess] of [
          ["one", false],
          ["two", false],
          ["one", true],
        ]) {
          await shop.call("POST", "/v1/scene/votes", { voter, guess });
        }
        await play(page, "BBBBB");
        const statement = ["update event", "set available = 1 - 1, …", "where event_id = …"];
        await shows(page, ".stale text, .act:has(.dashed) text, #tally", [
          "now out of date",
          "still believes “1 free”",
          "Next: Ana writes",
          ...statement,
          "Answers: 2",
        ]);
        await play(page, "AAA");
        await checkScene(shop, page, true);
        await shows(page, ".harmful text, #tally", ["writes “0 free”", ...statement, "Votes: 1 yes, 1 no"]);
        await shows(page, ".order", [1, 2, 8, 9, 10, 3, 4, 5, 6, 7]);
        await checkScreens("steps-none", [PROJECTOR]);
      },
    );

    await t.test("the condition of one statement refuses the same order", async () => {
      await play(page, "AABBBBBAA", { protection: "database" });
      await checkScene(shop, page, false);
      await shows(page, ".race .failed, .check text", [
        "where … and available >= 1",
        "Refused by the condition",
        0,
        "≥",
        1,
        "free now",
        "wanted",
      ]);
      await shows(page, "#holder, .race .gold", "no lock");
    });

    await t.test("the second accepted write is named at once, and a refused one is no harm", async () => {
      const undecided = /^(Choose who|The vote is closed|Vote at)/;
      await play(page, "AABBA", { protection: "none" });
      await shows(page, "#result", undecided);
      await play(page, "B");
      await shows(page, "#result[data-look=bad]", "Ana and Ben now both hold the seat.");
      await checkScreens("steps-both", [PROJECTOR]);
      await play(page, "AABBAB", { protection: "database" });
      await shows(page, ".doing.refused", "refused: the row has changed");
      await shows(page, "#result", undecided);
      await play(page, "AABBAB", { challenge: "pay-twice", protection: "none" });
      await shows(page, "#result[data-look=bad]", "Each click has saved a purchase.");
      await play(page, "", { challenge: "sell-twice" });
    });

    await t.test("SQLite offers no transaction", async () => {
      const offered = await page
        .locator("[name=protection] option:enabled")
        .evaluateAll((options) => options.map(({ value }) => value));
      assert.deepEqual(offered, ["none", "raft-unfenced", "raft", "database"]);
    });

    await t.test("Ben waits for the lock, until it expires", async () => {
      await play(page, "AAB", { protection: "raft-unfenced" });
      const { holder } = await shop.get(`/v1/locks/event/${await shop.newestEvent()}`);
      await shows(page, ".deed, #holder", [
        "reads “1 free”",
        "waits for the lock…",
        `Lock: Ana, token ${holder.fencing_token}`,
      ]);
      await page.click("[value=expire-lock]");
      await checkScreens("steps-waiting", [PROJECTOR]);
      await shows(page, ".paused text, .handover", [
        "paused",
        "and does not notice",
        "The lock expires: Ben’s turn",
      ]);
      await play(page, "BBBBAAA");
      await checkScene(shop, page, true);
      await shows(page, ".harmful .deed, .order", ["writes late", 1, 2, 8, 9, 10, 3, 4, 5, 6, 7]);
    });

    await t.test("the token refuses a late write behind Ben's", async () => {
      await play(page, "AAxBBBBBAA", { protection: "raft" });
      await checkScene(shop, page, false);
      const [[ana], { row }] = [await tokens(), await shop.scene()];
      await shows(page, ".race .failed, .check text", [
        `and fencing_token <= ${ana}`,
        "Refused by the token",
        ana,
        "≥",
        row.token,
        "Ana’s",
        "the row’s",
      ]);
      await shows(page, ".doing.refused, .answer", [
        "Sold out",
        "refused: the token is too old",
        "Gets a ticket",
      ]);
      const conditions = (await page.locator(".act title").allTextContents()).map((sql) =>
        sql.split("\n").at(-1),
      );
      assert.deepEqual(
        conditions,
        Array(2).fill("where event_id = $event_id and fencing_token <= $token and version = $version_read"),
      );
      assert.equal((await shop.audit(await shop.newestEvent())).stale_tokens_rejected, 1);
      await checkScreens("steps-token", [PROJECTOR]);
      await checkAccessibility(page);
    });

    await t.test("the version refuses Ben's write behind a late one", async () => {
      await play(page, "AAxBBAAABB", { protection: "raft" });
      await checkScene(shop, page, false);
      const [{ row }, [ana]] = [await shop.scene(), await tokens()];
      await shows(page, ".race .failed, .check text", [
        "and version = 0",
        "Refused by the version",
        0,
        "=",
        row.version,
        "Ben read",
        "the row’s",
      ]);
      await shows(page, ".passed, .stored .token, #row", [
        "Passes: the row has no newer token",
        ana,
        `available=0 version=1 token=${ana}`,
      ]);
      await shows(page, ".doing.refused, .answer", [
        "Gets a ticket",
        "Sold out",
        "refused: the version has changed",
      ]);
      await shows(page, ".order:not(:empty)", [1, 2, 5, 6, 7, 3, 4, 8, 9]);
      await checkScreens("steps-version");
    });

    await t.test("a double click needs the lock, and a lost reply needs a stable payment key", async () => {
      await play(page, "AABBBBBAAA", { challenge: "pay-twice", protection: "none" });
      await checkScene(shop, page, true);
      await checkScreens("steps-clicks", [PROJECTOR]);
      await play(page, "lAAAAABBB", { protection: "raft", payment_key: "fresh" });
      await checkScene(shop, page, true);
      await shows(page, ".harmful, .outcome text", [
        "Paid twice",
        "Extra charges: 1",
        "retried, new payment key",
      ]);
      await checkScreens("steps-reply");
      await play(page, "lAAAAABBB", { payment_key: "stable" });
      await checkScene(shop, page, false);
      await shows(page, ".code text", [
        "update fence",
        "set owner = …",
        `where … and token = ${(await tokens())[0]}`,
      ]);
      await checkSpanish(spanish);
    });

    await t.test("a small phone has the same words, in a size that can be read", async () => {
      const words = async () => new Set(await spanish.locator("#steps .race text").allTextContents());
      const wide = await words();
      await checkLayout(spanish, "steps-small", [{ width: 320, height: 568 }]);
      const sizes = await spanish
        .locator("#steps .race text")
        .evaluateAll((all) =>
          all.map((it) => parseFloat(getComputedStyle(it).fontSize) * it.getScreenCTM().a),
        );
      assert(Math.min(...sizes) >= 14, `the smallest words have ${Math.min(...sizes)} pixels`);
      assert.deepEqual([...wide.difference(await words())], ["tiempo"]);
      await spanish.setViewportSize(PROJECTOR);
    });

    await t.test("no order of the steps makes the longer, Spanish words collide", async () => {
      assert.deepEqual(
        await spanish.evaluate(findCollisions, JSON.stringify(allMoments().map(({ scene }) => scene))),
        [],
      );
      await spanish.close();
    });

    await t.test(
      "a lab's question has letters and a count, and a code only where phones can reach the shop",
      async () => {
        await shop.call("PUT", "/v1/lab", {
          title: "<b>Lab</b>",
          question: "Who pays?",
          guesses: ["1. <i>Ana", "2. Ben"],
        });
        await shows(page, "#lab :is(h2, li > *, .room)", ["<b>Lab</b>", "A", "<i>Ana", "B", "Ben"]);
        const { poll } = await shop.get("/v1/audience?phone=one");
        await shop.call("POST", "/v1/poll/answers", { poll: poll.id, phone: "one", option: 1 });
        await shows(page, "#lab :is(.answered, small, .right, img)", "Answers: 1");

        // The test's shop has only a loopback address, so this tab is told that it has another.
        const projector = await page.context().newPage();
        await projector.route("**/assets/invitation.js", async (route) => {
          const response = await route.fetch();
          await route.fulfill({
            response,
            body: (await response.text()).replace("LOOPBACK.test(hostname)", "false"),
          });
        });
        await projector.goto("/explore");
        await shows(projector, "#lab .room p", [`${new URL(shop.url).host}/buy`, "Answers: 1"]);
        await projector.waitForFunction(() => document.querySelector("#lab img").naturalWidth > 0);
        await checkLayout(projector, "lab-question");
        await projector.close();

        await shop.call("PUT", "/v1/lab", {
          title: "<b>Lab</b>",
          question: "Who pays?",
          guesses: ["1. <i>Ana", "2. Ben"],
          why: "She clicks.",
          right: 0,
        });
        await shows(page, "#lab :is(.right span, small)", ["<i>Ana", "Votes: 0", "Votes: 1"]);
      },
    );

    const runLab = async (...args) =>
      assert.deepEqual(await once(shop.spawn("lab", ...args, "--no-pause", "--target", shop.url), "exit"), [
        0,
        null,
      ]);

    await t.test("lab 4 opens the log, and then its result", async () => {
      await Promise.all([runLab("4", "--lang", "es"), page.waitForURL(/#log$/)]);
      await shows(page, "#lab :is(.right b, .why)", /^B\|La respuesta correcta es/);
      await checkLayout(page, "lab-4");
    });

    await t.test("lab 5 shows its steps", async () => {
      await runLab("5", "--lang", "es");
      await shows(page, "#lab :is(.right span, small)", "los dos");
      await checkLayout(page, "lab-5");
      await checkAccessibility(page);
      for (const [first, check] of [
        ["Ben", "token"],
        ["Ana", "version"],
      ]) {
        await press(page, `con control, ${first} escribe antes`);
        await shows(
          page,
          "#lab :is(.handover, .check, .outcome)",
          new RegExp(`^The lock expires.*Refused by the ${check}[^?]*Sold once`),
        );
      }
      await checkLayout(page, "lab-5-steps", [PROJECTOR]);
    });

    await t.test("a lab that has ended does not take over another address", async () => {
      await runLab("6");
      await shows(page, "#lab td", /2 × 49.00 EUR/);
      await checkLayout(page, "lab-6");
      await openTab(page, "Money");
      await page.reload();
      await shows(page, "#views :is([aria-current=true], [href='#lab'])", ["Money", "Lab"]);
    });
  }));
