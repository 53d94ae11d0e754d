// A presenter with a clicker and several tabs. The address is plain HTTP, as in a room's network.

import assert from "node:assert/strict";
import test from "node:test";
import en from "../public/talk/script/en.js";
import { PROJECTOR, button, press, shows, withShop } from "./browser.mjs";
import { checkLayout } from "./layout.mjs";
import { checkFigures, duplicate, play, pressKey, settled, standsBy } from "./talk.mjs";

const HOST = "room.example";

/** Presses a key, and returns whether the browser may act on it. A browser without a window never does. */
async function reachesBrowser(page, key) {
  await page.evaluate(() => {
    window.onkeydown = (event) => {
      window.lastKey = event;
    };
  });
  await page.keyboard.press(key);
  return page.evaluate(() => !window.lastKey.defaultPrevented);
}

test("a clicker and several tabs", (t) =>
  withShop(
    async ({ shop, visit }) => {
      const url = shop.url.replace("127.0.0.1", HOST);
      const page = await visit(`${url}/#token=${shop.token}`);
      await settled(page);
      const [notes] = await Promise.all([page.waitForEvent("popup"), press(page, "Presenter's notes")]);
      const isAt = (where, frame) => shows(where, "#line", en.race.frames[frame].line);
      await play(page, "race", 1);
      await isAt(notes, 1);

      await t.test("the start button enters full screen, and reloads neither window", async () => {
        for (const where of [notes, page]) {
          for (const key of ["F5", "Shift+F5"]) assert(!(await reachesBrowser(where, key)), key);
        }
        await page.waitForFunction(() => document.fullscreenElement);
        await page.evaluate(() => document.exitFullscreen());
        assert(await reachesBrowser(page, "Control+r"));
        await isAt(page, 1);
      });

      await t.test("the screen is black until the next key, which takes no step", async () => {
        for (const [where, key, next] of [
          [page, ".", "PageDown"],
          [notes, "b", "x"],
          [page, "b", "b"],
        ]) {
          await where.keyboard.press(key);
          await shows(notes, "#line", "The screen is black. Press any key.");
          assert.deepEqual(await page.locator("#black").boundingBox(), { x: 0, y: 0, ...PROJECTOR });
          await where.keyboard.press(next);
          await isAt(notes, 1);
          assert(await page.isHidden("#black"));
        }
      });

      await t.test("stray presses of Tab do not add up", async () => {
        for (const key of ["Tab", "Tab", "Tab", "b", "b", "Tab"]) await page.keyboard.press(key);
        await shows(page, ":focus", "Explanation");
      });

      await t.test("the notes follow the talk's language", async () => {
        for (const headings of ["Di|En la pantalla", "Say|On the screen"]) {
          await page.click("#language");
          await shows(notes, "h2", headings);
        }
        await isAt(notes, 1);
      });

      await t.test(
        "a clicker leaves “Show me the race” in both windows, and the notes explain it",
        async () => {
          for (const [where, key, beat] of [
            [page, "PageUp", "opening"],
            [page, "PageDown", "purchase"],
            [notes, "PageDown", "purchase"],
          ]) {
            await play(page, "opening");
            await press(page, "Show me the race");
            await button(notes, "Start the tour").waitFor();
            await shows(notes, "#say", /^Both halls/);
            await notes.reload();
            await shows(notes, "#say", /^Both halls/);
            await checkLayout(notes, "notes-race", [PROJECTOR]);
            await where.keyboard.press(key);
            await shows(notes, "#line", en[beat].frames[0].line);
          }
        },
      );

      await t.test("the timer keeps running on the title, until R resets it", async () => {
        const startedAt = () => page.evaluate(() => JSON.parse(sessionStorage.getItem("talk")).startedAt);
        const before = await startedAt();
        await play(page, "opening");
        await shows(notes, "#time", /^(?!0:00)/);
        assert.equal(await startedAt(), before);
        await notes.keyboard.press("r");
        await shows(notes, "#time", "0:00");
        await play(page, "race", 1);
      });

      await t.test("a duplicated tab stands by, takes over at the same step, and may be closed", async () => {
        const copy = await duplicate(page);
        await shows(copy, "#question", "Another tab has the talk");
        await checkLayout(copy, "talk-standby", [PROJECTOR]);
        await page.reload();
        await isAt(page, 1);
        await notes.keyboard.press("PageDown");
        await isAt(page, 2);

        await press(copy, "Present here");
        await standsBy(page);
        await isAt(copy, 2);
        await notes.keyboard.press("PageDown");
        await isAt(copy, 3);
        await isAt(notes, 3);
        await pressKey(copy);
        assert.deepEqual(await checkFigures(shop, copy), [2]);

        await play(copy, "purchase", 1);
        await copy.close();
        await pressKey(page);
        await shows(notes, "#line", en.purchase.frames[1].line);
      });

      await t.test(
        "the talk keeps its place after Explore, and after the presenting tab has left",
        async () => {
          const continues = (beat) => shows(page, "#line", en[beat].frames[1].line);
          await page.goto(`${url}/explore`);
          await page.getByRole("link", { name: "Talk" }).click();
          await continues("purchase");

          const waysBack = { race: () => page.reload(), purchase: () => notes.keyboard.press("PageDown") };
          for (const [beat, wayBack] of Object.entries(waysBack)) {
            const copy = await duplicate(page);
            await pressKey(copy);
            await standsBy(page);
            await play(copy, beat, 1);
            await copy.goto("about:blank");
            await copy.close();
            await page.waitForFunction(
              () => JSON.parse(localStorage.getItem("talk-record")).presentsUntil === 0,
            );
            await wayBack();
            await continues(beat);
          }
        },
      );

      await t.test(
        "after a crash, a new tab continues the talk, and an hour later it begins anew",
        async () => {
          // A tab that crashes cannot tell the others.
          const crash = async (tab) => {
            await tab.evaluate(() => {
              Storage.prototype.setItem = () => {};
            });
            await tab.close();
            return page.context().newPage();
          };
          const next = await crash(page);
          await next.goto(`${url}/#token=${shop.token}`);
          await standsBy(next);
          await pressKey(next);
          await shows(next, "#line", en.purchase.frames[1].line);

          const later = await crash(next);
          await later.addInitScript((time) => {
            Date.now = () => time;
          }, Date.now() + 3_600_000);
          await later.goto(`${url}/#token=${shop.token}`);
          await shows(later, "#line", en.opening.frames[0].line);
        },
      );
    },
    { flags: ["--allowed-hosts", HOST] },
  ));
