// "Show me the race", and where a visitor goes from there: on a laptop in English, and on a phone in Spanish.

import assert from "node:assert/strict";
import test from "node:test";
import { checkEmpty, checkLane, showRace } from "./audited.mjs";
import { PHONE, openTab, press, sendBuyers, shows, withShop } from "./browser.mjs";
import { checkSpanish } from "./english.mjs";
import { checkAccessibility, checkLayout } from "./layout.mjs";
import { play as playSteps } from "./scene.mjs";
import { eventually, whileSlow } from "./shop.mjs";
import { play, settled } from "./talk.mjs";

const LAPTOP = { width: 1366, height: 768 };
const CONTROLS = ":is(a, button, input, select):not(.sr)";
const NEXT_STEPS = ["Why does it happen?", "The same race about money"];

/** Waits until each of these elements is wholly on the screen. */
const isInSight = (locator, count) =>
  eventually(async () => {
    const seen = await locator.evaluateAll((all) =>
      all
        .map((element) => element.getBoundingClientRect())
        .map(
          ({ left, top, right, bottom }) =>
            left >= 0 && top >= 0 && right <= innerWidth && bottom <= innerHeight,
        ),
    );
    assert.deepEqual(seen, Array(count).fill(true));
  });

/**
 * Imitates the back/forward cache, which Playwright turns off: a page that was left still gets the message
 * that the stage was cleared, and is then reloaded.
 */
async function returnFromCache(page) {
  await page.evaluate(async () => {
    const { PAGE } = await import("/assets/live.js");
    dispatchEvent(new Event("pagehide"));
    // The newest channel gets a message last.
    const channel = new BroadcastChannel(PAGE);
    await new Promise((resolve) => {
      channel.onmessage = ({ data }) => data.name === "cleared" && resolve();
      fetch("/v1/stage", { method: "DELETE" });
    });
  });
  await page.reload();
}

