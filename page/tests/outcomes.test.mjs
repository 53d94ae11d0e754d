// "Explore" says what has become of an order or an experiment, and why. Each test has its own tab.

import assert from "node:assert/strict";
import test from "node:test";
import { PROJECTOR, button, openTab, press, sendBuyers, shows, withShop } from "./browser.mjs";
import { checkSpanish } from "./english.mjs";
import { checkLayout } from "./layout.mjs";
import { play } from "./scene.mjs";
import { eventually, whileSlow } from "./shop.mjs";

const SMALL_PHONE = { width: 375, height: 667 };
const SIZES = [SMALL_PHONE, { width: 1366, height: 768 }, PROJECTOR];
const BANK = "/v1/faults/gateway.before-charge";
const WITHOUT_TOKEN = { makesToken: true };

/** Checks a text and the layout in both languages. The link to Spanish loads the page again. */
async function showsInBoth(page, name, selector, english, spanish) {
  await shows(page, selector, english);
  await eventually(() => checkLayout(page, name, SIZES));
  await openTab(page, "ES");
  await shows(page, selector, spanish);
  await checkSpanish(page);
  await eventually(() => checkLayout(page, `${name}-es`, SIZES));
}

test("the outcomes in Explore", (t) =>
  withShop(async ({ shop, visit }) => {
    const inTab = (name, path, work) =>
      t.test(name, async () => {
        const page = await visit(path);
        await work(page).finally(() => page.context().close());
      });
    async function inBuy(name, eventId, seats, work) {
      await shop.createEvent(eventId, seats);
      await inTab(name, `/explore?event=${eventId}#sale`, (page) =>
        shows(page, "#stock-available", seats).then(() => work(page)),
      );
    }

    await inBuy("an order, its key and its ticket survive a reload", "opera", 5, async (page) => {
      await page.fill("[name=buyer]", "Eva");
      await page.selectOption("[name=card]", "card_slow");
      await button(page, "Buy").focus();
      const key = await page.textContent("#key");
      // The shop gets the request, but the page gets no response.
      await page.route("**/v1/purchases", (route) => route.fetch(), { times: 1 });
      await press(page, "Buy");
      await shows(page, "#stock-available", 4);
      await page.reload();
      await shows(page, "#key, .ticket b", [key, "Seat 1"]);
      await shop.audit("opera");
      await press(page, "Buy");
      await shows(page, "#repeated", /^3 requests, one purchase/);
      await shows(page, "#responses li", /^201 · the same purchase/);
      await page.goto("/explore#sale");
      await showsInBoth(page, "reloaded", "#key, .ticket b", [key, "Seat 1"], [key, "Asiento 1"]);
      const { sold, charged } = await shop.audit("opera");
      assert.deepEqual({ sold, charged }, { sold: 1, charged: 1 });
    });

    await inBuy("a declined card does not give two buyers one seat number", "waltz", 5, async (page) => {
      const alone = ["Your seat", "The seat is yours alone."];
      // The seat stays reserved until the bank can decline the card.
      await shop.call("PUT", BANK, { effect: "error=503" });
      const declined = shop.buy("waltz", "card_declined").catch(() => {});
      await shows(page, "#stock-held", 1);
      await press(page, "Buy");
      await shows(page, "#stock-held", 2);
      await shop.call("DELETE", BANK);
      await declined;
      await shows(page, "#stock dd", [1, 0, 4, 0]);
      await shows(page, ".ticket :is(b, p + p)", alone);
      await page.fill("[name=buyer]", "Ben");
      await press(page, "Buy");
      await shows(page, ".ticket [translate=no]", "Ben");
      await showsInBoth(page, "after-decline", ".ticket :is(b, p + p)", alone, /^Tu asiento\|/);
    });

    await inBuy("Buy says that it waits", "ballet", 5, async (page) => {
      await page.route("**/v1/purchases", () => {});
      await press(page, "Buy");
      await showsInBoth(
        page,
        "waiting",
        "#ticket, #sale .empty",
        "Waiting for the shop…",
        /^Esperando[^|]*$/,
      );
    });

    await inBuy("a result is not known only if some attempt may have bought", "polka", 5, async (page) => {
      const unavailable = (json) => (route) =>
        route.fulfill({ status: 503, headers: { "retry-after": "1" }, json });
      const refuse = unavailable({ type: "/problems/lock-unavailable", detail: "nothing was done" });
      const unknown = /^No ticket yetThe result is not known/;
      const responses = page.locator("#responses li");
      async function buy(name, response) {
        const count = await responses.count();
        await page.route("**/v1/purchases", response, { times: 1 });
        await press(page, name);
        await responses.nth(count).waitFor();
      }
      for (const first of [
        (route) => route.abort(),
        unavailable({ type: "/problems/outcome-unknown", outcome: "unknown" }),
        (route) => route.fulfill({ status: 503 }),
        // A service that omits the field `outcome`, and a proxy.
        unavailable({ type: "/problems/outcome-unknown" }),
        unavailable({ error: "upstream timed out" }),
        (route) => route.fulfill({ status: 408 }),
      ]) {
        await buy((await responses.count()) ? "Buy again, as a new order" : "Buy", first);
        await shows(page, "#ticket", unknown);
        await buy("Buy", refuse);
        await shows(page, "#ticket", unknown);
      }

      await page.route("**/v1/purchases", refuse);
      await page.route("**/v1/purchases", () => {}, { times: 1 });
      await Promise.all([page.waitForRequest("**/v1/purchases"), page.click("#buy-again")]);
      await page.reload();
      await shows(page, "#ticket", unknown);

      const count = await responses.count();
      await page.click("#buy-again");
      await showsInBoth(
        page,
        "nothing-done",
        "#ticket p",
        "The shop did not take the order, and charged nothing.",
        "La tienda no aceptó el pedido y no cobró nada.",
      );
      // The link to Spanish has reloaded the page, which must not repeat a refused order.
      assert.equal(await responses.count(), count + 1);
    });

    await inBuy("a wrong stock is explained, and the lock is not blamed", "tango", 100, async (page) => {
      await page.selectOption("#buy .strategies", "none");
      await whileSlow(shop, "checkout", "1s", () =>
        whileSlow(shop, "inventory", "1s", async () => {
          await press(page, "Send 3 at once");
          await shows(page, "#repeated", /^3 requests, [23] purchases/);
        }),
      );
      await shows(page, ".ticket p + p", /^Without protection/);
      await eventually(() => checkLayout(page, "unprotected", SIZES));
      await page.selectOption("#buy .strategies", "raft");
      await press(page, "Buy");
      await showsInBoth(
        page,
        "wrong-stock",
        ".ticket p + p, #wrong-stock",
        /^This purchase was protected.*\|Wrong stock: \d taken \+ 9\d free = 10[12], not 100\. Unprotected/,
        /^Esta compra tuvo protección.*\|Inventario erróneo/,
      );
      await shows(page, ".ticket b", "Tu asiento");
    });

    await inBuy("a cancelled purchase has its reason, and names the money", "salsa", 5, async (page) => {
      await page.selectOption("[name=card]", "card_expiring");
      await press(page, "Buy");
      await showsInBoth(
        page,
        "cancelled",
        "#ticket, #responses [data-look=unsure] .status",
        /expired, so no money was taken.*\|201 · bought, then cancelled$/,
        /no se cobró nada.*\|201 · comprado y luego cancelado$/,
      );
      assert.equal((await shop.audit("salsa")).charged, 0);
    });

    await inBuy("each row shows the current state of its purchase", "rumba", 5, async (page) => {
      const states = (...expected) =>
        shows(page, "#responses .status", new RegExp(`^20. · ${expected.join("\\|20. · ")}$`));
      const [response] = await Promise.all([page.waitForResponse("**/v1/purchases"), press(page, "Buy")]);
      await page.click("#buy-again");
      await states("bought", "bought");
      await shop.call("POST", `/v1/purchases/${(await response.json()).id}/cancel`);
      await states("bought", "bought, then cancelled");
      await page.reload();
      await states("bought", "bought, then cancelled");
    });

    await inBuy("each purchase has its id and a button that cancels it", "samba", 5, async (page) => {
      await press(page, "Buy");
      await page.click("#buy-again");
      await shows(page, "#responses .status", /^20. · bought\|20. · bought$/);
      await shows(page, "#responses button", ["Cancel", "Cancel"]);
      const ids = await page.locator("#responses code").allTextContents();
      await button(page, "Cancel").last().click();
      await showsInBoth(page, "cancel", "#responses button", "Cancel", "Cancelar");
      const purchases = await Promise.all(ids.map((id) => shop.get(`/v1/purchases/${id}`)));
      assert.deepEqual(
        purchases.map(({ status }) => status),
        ["completed", "cancelled"],
      );
    });

    /** Presses a button whose request reaches the shop, but gets no response. */
    async function loseResponse(page, name) {
      await page.route("**/v1/purchases", (route) => route.fetch().then(() => route.abort()), { times: 1 });
      await press(page, name);
      await shows(page, "#ticket h3", "No ticket yet");
    }

    await inBuy("no change of the form makes an unknown order charge twice", "mambo", 9, async (page) => {
      const choose = async (selector, ...values) => {
        for (const value of values) await page.selectOption(selector, value);
      };
      const changes = [
        () => choose("[name=card]", "card_slow", "card_ok"),
        () => choose("[name=card]", "card_flaky"),
        () => page.fill("[name=buyer]", "Ben"),
        () => choose("#events", "samba"),
        () => shop.call("DELETE", "/v1/stage").then(() => page.goto("/explore?event=samba#sale")),
      ];
      for (const [at, change] of changes.entries()) {
        await loseResponse(page, at ? "Buy again, as a new order" : "Buy");
        await change();
        await press(page, "Buy");
        await shows(page, ".ticket [translate=no]", "Ana");
        await shows(page, "#stock-sold", at + 1);
        assert.equal((await shop.audit("mambo")).charged, at + 1);
      }
    });

    await inBuy("an unknown order can be resolved after a new one has begun", "bolero", 5, async (page) => {
      await loseResponse(page, "Buy");
      await page.fill("[name=buyer]", "Ben");
      await shows(page, "#repeated", /repeats it without your changes/);
      await eventually(() => checkLayout(page, "unresolved", SIZES));
      await page.click("#buy-again");
      await shows(page, ".ticket [translate=no]", "Ben");
      for (const event of ["opera", "bolero"]) await page.selectOption("#events", event);
      await press(page, "Send again");
      await shows(page, "#responses li:last-child .status", "no answer · the same purchase");
      assert.equal((await shop.audit("bolero")).charged, 2);
    });

    await inBuy("a 201 whose body is cut short leaves the order unknown", "polka", 5, async (page) => {
      const cut = async (route) => route.fulfill({ response: await route.fetch(), body: '{"id' });
      await page.route("**/v1/purchases", cut, { times: 1 });
      await press(page, "Buy");
      await shows(page, "#responses .status", "no answer");
      await page.fill("[name=buyer]", "Ben");
      await press(page, "Buy");
      await shows(page, ".ticket [translate=no]", "Ana");
    });

    await inBuy("without a lock, a lost response may hide a second purchase", "minuet", 5, async (page) => {
      await page.selectOption("#buy [name=strategy]", "none");
      await loseResponse(page, "Buy");
      await press(page, "Buy");
      await shows(page, "#responses li:last-child .status", "no answer");
      await showsInBoth(page, "unseen", "#repeated", /can buy more than once/, /más de una vez/);
    });

    await inBuy("Buy again takes the click that ends the typing of a name", "cumbia", 5, async (page) => {
      await press(page, "Buy");
      await shows(page, ".ticket [translate=no]", "Ana");
      await page.fill("[name=buyer]", "Ben");
      await page.click("#buy-again");
      await shows(page, ".ticket [translate=no]", "Ben");
    });

    await inBuy("a repeated refusal begins with its cause", "solo", 1, async (page) => {
      await shop.buy("solo");
      await press(page, "Send 3 at once");
      await showsInBoth(page, "sold-out", "#outcome", /^Sold out/, /^No quedan/);
    });

    await inBuy("an order for more seats than are free is not called sold out", "trio", 3, async (page) => {
      await page.fill("[name=quantity]", "4");
      await press(page, "Buy");
      await showsInBoth(
        page,
        "too-few-seats",
        "#ticket :is(h3, p), #responses .status",
        [
          "Not enough seats",
          "You asked for 4 seats, but only 3 were free. Order fewer tickets.",
          "409 · not enough seats",
        ],
        [
          "No hay suficientes asientos",
          "Pediste 4 asientos, pero solo quedaban 3. Pide menos boletos.",
          "409 · faltan asientos",
        ],
      );
      assert.equal(await page.inputValue("[name=quantity]"), "4");
      await shop.buy("trio");
      await shop.buy("trio");
      await page.click("#buy-again");
      await shows(page, "#ticket p", /solo quedaba 1\./);
    });

    await inBuy("events with the same name have different labels", "twin", 3, async (page) => {
      const twin = await shop.get("/v1/events/twin");
      const events = [
        { ...twin, created_at: "2020-01-01T10:00:02Z" },
        { ...twin, id: "twin-2", created_at: "2020-01-01T10:00:01Z" },
        { ...twin, id: "twin-3", created_at: "2020-01-01T10:00:01Z" },
      ];
      await page.route("**/v1/events", (route) => route.fulfill({ json: { events } }));
      await page.reload();
      await showsInBoth(
        page,
        "same-name",
        "#events",
        /^twin · 3 seats · [\d/]+, [\d:]+02\s.M(twin · 3 seats · [\d/]+, [\d:]+01\s.M · twin-[23]){2}$/,
        /^twin · 3 asientos · [\d/]+, [\d:]+02(twin · 3 asientos · [\d/]+, [\d:]+01 · twin-[23]){2}$/,
      );
    });

    await inBuy("a phone shows the ticket, and still takes a double click", "jazz", 5, async (page) => {
      await page.setViewportSize(SMALL_PHONE);
      await button(page, "Buy").evaluate((buy) => buy.scrollIntoView(false));
      await button(page, "Buy").dblclick();
      await shows(page, ".ticket b, #repeated", /^Seat 1\|2 requests, one purchase/);
      await eventually(async () => {
        const { y, height } = await page.locator("#outcome").boundingBox();
        assert(y >= 0 && y + height <= SMALL_PHONE.height, `the outcome is at ${y}`);
      });
    });

    await inTab("Audit names a wrong stock that has oversold nothing", "/explore", async (page) => {
      await page.fill("#send [name=capacity]", "20");
      await page.fill("#send [name=buyers]", "10");
      await whileSlow(shop, "inventory", "300ms", () => sendBuyers(page));
      await openTab(page, "Audit");
      await shows(page, "#promises [data-look=good] summary", /I2No more tickets than seats/);
      await shows(page, "#audit-figures dt", /extra charges/);
      await showsInBoth(
        page,
        "audit-stock",
        "#audited .finding",
        /^Seats: 20. Sold: 10. Wrong stock: 10 taken/,
        /^[^|]*Inventario erróneo/,
      );
    });

    await inTab("a refused round is still explained when the other has ended", "/explore", async (page) => {
      await page.fill("#send [name=buyers]", "3");
      await shop.call("PUT", BANK, { effect: "error=503" });
      await press(page, "Send the buyers");
      await shows(page, ".lane .status", /requests have a response/);
      await openTab(page, "Money");
      // The notice must not reach its time limit, however long the rounds take.
      await page.evaluate(() => {
        const { setTimeout: start } = window;
        window.setTimeout = (work, ms) => (ms === 10_000 ? 0 : start(work, ms));
      });
      await sendBuyers(page, "Send the double clicks");
      await shop.call("DELETE", BANK);
      await page.locator("#send-both:enabled").waitFor({ state: "attached" });
      await shows(page, "#notice", /^Nothing was sent, because another round was running/);
    });

    await inTab("Step by step says what to press, and names no vote", "/explore#steps", async (page) => {
      await shows(page, "#result", "Press a “Step” button to begin.");
      await play(page, "AABB");
      await showsInBoth(page, "no-vote", "#result", "Choose who takes the next step.", /^Elige quién/);
    });

    await inTab("Audit keeps the race after experiments of other kinds", "/explore", async (page) => {
      await page.fill("#send [name=capacity]", "10");
      await page.fill("#send [name=buyers]", "20");
      await whileSlow(shop, "inventory", "100ms", () => sendBuyers(page));
      const [, race] = await shop.rounds();
      await openTab(page, "Distance");
      await sendBuyers(page, "Measure");
      await openTab(page, "Step by step");
      await play(page, "AABBBBBAAA", { protection: "none" });
      await openTab(page, "Money");
      await sendBuyers(page, "Send the double clicks");
      await openTab(page, "Audit");
      await showsInBoth(
        page,
        "audit-earlier",
        "#audited b",
        /Step by step \(no seat lock\)\|fail.*\(no seat lock\)\|fail\|Many buyers \(seat lock alone\)\|pass$/,
        /\(sin bloqueo de asientos\)\|incorrecto\|[^|]*\(solo bloqueo de asientos\)\|correcto$/,
      );
      await page.click(`#audited [value="${race.event_id}"]`);
      await shows(page, "#audit-figures div:first-child dd", `${race.result.sold} / 10`);
    });
  }, WITHOUT_TOKEN));

test("after a reload, the form has the numbers of the halls", () =>
  withShop(async ({ shop, visit }) => {
    const page = await visit("/explore#scores");
    await page.fill("#send [name=capacity]", "3");
    await page.fill("#send [name=buyers]", "7");
    await sendBuyers(page);
    await page.reload();
    await shows(page, "#score-rows th", ["raft-unfenced", "none"]);
    assert.equal(await page.inputValue("#send [name=capacity]"), "3");
    assert.equal(await page.inputValue("#send [name=buyers]"), "7");
    await eventually(() => checkLayout(page, "reloaded-form", [PROJECTOR]));

    await page.fill("#send [name=buyers]", "8");
    await page.locator("#send [name=buyers]").blur();
    await shop.call("POST", "/v1/rounds", {
      strategy: "atomic",
      capacity: 1,
      buyers: 2,
      retry_storm: false,
    });
    await shows(page, "#score-rows th", /^atomic/);
    assert.equal(await page.inputValue("#send [name=buyers]"), "8", "a round has replaced the user's input");
  }, WITHOUT_TOKEN));
