// The views "Seats" and "Money": what they show agrees with the audit, in both languages.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import test from "node:test";
import { checkEmpty, checkLane } from "./audited.mjs";
import { openTab, press, sendBuyers, shows, withShop } from "./browser.mjs";
import { checkSpanish } from "./english.mjs";
import { checkHalves } from "./halves.mjs";
import { checkAccessibility, checkLayout } from "./layout.mjs";
import { eventually } from "./shop.mjs";

const NAMES = ["<b>Ana", "María Fernanda Gutiérrez"];

test("seats and money", (t) =>
  withShop(async ({ shop, visit, present }) => {
    const page = await present({ reducedMotion: "no-preference" });
    assert.equal(page.url(), `${shop.url}/explore`, "the room can see the address bar");
    // A second screen without the token shows the same views in the other language and the other colours.
    const spanish = await visit("/explore?lang=es", { colorScheme: "dark" });
    /** @type {string[]} */
    const prompts = [];
    spanish.on("dialog", (dialog) => {
      prompts.push(dialog.message());
      return dialog.dismiss();
    });

    async function checkScreens(name) {
      await spanish.evaluate((hash) => {
        location.hash = hash;
      }, new URL(page.url()).hash);
      assert.equal(await page.textContent("#notice"), "");
      await checkLayout(page, `${name}-en`);
      await checkSpanish(spanish);
      await checkLayout(spanish, `${name}-es`);
      assert.deepEqual(prompts, [], "a guest who only watches is not asked for the token");
    }

    /** Returns how many seats two buyers got. */
    async function sellToRoom(strategy, name) {
      const lane = `.lane[aria-label=${strategy}]`;
      await press(page, name);
      await shows(page, `${lane} .status`, "The room buys.");
      const eventId = await shop.newestEvent();
      const order = { items: [{ event_id: eventId, quantity: 1 }], card: "card_ok" };
      await Promise.all(
        NAMES.map((buyer) =>
          shop.call("POST", "/v1/purchases", { buyer, ...order }, { "idempotency-key": randomUUID() }),
        ),
      );
      const { sold, capacity, available } = await shop.audit(eventId);
      const seats = capacity - available;
      assert.equal(sold, 2);
      await shows(page, `${lane} :is(.finding, .count)`, [
        seats === 1 ? "1 seat has several buyers" : "Tickets sold so far",
        sold,
      ]);
      for (const buyer of NAMES) await shows(page, `${lane} .names`, new RegExp(buyer));
      return seats;
    }

    await t.test("the page opens with empty seats, and without a footer", async () => {
      await checkEmpty(page);
      await page.locator("footer").waitFor({ state: "hidden" });
      assert.equal(await page.getByRole("link", { name: "Talk" }).getAttribute("href"), "/#continue");
      await checkLayout(page, "seats-empty");
    });

    await t.test("100 buyers want 10 seats", async () => {
      await page.getByLabel("Your guess").fill("12");
      await sendBuyers(page);
      assert((await checkLane(shop, page, "none")).oversold > 0);
      assert.equal((await checkLane(shop, page, "raft-unfenced")).sold, 10);
      await shows(page, ".lane[aria-label=raft-unfenced] .standing", /^90 are told/);
      await shows(page, ".lane .status", /Your guess: 12/);
      assert(
        !(await shop.get("/v1/events")).events.some(({ id }) => id.startsWith("probe")),
        "a hidden purchase",
      );
      await checkScreens("seats");
    });

    await t.test("the time line joins the buyers who read the same number", async () => {
      await openTab(page, "Time line");
      await press(page, "Slow motion");
      assert((await page.locator("#race-0 line.same").count()) > 0);
      assert.equal(await page.locator("#race-1 line.same").count(), 0);
      assert.equal(
        await page.evaluate(() => document.getAnimations().map((animation) => animation.finish()).length),
        2,
      );
      await checkScreens("timeline");
    });

    await t.test("each half runs another strategy alone, and the scores keep all rounds", async () => {
      await openTab(page, "Scores");
      for (const [at, strategy] of ["process", "atomic"].entries()) {
        await page.locator(".lane select").nth(at).selectOption(strategy);
        await sendBuyers(page.locator(".lane").nth(at), "Only this one");
        await checkLane(shop, page, strategy);
      }
      await shows(page, "#score-rows th", ["atomic", "process", "raft-unfenced", "none"]);
      await shows(page, "#score-rows tr:first-child td", [100, 10, 10, 0, "pass"]);
      await shows(page, "#score-rows tr:nth-child(3) a", "pass");
      await checkScreens("scores");
      await checkAccessibility(page);
    });

    await t.test("a sale to the room shows whole names, as text", async () => {
      await openTab(page, "Phones");
      await sellToRoom("none", "Sell to the room without a lock");
      assert.equal(await sellToRoom("raft-unfenced", "Sell to the room with the lock"), 2);
      await shows(page, ".lane[aria-label=none] .status", "This sale has ended.");
      await checkScreens("room");
      await openTab(page, "Time line");
      await shows(page, "#race-1 text", new RegExp(NAMES[1]));
      await openTab(page, "Close");
      await shows(page, "#seats section", "");
    });

    await t.test("double clicks are charged twice only without the lock", async () => {
      await openTab(page, "Money");
      await sendBuyers(page, "Send the double clicks");
      for (const { event_id: eventId, request } of (await shop.rounds()).slice(0, 2)) {
        const [audit, side] = [await shop.audit(eventId), `.side[data-strategy=${request.charge_strategy}]`];
        assert.equal(audit.double_charged > 0, request.charge_strategy === "none");
        await shows(page, `${side} [data-audit=double_charged]`, audit.double_charged);
        await shows(page, `${side} .status`, new RegExp(`Tickets sold: ${audit.sold}\\.`));
        await shows(page, `${side} .charge`, Array(audit.charged).fill("€49.00"));
        assert.equal(await page.locator(`${side} .bank-card`).count(), request.buyers);
        assert.equal(await page.locator(`${side} .twice`).count(), audit.double_charged);
      }
      await shows(page, ".side[data-strategy=raft-unfenced] :is(.title, .status)", [
        "With the lock",
        "Every buyer pays once. Tickets sold: 16.",
      ]);
    });

    await t.test("a guest sees the result, but no statement and no error", async () => {
      const rejection = spanish.waitForResponse("**/statements");
      await spanish.goto("/explore?lang=es#money");
      assert.equal((await rejection).status(), 401);
      const count = "#money [data-audit=double_charged]";
      await shows(spanish, count, await page.locator(count).allTextContents());
      await shows(spanish, "#money .charge", []);
      assert.equal(await spanish.textContent("#notice"), "");
      await checkScreens("money-guest");
    });

    await t.test("a unique constraint charges no card twice either", async () => {
      await page.selectOption("#money select", "unique");
      await sendBuyers(page, "Send the double clicks");
      const [{ request }] = await shop.rounds();
      assert.equal(request.charge_strategy, "unique");
      await shows(page, "#money .side:last-child :is(.title, .finding, .status)", [
        "With a unique constraint",
        "No card is charged twice",
        "Every buyer pays once. Tickets sold: 16.",
      ]);
      await checkScreens("money");
      await press(page, "Clear");
      await shows(page, ".side .title", ["Without protection", "With the lock"]);
      await eventually(async () => assert.deepEqual([await shop.armed(), await shop.rounds()], [[], []]));
    });

    await t.test("the audit shows the extra charges of a round's repeated requests", async () => {
      const round = { strategy: "atomic", payment_key: "fresh", capacity: 1, buyers: 2, retry_storm: true };
      await shop.call("POST", "/v1/rounds", round);
      await openTab(page, "Audit");
      await shows(page, "#audited [aria-pressed=true]", /fresh payment keys.*Extra charges: \d+/s);
      await shows(
        page,
        "#audited .finding",
        /^Extra charges after repeated requests, on a second event: \d+/,
      );
    });

    await t.test("the pictures hold the smallest, the largest and unknown sales", async () => {
      await checkHalves(page, "en");
      await checkHalves(spanish, "es");
    });
  }));