test("the first click", (t) =>
  withShop(
    async ({ shop, visit }) => {
      const page = await visit("/explore#race", { viewport: LAPTOP });
      const phone = await visit("/explore?lang=es#race", { viewport: PHONE });
      const fits = (screen, name) => eventually(() => checkLayout(screen, name, [screen.viewportSize()]));
      const checkBothHalls = () =>
        Promise.all(["none", "raft-unfenced"].map((name) => checkLane(shop, page, name)));

      await t.test("without a result, the address of the result offers to send the buyers", async () => {
        for (const screen of [page, phone]) await screen.locator("#send-both").waitFor();
        await checkEmpty(page);
      });

      await t.test("the button leads to the two halls, the sentence and the next steps", async () => {
        await page.goto("/");
        await whileSlow(shop, "inventory", "300ms", () => showRace(shop, page));
        await shows(page, "#damage", /^Without a lock, the shop sold \d+ tickets instead of 10/);
        await shows(page, CONTROLS, ["Settings", "Talk", "API", "ES", "◐", ...NEXT_STEPS, "Run again"]);
        await fits(page, "result");
        await checkAccessibility(page);

        await phone.goto("/explore?lang=es#race");
        await shows(phone, "#damage", /^Sin bloqueo, se vendieron/);
        await isInSight(phone.locator(".lane .picture, #next-step, #settings, #run-again"), 5);
        await checkSpanish(phone);
        await fits(phone, "result-es");
      });

      await t.test("Run again replaces both results", async () => {
        await whileSlow(shop, "inventory", "50ms", () => sendBuyers(page, "Run again"));
        assert.equal((await shop.rounds()).length, 4);
        await checkBothHalls();
      });

      await t.test("only the seat lock protects the right hall, and gets the credit", async () => {
        const [{ request }] = await shop.rounds();
        assert.equal(request.strategy, "raft-unfenced");
        assert.equal(request.charge_strategy, "none");
        await shows(page, ".lane:last-child .status", "Every ticket has its own seat.");
      });

      await t.test("a lock that lets buyers share seats gets no credit", async () => {
        // The page restores a result from its history. This one is the left hall's, under the lock's name.
        const screen = await visit("/explore#seats");
        await checkLane(shop, screen, "none");
        await screen.evaluate(() => {
          addEventListener("click", (click) => click.preventDefault());
          document.querySelector("a[href='/#race']").click();
          const { rounds, sales } = history.state;
          const broken = {
            ...rounds[0],
            id: "broken",
            request: rounds[1].request,
            started_at: new Date().toISOString(),
          };
          history.replaceState({ rounds: [broken], sales }, "");
        });
        await screen.reload();
        await checkLane(shop, screen, "none");
        // A hall draws its caption only if it fits, and the two halls can differ in height.
        const damage = "[data-look=bad] :is(.finding, .count, .times)";
        const expected = await screen.locator(`.lane:first-child ${damage}`).allTextContents();
        assert.match(expected.join("|"), /^[^|]+\|\d+/, "the left hall has a finding and a count");
        await shows(screen, `.lane[aria-label=raft-unfenced] ${damage}`, expected);
        await shows(screen, ".lane:last-child .status", /^More tickets than seats|^Seats stay empty/);
        assert.equal(await screen.locator("#score-rows a").first().textContent(), "race reproduced");
        await screen.close();
      });

      await t.test("→ starts the tour, and the Back button returns to the result", async () => {
        await shows(page, "#again span", "Press → to start the tour.");
        await page.keyboard.press("ArrowRight");
        assert.equal((await settled(page)).beat, "purchase");
        await page.goBack();
        await checkBothHalls();
      });

      await t.test("each hall has its own title, and says what its number counts", async () => {
        await shows(page, ".lane .unit", ["tickets sold", "tickets sold"]);
        await shows(phone, ".lane .unit", ["vendidos", "vendidos"]);
        await shows(page, ".lane .title", ["Without a lock", "With the lock"]);
        await shows(phone, ".lane .title", ["Sin bloqueo", "Con el bloqueo"]);
        await phone.goto("/explore?lang=es#seats");
        await phone.locator(".lane select").first().selectOption("process");
        await phone.locator(".lane select").last().selectOption("raft");
        await shows(phone, ".lane .title", ["Con «process»", "Con bloqueo y control"]);
      });

      await t.test(
        "the settings are one click away, and ask for a guess only without its answer",
        async () => {
          await openTab(page, "Settings");
          await shows(page, "#views [aria-current=true], #send label", ["Seats", "Seats ", "Buyers "]);
          await checkBothHalls();
          await fits(page, "settings");
          // Here → only moves the cursor.
          await page.getByRole("spinbutton", { name: "Buyers" }).press("ArrowRight");
          await page.getByRole("spinbutton", { name: "Buyers" }).fill("50");
          await page.getByLabel("Your guess").waitFor();
          await page.goBack();
        },
      );

      await t.test("the result outlasts its explanation and a reload, but not Clear", async () => {
        const readHalls = () => page.locator(".lane .picture, .lane .status, #damage").allTextContents();
        await checkBothHalls();
        const before = await readHalls();
        // "Buy" puts its event into the address, which must not remove the result.
        await page.evaluate(() => location.assign("#sale"));
        await shows(page, "#events", /^Opening gala/);
        await press(page, "Buy");
        await shows(page, "#responses li", /^20/);
        await page.goBack();

        await openTab(page, "Why does it happen?");
        await settled(page);
        await page.getByRole("button", { name: "Let Ana read" }).click();
        await page.locator("#slide[data-frame='1']").waitFor();
        assert.deepEqual(await shop.rounds(), []);
        for (const load of [() => page.goBack(), () => page.reload(), () => returnFromCache(page)]) {
          await load();
          await page.locator("#chip-leader").waitFor({ state: "attached" });
          await eventually(async () => assert.deepEqual(await readHalls(), before));
          await shows(page, "#next-step a", NEXT_STEPS);
        }
        await openTab(page, "Settings");
        await press(page, "Clear");
        await checkEmpty(page);
        await shows(page, ".lane .title", ["Without a lock", "With the lock"]);
      });

      await t.test("the tab “Raft log” keeps its address, and fits a small phone", async () => {
        await page.goto("/#log");
        await shows(page, "#views [aria-current=true]", "Raft log");
        await phone.goto("/explore?lang=es#log");
        await shows(phone, "#views [aria-current=true]", "Registro Raft");
        await phone.setViewportSize({ width: 320, height: 568 });
        await isInSight(phone.locator("#views a:visible"), 7);
        await phone.setViewportSize(PHONE);
      });

      await t.test("on a phone, Step by step shows both buyers and their buttons", async () => {
        await phone.goto("/explore?lang=es#steps");
        await playSteps(phone, "AABBBBBAAA");
        await phone.locator("#steps .outcome").waitFor();
        await isInSight(phone.locator("#steps .actor button"), 2);
        // At a readable size, the picture is longer than the screen. It must still fit its width.
        const { x, width } = await phone.locator("#steps .picture").boundingBox();
        assert(x >= 0 && x + width <= phone.viewportSize().width);
        await shows(phone, "#steps .picture", /Ana.*Ben/);
        await fits(phone, "steps-es");
      });

      await t.test("the options of the guess take no click, so they have no button's frame", async () => {
        await page.goto("/");
        await play(page, "guess");
        const option = page.locator("#picture g", { has: page.getByText("11 to 20") });
        assert.equal(await option.locator(":not(text)").count(), 0);
        await shows(page, "#picture .t46", ["A)", "10 at most", "B)", "11 to 20", "C)", "Over 20"]);
        await page.goto("/explore");
      });

      await t.test("Play along has a way back to the same slide, and a guest has none", async () => {
        await phone.goto("/buy");
        await shows(phone, "header a", "EN");
        await phone.goto("/");
        await play(phone, "mutex");
        await openTab(phone, "Participa");
        await phone.waitForURL("**/buy#from-talk");
        await fits(phone, "play-along-es");
        await openTab(phone, "Volver a la charla");
        assert.equal((await settled(phone)).beat, "mutex");
      });
    },
    { makesToken: true },
  ));
