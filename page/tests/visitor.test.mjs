// A visitor who is alone with the shop: one click shows the race, and no order of her next clicks misleads her.

import assert from "node:assert/strict";
import test from "node:test";
import { checkEmpty, showRace } from "./audited.mjs";
import { button, openTab, press, sendBuyers, shows, withShop } from "./browser.mjs";
import { checkSpanish } from "./english.mjs";
import { checkAccessibility, checkLayout } from "./layout.mjs";
import { play as playSteps } from "./scene.mjs";
import { eventually, whileSlow } from "./shop.mjs";
import { play, pressKey, settled } from "./talk.mjs";

const GALA = "example-gala";
const AGAIN = "Buy again, as a new order";
const TABS = ["Seats", "Money", "Raft log", "Step by step", "Buy", "Locks", "Audit"];
const OPENED = "#audited [aria-pressed=true] b";
const BOTH_SIDES = ["Many buyers (no seat lock)", "fail", "Many buyers (seat lock alone)", "pass"];
/** As under `cargo run`. */
const WITHOUT_TOKEN = { makesToken: true };

const fits = (page, name) => eventually(() => checkLayout(page, name));

/** A double click whose first half has taken effect before the second, as with a hand on a fast shop. */
async function doubleClick(control, tookEffect) {
  const { mouse } = control.page();
  await control.click();
  await tookEffect();
  await mouse.down({ clickCount: 2 });
  await mouse.up({ clickCount: 2 });
}

test("the first and the last slide", (t) =>
  withShop(async ({ shop, visit }) => {
    const page = await visit("/explore#seats");

    await t.test("no link starts a round, and a failed start leaves the tour", async () => {
      await checkEmpty(page);
      await shows(page, "#next-step", []);
      await page.goto("/");
      await shows(page, "footer button", ["Show me the race", "Take the ten-minute tour"]);
      await fits(page, "first");
      await page.route("**/v1/rounds", (route) => route.abort(), { times: 1 });
      await press(page, "Show me the race");
      await shows(page, "#line", /^The connection to the shop was lost/);
      const { beat, state } = await pressKey(page);
      assert.deepEqual([beat, state], ["purchase", "ready"]);
      assert.deepEqual(await shop.rounds(), []);
    });

    await t.test("a double click takes one step of the talk", async () => {
      await play(page, "race");
      await doubleClick(page.locator("#key svg"), () => settled(page));
      assert.equal((await settled(page)).frame, 1);
    });

    await t.test("the race runs once, also after a double click, a reload and the Back button", async () => {
      await play(page, "opening");
      await showRace(shop, page, () => page.dblclick("#show-race"));
      await page.reload();
      await page.goBack();
      assert.equal((await settled(page)).state, "ready");
      assert.equal((await shop.rounds()).length, 2);
    });

    await t.test("the cards of the last slide have their commands and their link", async () => {
      await play(page, "closing", 1);
      await shows(page, ".next-steps code", /^cargo run -- workshop.*loadtest race --help$/);
      await fits(page, "last");
      await openTab(page, "Open “Step by step”");
      await shows(page, "#views [aria-current=true]", "Step by step");
    });
  }, WITHOUT_TOKEN));

