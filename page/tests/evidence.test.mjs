// The slides and "Audit" show the judge's verdict, and their sentences come from the records.

import assert from "node:assert/strict";
import test from "node:test";
import { PHONE, PROJECTOR, openTab, press, sendBuyers, shows, withShop } from "./browser.mjs";
import { checkSpanish } from "./english.mjs";
import { checkLayout } from "./layout.mjs";
import { play as step } from "./scene.mjs";
import { eventually } from "./shop.mjs";
import { play, pressKey, settled } from "./talk.mjs";

const entryOf = (eventId) => `#audited [value="${eventId}"]`;
const OUTCOME = "#picture .outcome text";

test("the talk shows what the records say", (t) =>
  withShop(async ({ shop, visit }) => {
    const page = await visit(`/#token=${shop.token}`);
    await settled(page);
    /** Checks the slide, and then the same one in Spanish. */
    async function checkSlide(name) {
      await checkLayout(page, name, [PROJECTOR]);
      const { hash } = new URL(page.url());
      await page.goto(`/?lang=es${hash}`);
      await settled(page);
      await checkSpanish(page);
      await checkLayout(page, `${name}-es`, [PROJECTOR]);
      await page.goto(`/?lang=en${hash}`);
      await settled(page);
    }

    await t.test("a phone that buys after the ticket is gone proves no lock, also in Audit", async () => {
      await play(page, "room", 1);
      const unlocked = await shop.newestEvent();
      await Promise.all([shop.buy(unlocked), shop.buy(unlocked)]);
      await pressKey(page);
      await pressKey(page);
      const locked = await shop.newestEvent();
      await shop.buy(locked);
      await assert.rejects(shop.buy(locked), /sold-out/);

      assert.match((await pressKey(page)).line, /^Only one phone/);
      await shows(page, "#picture [data-look=unsure] .finding", "Race not reproduced");
      const audit = await visit("/explore#audit");
      await shows(audit, `${entryOf(locked)} .verdict`, "race not reproduced");
      await shows(audit, `${entryOf(unlocked)} .verdict`, "fail");
      await checkLayout(audit, "evidence-room-audit", [PROJECTOR]);
      await audit.context().close();
      await checkSlide("evidence-room");
    });

    await t.test("a question that is asked again counts once on a phone", async () => {
      const phone = await visit("/buy", { viewport: PHONE });
      for (const [option, score] of ["0 of 1", "1 of 1"].entries()) {
        await play(page, "statement", 1);
        await phone.click(`#question [data-option="${1 - option}"]`);
        await shows(phone, "#choice", /^You chose/);
        await pressKey(page);
        await shows(phone, "#score", score);
      }
      await phone.context().close();
    });

    for (const [beat, presses] of Object.entries({ race: 3, paused: 2 })) {
      await t.test(`the shop stops while Ana waits in /#${beat}`, async () => {
        await play(page, beat, presses);
        const { event_id: eventId } = await shop.scene();
        await shop.stop();
        await shop.run();

        await shows(page, "#line", /^This part was interrupted/);
        // Her request usually writes during the shutdown. Otherwise it is resumed, and finds no seat.
        const { sold } = await shop.audit(eventId);
        await shows(page, OUTCOME, sold === 2 ? /^Sold twice\|2 tickets/ : /\|Sold once\|1 ticket.*unknown$/);
        await shows(page, "#picture .outcome .good", []);
        await checkSlide(`evidence-${beat}-stopped`);
      });
    }

    await t.test("a third charge is drawn and named", async () => {
      await play(page, "lost-reply", 1);
      await page.evaluate(() => {
        // The visit is all that the page keeps of its slide.
        const addCharge = (_, value) =>
          value?.charges ? { ...value, charges: [...value.charges, value.charges[0]] } : value;
        addEventListener("pagehide", () => {
          for (const [name, text] of Object.entries(sessionStorage).filter(([, it]) =>
            it.includes("charges"),
          )) {
            sessionStorage.setItem(name, JSON.stringify(JSON.parse(text, addCharge)));
          }
        });
      });
      await page.reload();
      await shows(page, "[data-look=bad] :is(.finding, .count, .charge)", [
        "Ana pays 3 times",
        3,
        "€49.00",
        "2 × €49.00",
      ]);
      await checkSlide("evidence-three-charges");
    });

    await t.test("only a round's buyers get another name", async () => {
      const names = await page.evaluate(async () =>
        ["burst-1-yo", "burst-1-0123456789ab"].map((await import("/assets/words.js")).nameOf),
      );
      assert.deepEqual(names, ["burst-1-yo", "Ben"]);
    });

    await t.test(
      "the result of the race obeys B and S in the notes, and a reload does not count up",
      async () => {
        await play(page, "opening");
        await page.emulateMedia({ reducedMotion: "no-preference" });
        const [notes] = await Promise.all([
          page.context().waitForEvent("page"),
          press(page, "Presenter's notes"),
        ]);
        await page.click("#show-race");
        await shows(page, ".lane [data-look=good] .count", 10);
        const counts = await page.locator(".lane .count").allTextContents();

        await page.addInitScript(() => {
          window.seen = new Set();
          const note = () =>
            document.querySelectorAll(".lane .count").forEach((it) => window.seen.add(it.textContent));
          new MutationObserver(note).observe(document, {
            subtree: true,
            childList: true,
            characterData: true,
          });
        });
        await page.reload();
        await shows(page, ".lane .count", counts);
        assert.deepEqual(
          (await page.evaluate(() => [...window.seen])).filter((it) => !["?", ...counts].includes(it)),
          [],
        );

        const cover = () =>
          page.evaluate(() => getComputedStyle(document.documentElement, "::after").backgroundColor);
        await notes.keyboard.press("b");
        await eventually(async () => assert.equal(await cover(), "rgb(0, 0, 0)"));
        await notes.keyboard.press("s");
        await eventually(async () => assert.notEqual(await cover(), "rgb(0, 0, 0)"));
        await Promise.all([page.waitForURL(/#purchase$/), notes.keyboard.press("s")]);
      },
    );
  }));

test("Explore shows what the judge says", (t) =>
  withShop(async ({ shop, visit, present }) => {
    const page = await present();
    const spanish = await visit("/explore?lang=es#steps");

    await t.test("Distance leaves the halls of Seats alone", async () => {
      await page.getByRole("spinbutton", { name: "Buyers" }).fill("12");
      await sendBuyers(page);
      const readHalls = () =>
        page.locator(".lane [data-event]").evaluateAll((all) => all.map((it) => it.dataset.event));
      const expected = (await shop.rounds()).map((round) => round.event_id).reverse();
      await openTab(page, "Distance");
      await sendBuyers(page, "Measure");
      assert.equal((await shop.rounds()).length, 4);
      await openTab(page, "Scores");
      await shows(page, "#score-rows th", ["raft-unfenced", "none"]);
      await eventually(async () => assert.deepEqual(await readHalls(), expected));
    });

    await t.test("a scene without a race is not green", async () => {
      await openTab(page, "Step by step");
      await step(page, "AAAAAB", { protection: "raft-unfenced" });
      await shows(
        page,
        "#result[data-look=unsure]",
        "No: the seat was sold once. But the two purchases did not race.",
      );
      await shows(page, "#steps .outcome .good", []);
      await shows(spanish, "#result", /no compitieron/);
      await checkLayout(page, "evidence-no-race");
      await checkLayout(spanish, "evidence-no-race-es");
    });

    await t.test("an interrupted scene has no verdict, and hides no damage", async () => {
      await step(page, "AABBBBBAAA", { protection: "none" });
      await shows(page, "#result", /^Yes/);
      const { event_id: oversold } = await shop.scene();
      await step(page, "AAAAABBB", { protection: "database" });
      await step(page, "AA", { protection: "none" });
      const { event_id: interrupted } = await shop.scene();
      await press(page, "Reset");

      await openTab(page, "Audit");
      await shows(page, `${entryOf(interrupted)} .verdict`, "records agree");
      await shows(page, `${entryOf(oversold)} .verdict`, "fail");
      await checkLayout(page, "evidence-audit");
      await spanish.goto("/explore?lang=es#audit");
      await shows(spanish, `${entryOf(interrupted)} .verdict`, "registros coherentes");
      await checkSpanish(spanish);
      await checkLayout(spanish, "evidence-audit-es");
    });
  }));
