// What can happen during a talk: wrong keys, reloads, a race that does not occur, and a shop that stops.

import assert from "node:assert/strict";
import test from "node:test";
import en from "../public/talk/script/en.js";
import { PHONE, PROJECTOR, press, shows, withShop } from "./browser.mjs";
import { checkAccessibility, checkLayout } from "./layout.mjs";
import { eventually, whileSlow } from "./shop.mjs";
import { checkFigures, checkNothingIsLeft, play, pressKey, settled } from "./talk.mjs";

const KEYS = [
  "ArrowRight",
  "ArrowRight",
  "ArrowDown",
  "PageDown",
  "Space",
  "Space",
  "ArrowLeft",
  "PageUp",
  "s",
  "r",
];
const LOST = {
  en: ["The connection to the shop was lost during this step.", "Try again"],
  es: ["Se perdió la conexión con la tienda durante este paso.", "Reintentar"],
};

const looksOfHalls = (page) =>
  page.locator("#picture .half").evaluateAll((halves) => halves.map((half) => half.dataset.look));

test("mishaps of the talk", (t) =>
  withShop(async ({ shop, visit }) => {
    const page = await visit(`/#token=${shop.token}`);
    await settled(page);
    const isBack = () => eventually(async () => assert.equal((await settled(page)).state, "ready"));

    await t.test("a visitor reads the explanation, is told how to get in, and changes nothing", async () => {
      const visitor = await visit("/#race", { screen: { width: 1920, height: 1080 } });
      await shows(visitor, "#line", /open the link “for the presenter”/);
      await shows(visitor, "#explanation", en.race.frames[0].notes);
      await checkLayout(visitor, "talk-visitor", [PHONE, PROJECTOR]);
      await checkAccessibility(visitor);
      assert.equal((await pressKey(visitor)).beat, "mutex", "without phones, their beat is left out");
      await checkNothingIsLeft(shop);
      await play(visitor, "purchase");
      visitor.once("dialog", (dialog) => dialog.accept(shop.token));
      await press(visitor, "Enter the token");
      await shows(visitor, "#line", en.purchase.frames[0].line);
      await visitor.evaluate(() => {
        location.hash = "money";
      });
      await visitor.waitForURL("/explore#money");
      await visitor.context().close();
    });

    await t.test(
      "on SQLite, the link to the transaction leads to its table, which needs no token and has no earlier frame",
      async () => {
        const visitor = await visit("/#transaction");
        await shows(visitor, "#line", en.transaction.frames.at(-1).line);
        assert.equal((await pressKey(visitor, "ArrowLeft")).beat, "mutex");
        await shows(visitor, "#line", /open the link/);
        assert.equal((await pressKey(visitor)).line, en.transaction.frames.at(-1).line);
        await visitor.context().close();
      },
    );

    await t.test(
      "the notes follow the talk and move it, and a reload keeps the waiting requests",
      async () => {
        const [notes] = await Promise.all([
          page.context().waitForEvent("page"),
          press(page, "Presenter's notes"),
        ]);
        await play(page, "race", 2);
        await shows(notes, "#say", en.race.frames[2].notes);
        await page.reload();
        assert.equal((await settled(page)).frame, 2);
        await notes.keyboard.press("PageDown");
        await shows(notes, "#say", en.race.frames[3].notes);
        await shows(notes, "#time", /^(?!0:00)\d+:\d\d$/);
        await checkLayout(notes, "talk-notes", [PROJECTOR]);
        await checkAccessibility(notes);
        await pressKey(page, "Space");
        await page.getByRole("link", { name: "Explore" }).click();
        await shows(notes, "#line", "The talk is not on the screen.");
        await page.goBack();
        await shows(notes, "#line", en.race.frames[4].line);
        await notes.close();
        assert.deepEqual(await checkFigures(shop, page), [2]);
      },
    );

    await t.test("a race that does not happen gets another try, and no lesson", async () => {
      const withLock = (route) =>
        route.continue({ postData: { ...route.request().postDataJSON(), strategy: "raft", buyers: 12 } });
      await page.route("**/v1/rounds", withLock);
      await play(page, "mutex");
      const { line, key } = await pressKey(page);
      assert.match(`${line} ${key}`, /^The race did no harm.*Try again$/);
      assert.deepEqual(await checkFigures(shop, page), [10]);
      assert.equal((await shop.get("/v1/audience")).poll.right, 0, "the right answer comes from the run");
      await checkLayout(page, "talk-no-race", [PROJECTOR]);
      assert.equal((await pressKey(page)).key, "Skip this part");
      await page.unroute("**/v1/rounds");
    });

    await t.test("only the hall with the lock can pass, and only after a race", async () => {
      const sellTo = async (buyers) => {
        await page.keyboard.press("ArrowRight");
        const eventId = await shop.newestEvent();
        // With the lock, the second purchase is rejected.
        await Promise.allSettled(Array.from({ length: buyers }, () => shop.buy(eventId)));
        return settled(page);
      };
      await play(page, "room", 1);
      assert.match((await sellTo(1)).line, /^Only one phone/);
      assert.equal((await looksOfHalls(page))[0], "unsure");
      await checkLayout(page, "talk-room-alone", [PROJECTOR]);

      await pressKey(page);
      await sellTo(2);
      await pressKey(page);
      await sellTo(2);
      assert.deepEqual(await looksOfHalls(page), ["bad", "good"]);
    });

    await t.test(
      "the room's tickets are counted when it has bought, and one buyer does not prove the lock",
      async () => {
        for (const buyers of [2, 1]) {
          await (buyers === 2 ? play(page, "room", 1) : pressKey(page));
          await page.keyboard.press("ArrowRight");
          const eventId = await shop.newestEvent();
          await Promise.all(Array.from({ length: buyers }, () => shop.buy(eventId)));
          await settled(page);
        }
        assert.match((await settled(page)).line, /^Only one phone/);
        assert.deepEqual(await looksOfHalls(page), ["bad", "unsure"]);
        assert.equal((await pressKey(page)).frame, 3, "another try keeps the first sale");
        await shop.call("DELETE", "/v1/stage");
        await shows(page, "#line", /^This part was interrupted/);
      },
    );

    await t.test("a phone answers again if the shop has lost the poll", async () => {
      const phone = await visit("/buy", { viewport: PHONE });
      const isAnswered = () =>
        eventually(async () => assert.equal((await shop.get("/v1/audience")).poll.answered, 1));
      await play(page, "guess");
      await phone.click('[data-option="2"]');
      await isAnswered();
      await shop.call("DELETE", "/v1/stage");
      await page.reload();
      await isAnswered();
      await phone.context().close();
    });

    await t.test(
      "a jump from the guess to its answer keeps the votes, also if it loads the page",
      async () => {
        const phone = await visit("/buy", { viewport: PHONE });
        for (const address of ["/#oversold", "/?lang=en#oversold"]) {
          // The phone must not vote in the poll before.
          await play(page, "opening");
          await checkNothingIsLeft(shop);
          await shows(phone, "[data-option]", []);
          await play(page, "guess");
          await phone.click('[data-option="0"]');
          await shows(page, "#corner b", /^1 of/);
          await page.goto(address);
          await shows(page, "#line", en.oversold.frames[0].line);
          await whileSlow(shop, "inventory", "50ms", () => pressKey(page));
          await shows(page, "#corner p", ["0 of 1", "guessed right"]);
          await shows(phone, "#verdict", /wrong/);
        }
        await phone.context().close();
      },
    );

    await t.test("a step is tried again after each interruption", async () => {
      await play(page, "race");
      for (const time of ["first", "second"]) {
        assert.equal((await pressKey(page)).frame, 1);
        await shop.call("DELETE", "/v1/stage");
        await shows(page, "#line", /^This part was interrupted/);
        assert.equal((await settled(page)).key, "Try again", `the ${time} time`);
      }
    });

    await t.test("after each restart, the slide says that the connection was lost, and retries", async () => {
      await play(page, "purchase");
      for (const language of ["es", "en"]) {
        await shop.stop();
        await pressKey(page);
        await shows(page, "#line, #key", /^(No answer.*running\?\|Try again|.*\?\|Reintentar)$/);
        await shop.run();
        await shows(page, "#line", /^(The connection|Se perdió)/);
        await page.click("#language");
        await shows(page, "#line, #key", LOST[language]);
      }
      assert.equal((await pressKey(page)).line, en.purchase.frames[1].line);
    });

    await t.test("the lesson about Raft waits until the old leader has copied the whole log", async () => {
      await play(page, "leader", 2);
      const cut = Number((await shop.armed())[0].split("/")[1]);
      let lateReadings = 10;
      await page.route("**/v1/cluster/log*", async (route) => {
        const json = await shop.get(route.request().url());
        const newestTerm = Math.max(...json.nodes.flatMap(({ entries }) => entries.map(({ term }) => term)));
        const { entries } = json.nodes.find(({ id }) => id === cut);
        const grant = entries.findIndex(({ term, action }) => term === newestTerm && action?.token);
        if (grant >= 0 && lateReadings-- > 0) entries.splice(grant);
        await route.fulfill({ json });
      });
      assert.equal((await pressKey(page)).line, en.leader.frames[3].line);
      await page.unroute("**/v1/cluster/log*");
      await shows(page, "#picture", /3 copies/);
    });

    await t.test("leaving a beat ends its fault and its waiting requests", async () => {
      await play(page, "leader", 2);
      assert.equal((await shop.armed()).length, 1);
      await pressKey(page, "ArrowLeft");
      await checkNothingIsLeft(shop);
      await play(page, "paused", 1);
      const { event_id: eventId } = await shop.scene();
      await pressKey(page, "s");
      await checkNothingIsLeft(shop);
      assert.equal((await shop.audit(eventId)).purchases.pending, 0);
    });

    await t.test(
      "after random keys, reloads and a restart of the shop, nothing is left and the next beat is true",
      async () => {
        let seed = Number(process.env.SEED ?? 1);
        const below = (end) => (seed = (seed * 48271) % 2147483647) % end;
        for (const beat of Object.keys(en)) {
          await play(page, beat);
          for (let turn = 0; turn < 6; turn++) {
            await (below(12)
              ? page.keyboard.press(KEYS[below(KEYS.length)])
              : page.reload().then(() => settled(page)));
            // The pause is part of the random input: it decides which request the next key interrupts.
            await page.waitForTimeout(below(250));
          }
          if (beat !== "statement") continue;
          await play(page, "race", 1);
          await shop.stop();
          await pressKey(page);
          await shows(page, "#line, #key", ["No answer. Is the shop still running?", "Try again"]);
          await shop.run();
          await pressKey(page);
          await isBack();
        }
        await play(page, "opening");
        await checkNothingIsLeft(shop);
        assert.equal((await play(page, "statement", 2)).line, en.statement.frames[2].line);
        assert.deepEqual(await checkFigures(shop, page), [1]);
      },
    );

    await t.test(
      "leaving the talk for Explore ends its waiting requests and its poll, and another try has the answers",
      async () => {
        const poll = async () => (await shop.get("/v1/audience")).poll;
        await play(page, "race", 3);
        await eventually(async () => assert(await poll()));
        await shop.call("POST", "/v1/poll/answers", { poll: (await poll()).id, phone: "asleep", option: 1 });
        await page.getByRole("link", { name: "Explore" }).click();
        await checkNothingIsLeft(shop);

        await page.goBack();
        await shows(page, "#line", /^This part was interrupted/);
        for (const frame of [1, 2, 3, 4]) assert.equal((await pressKey(page)).frame, frame);
        assert.deepEqual((await poll()).tally, [0, 1]);
      },
    );
  }));