test("a visitor's clicks in Explore", (t) =>
  withShop(async ({ shop, visit }) => {
    const page = await visit("/explore#audit");
    const offersGala = () => eventually(async () => assert.equal(await page.inputValue("#events"), GALA));
    async function checkGala(purchases) {
      const { sold, charged } = await shop.audit(GALA);
      assert.deepEqual({ sold, charged }, { sold: purchases, charged: purchases });
    }

    await t.test("Audit waits for the buyers, and then names both sides with the damage", async () => {
      await shows(page, "#audit-state", /^Nothing was sold yet/);
      await openTab(page, "Seats");
      await whileSlow(shop, "inventory", "300ms", async () => {
        await press(page, "Send the buyers");
        await openTab(page, "Audit");
        await page.locator("#report").waitFor();
        assert.deepEqual(await page.locator("#audited b").allTextContents(), BOTH_SIDES);
      });
      const { sold, oversold } = (await shop.rounds())[1].result;
      await shows(page, "#audited .finding", [
        `Seats: 10. Sold: ${sold}. Oversold: ${oversold}.`,
        "Seats: 10. Sold: 10. No damage.",
      ]);
      await shows(page, "#promises [data-look=bad] summary", /No more tickets than seats/);
      await fits(page, "audit-both");
      await checkAccessibility(page);
      await page.locator("#audited button").last().click();
      await shows(page, "#audit-figures dd", /^10 \/ 10/);
    });

    await t.test(
      "a title blames only a protection that its event names and that fits the damage",
      async () => {
        const oversold = { invariants: { I2: { verdict: "fail" } } };
        const byRace = { invariants: {}, double_charged: 1, charged_by_retries: 0 };
        const byRetry = { ...byRace, charged_by_retries: 1 };
        const settings = "seats=raft-unfenced charges=none keys=fresh";
        for (const [suffix, report, expected] of [
          ["", byRace, "A round"],
          [`: sale ${settings}`, byRace, "Many buyers (no checkout lock)"],
          [`: sale ${settings}`, byRetry, "Many buyers (fresh payment keys)"],
          [`: double-click ${settings}`, oversold, "Double clicks (seat lock alone)"],
          [`: delivered-twice ${settings}`, byRace, "Payments sent twice (no billing lock)"],
        ]) {
          const title = await page.evaluate(
            async (args) => (await import("/assets/explore/catalog.js")).titleOf(...args),
            [{ id: "round0-a-1", name: `Round 1 raft-unfenced a${suffix}` }, report],
          );
          assert.equal(title, expected);
        }
      },
    );

    await t.test("of a load test's three sides, Audit puts the unprotected one first", async () => {
      const events = ["raft", "raft-unfenced", "none"].map((name) => ({
        id: `round0-${name}-1`,
        name: `Round 1 raft a: double-click seats=raft charges=${name} keys=stable`,
        sold: 1,
      }));
      const listed = await page.evaluate(
        async (events) => (await import("/assets/explore/catalog.js")).lastExperiments(events, [], []),
        events,
      );
      assert.deepEqual(listed, [[events[2], events[0]], [events[1]]]);
    });

    await t.test("of a sale's events, Audit keeps the most damaged one", async () => {
      const events = [4, 6, 5].map((sold, at) => ({
        id: `round${at}-a-1`,
        name: "Round 1 none a: sale seats=none charges=none keys=stable",
        capacity: 4,
        available: 0,
        held: 0,
        sold,
      }));
      const result = await page.evaluate(async (events) => {
        const { lastExperiments, isOneOfSeveral } = await import("/assets/explore/catalog.js");
        return [lastExperiments(events, [], []), isOneOfSeveral(events[1], events)];
      }, events);
      assert.deepEqual(result, [[[events[1]]], true]);
    });

    await t.test("a line below the halls leads to the cause, and to the money", async () => {
      await openTab(page, "Seats");
      await shows(page, "#damage", /^Without a lock, the shop sold \d+ tickets instead of 10/);
      await fits(page, "next-step");
      await openTab(page, "Why does it happen?");
      assert.equal((await settled(page)).beat, "race");
      await page.goBack();
      await openTab(page, "The same race about money");
      await shows(page, "#views [aria-current=true]", "Money");
    });

    await t.test("each tab is right after each other one", async () => {
      const checks = {
        Seats: () => shows(page, ".lane .finding", /too many\|One ticket per seat/),
        Buy: offersGala,
        Audit: () => shows(page, "#audited b", BOTH_SIDES),
      };
      const pairs = TABS.flatMap((first, at) => TABS.slice(at + 1).map((second) => [first, second, first]));
      for (const tab of pairs.flat()) {
        await openTab(page, tab);
        await shows(page, "#views [aria-current=true], #notice", tab);
        await checks[tab]?.();
      }
    });

    await t.test("Buy offers free seats, also after a score, and sets the experiments apart", async () => {
      await shop.buy("example-last-ticket");
      await page.goto("/explore#scores");
      await page.locator("#score-rows a").first().click();
      await shows(page, OPENED, BOTH_SIDES.slice(2));
      await openTab(page, "Buy");
      await shows(page, "#events", /^The last ticket · 1 seatOpening gala · 100 seatsMany.*alone.*no seat/);
      assert.equal(await page.locator("#events optgroup option").count(), 2);
      await offersGala();
      await shows(page, "#stock-words", "100 of 100 left · €49.00");
    });

    await t.test("a double click on Buy gives one ticket and one charge, and says why", async () => {
      await page.getByLabel("Buyer", { exact: true }).fill("<i>Ana</i>");
      await button(page, "Buy").dblclick();
      await shows(
        page,
        "#repeated",
        /^2 requests, one purchase: they had the same purchase key.*processed it only once.$/,
      );
      await shows(page, ".ticket[data-look=good] p > *", ["Your ticket · €49.00", "Seat 1", "<i>Ana</i>"]);
      await shows(page, "#stock-words", "99 of 100 left · €49.00");
      await checkGala(1);
      await fits(page, "ticket");
      await checkAccessibility(page);
    });

    await t.test("a second purchase takes one click, and a double click makes no third", async () => {
      await doubleClick(button(page, AGAIN), () => shows(page, ".ticket b, #repeated", "Your seat"));
      await press(page, "Buy");
      await shows(page, "#repeated", /^2 requests, one purchase/);
      await checkGala(2);
    });

    await t.test("Audit follows a purchase to its end, and keeps the damage in sight", async () => {
      await shop.call("PUT", "/v1/faults/gateway.before-charge", { effect: "error=503" });
      await press(page, AGAIN);
      await shows(page, "#stock-held", 1);
      await openTab(page, "Audit");
      await shows(page, OPENED, ["Opening gala", "unknown"]);
      await shop.call("DELETE", "/v1/faults/gateway.before-charge");
      await shows(page, "#audited b", [...BOTH_SIDES, "Opening gala", "pass"]);
    });

    await t.test("an unknown id leaves the list of Audit as it was", async () => {
      await page.fill("#audit-form input", "typo");
      // The notice disappears after ten seconds.
      await eventually(async () => {
        await press(page, "Run the audit");
        await page.locator("#report").waitFor();
        assert.equal(await page.textContent("#notice"), "No event has the id “typo”.");
      });
      await shows(page, "#audited b", [...BOTH_SIDES, "Opening gala", "pass"]);
      await page.fill("#audit-form input", GALA);
      await press(page, "Run the audit");
      await shows(page, `#notice, ${OPENED}`, ["Opening gala", "pass"]);
      await shows(page, "#promises [data-look=good] summary", /I8Fencing tokens never decrease\|/);
    });

    await t.test("after Money and Step by step, Audit opens their damage", async () => {
      await openTab(page, "Money");
      await whileSlow(shop, "checkout", "1s", () => sendBuyers(page, "Send the double clicks"));
      await openTab(page, "Step by step");
      await playSteps(page, "", { protection: "none" });
      await openTab(page, "Audit");
      await shows(page, OPENED, ["Double clicks (no checkout lock)", "fail"]);
      await shows(page, "#audited button", /Extra charges: \d+.*\(checkout lock alone\)pass/);
      await shows(page, "#promises [data-look=good] summary", /charged once, but double clicks created/);
      await fits(page, "audit-money");
      const spanish = await visit("/explore?lang=es#audit");
      await shows(spanish, OPENED, ["Dobles clics (sin bloqueo en Caja)", "incorrecto"]);
      await checkSpanish(spanish);
      await fits(spanish, "audit-money-es");
      await spanish.close();

      await openTab(page, "Step by step");
      await playSteps(page, "AABBBBBAAA");
      await openTab(page, "Audit");
      await shows(page, OPENED, ["Step by step (no seat lock)", "fail"]);
    });

    await t.test(
      "another strategy is a new order, unless the result of the last one is unknown",
      async () => {
        await openTab(page, "Buy");
        await page.route("**/v1/purchases", (route) => route.abort(), { times: 1 });
        await press(page, AGAIN);
        await shows(page, "#responses li", /^no answer/);
        const key = await page.textContent("#key");
        await page.selectOption("#buy .strategies", "atomic");
        assert.equal(await page.textContent("#key"), key);
        await press(page, "Buy");
        await shows(page, "#responses li", /^201/);
        await page.selectOption("#buy .strategies", "none");
        await whileSlow(shop, "checkout", "1s", async () => {
          await press(page, "Send 3 at once");
          await shows(page, "#repeated", /^3 requests, [23] purchases/);
        });
      },
    );

    await t.test("a cancelled ticket disappears, and Clear removes the answers", async () => {
      await page.selectOption("#buy .strategies", "raft");
      await page.selectOption("[name=card]", "card_expiring");
      await press(page, "Buy");
      await shows(page, "#ticket h3", "Your purchase was cancelled.");
      await press(page, "Clear");
      await shows(page, "#ticket, #responses li", []);
    });

    await t.test("Raft log does not isolate a second leader, and its sale hides no damage", async () => {
      await openTab(page, "Raft log");
      await shows(page, "#majority", "majority: 3 of 3");
      await sendBuyers(page, "Isolate the leader during the sale");
      await sendBuyers(page, "Isolate the leader during the sale");
      await shows(page, "#log-story", /^Reconnect member \d first/);
      assert.equal((await shop.armed()).length, 1);
      await press(page, "Reconnect");
      await openTab(page, "Audit");
      await shows(
        page,
        "#audited b",
        /^Raft log \(seat lock and check\)\|race not reproduced\|.*Step by step \(no seat lock\)\|fail/,
      );
    });

    await t.test("a double click on any other control is one click", async () => {
      await openTab(page, "Buy");
      await page.dblclick("#create-box summary");
      await button(page, "Create the event").waitFor();
      // The controls only count their clicks here, so that each stays usable and in its place.
      await page.evaluate(() =>
        document.addEventListener(
          "click",
          (event) => {
            window.clicks++;
            event.preventDefault();
            event.stopPropagation();
          },
          true,
        ),
      );
      for (const view of "sale timeline faults distance phones money log steps lock audit".split(" ")) {
        await page.evaluate((view) => location.assign(`#${view}`), view);
        await page.locator(`#${view}`).waitFor();
        for (const control of await page.locator(":is(button:enabled:not(.sr), .check):visible").all()) {
          await page.evaluate(() => Object.assign(window, { clicks: 0 }).clicks);
          await control.dblclick({ force: true });
          assert.equal(await page.evaluate(() => window.clicks), 1, await control.textContent());
        }
      }
    });
  }, WITHOUT_TOKEN));

test("a visitor without the presenter's token buys the first ticket of a new shop", () =>
  withShop(async ({ visit }) => {
    const page = await visit("/explore?lang=es#sale");
    await shows(page, "#events", "Gala de apertura · 100 asientos");
    await button(page, "Comprar").dblclick();
    await shows(page, ".ticket b, #repeated", /^Asiento 1\|2 peticiones, una compra/);
    await checkSpanish(page);
    await fits(page, "ticket-es");
  }));
