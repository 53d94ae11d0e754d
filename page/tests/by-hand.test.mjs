// The views "Buy", "Locks" and "Audit" of "Explore".

import assert from "node:assert/strict";
import test from "node:test";
import { PHONE, PROJECTOR, button, openTab, press, sendBuyers, shows, withShop } from "./browser.mjs";
import { checkSpanish } from "./english.mjs";
import { checkAccessibility, checkLayout } from "./layout.mjs";
import { eventually } from "./shop.mjs";

/** What is typed, the currency, and the amount in minor units or a part of the refusal. */
const IN_BOTH = [
  ["49.90", "EUR", 4990],
  [" 49,9 ", "EUR", 4990],
  ["1,200.50", "USD", 120050],
  ["1.200,50", "EUR", 120050],
  ["1 200", "JPY", 1200],
  ["50", "COP", 5000],
  ["0,500", "KWD", 500],
];
const PRICES = {
  es: [
    ["1.200", "EUR", 120000],
    ["1,200", "KWD", 1200],
    ["1,200", "USD", /dos maneras/],
    ["9,5", "JPY", /0 decimales/],
    ["-1", "EUR", /0 o más/],
  ],
  en: [
    ["1,200", "USD", 120000],
    ["1.200", "KWD", 1200],
    ["1.200", "EUR", /two ways/],
    ["1,200", "KWD", /two ways/],
    ["0.005", "EUR", /2 decimal places/],
    [" ", "EUR", /0 or more/],
    ["0x10", "EUR", /0 or more/],
    ["1,20,0", "EUR", /0 or more/],
    ["9".repeat(17), "EUR", /too high/],
  ],
};

/** The currencies of ISO 4217 that do not have two decimal places. */
const PLACES = {
  0: "BIF CLP DJF GNF ISK JPY KMF KRW PYG RWF UGX UYI VND VUV XAF XOF XPF XAG XAU XBA XBB XBC XBD XDR XPD XPT XSU XTS XUA XXX",
  3: "BHD IQD JOD KWD LYD OMR TND",
  4: "CLF UYW",
};

test("buying by hand, the locks and the audit", (t) =>
  withShop(async ({ shop, visit }) => {
    const page = await visit(`/explore?lang=en#token=${shop.token}`);
    await page.goto("/explore?lang=en#sale");
    const field = (name) => page.locator(`#sale [name=${name}]`);
    const key = () => page.textContent("#key");
    /** Presses a button, and returns the first request that it posts. */
    const sentBy = async (name) =>
      (
        await Promise.all([page.waitForRequest((request) => request.method() === "POST"), press(page, name)])
      )[0];
    // While the shop is slow, the line of states takes some of the room.
    const fits = (name) => eventually(() => checkLayout(page, name, [PHONE, PROJECTOR]));
    let eventId;

    await t.test("in Buy, an empty shop offers its example", async () => {
      await shows(page, "#views [aria-current=true], #events", ["Buy", "Opening gala · 100 seats"]);
      assert.equal(page.url(), `${shop.url}/explore?lang=en#sale`);
      assert.equal(await page.getByRole("link", { name: "API" }).getAttribute("href"), "/docs/");
      await button(page, "Skip the menu").press("Enter");
      await page.keyboard.press("Tab");
      await page.locator("#events:focus").waitFor();
      await page.click("#create-box summary");
      await fits("create");
      await field("capacity").fill("8");
      await field("max_per_buyer").fill("4");
      await field("resell_cancelled").check();
      await page.route("**/v1/events", (route) => route.abort(), { times: 1 });
      eventId = (await sentBy("Create the event")).postDataJSON().id;
      await shows(page, "#event-notice", "The last request was lost. Try again.");
      await press(page, "Create the event");
      await shows(page, "#stock-words", "8 of 8 left · €50.00");
      const event = await shop.get(`/v1/events/${eventId}`);
      assert.deepEqual([event.name, event.max_per_buyer, event.resell_cancelled], ["Gala night", 4, true]);
    });

    await t.test("each field reaches the shop, and only a repeated request keeps its key", async () => {
      const again = "Buy again, as a new order";
      await field("buyer").fill("Ben");
      await field("quantity").fill("2");
      await field("card").selectOption("card_declined");
      assert(await button(page, again).isDisabled());
      await field("strategy").selectOption("atomic");
      const [shown, first] = [await key(), await sentBy("Buy")];
      assert.deepEqual(first.postDataJSON(), {
        buyer: "Ben",
        card: "card_declined",
        items: [{ event_id: eventId, quantity: 2 }],
      });
      assert.deepEqual(
        [first.headers()["lock-strategy"], first.headers()["idempotency-key"]],
        ["atomic", shown],
      );
      assert.notEqual((await sentBy(again)).headers()["idempotency-key"], shown);
      await page.locator("#responses li").nth(1).waitFor();
      await shop.audit(eventId);
      await shows(page, "#ticket h3", /declined|No ticket$/);

      const declined = await key();
      for (const [name, change, other] of [
        ["buyer", "fill", "Eva"],
        ["quantity", "fill", "1"],
        ["card", "selectOption", "card_ok"],
        ["strategy", "selectOption", "raft"],
      ]) {
        const sent = await field(name).inputValue();
        await field(name)[change](other);
        assert.notEqual(await key(), declined);
        await field(name)[change](sent);
        assert.equal(await key(), declined);
      }
      await field("card").selectOption("card_ok");
      await press(page, "Send 3 at once");
      await page.locator("#responses li").nth(4).waitFor();
      // A slow shop answers 202 or 503 at first.
      await eventually(async () => {
        await (await sentBy("Buy")).response();
        assert.match(
          await page.textContent("#responses"),
          /201 · the same purchase[^:]*replayedTickets: 2 · €100\.00/,
        );
      });
      await shows(page, "#stock dd", [2, 0, 6, 0]);
    });

    await t.test("an answer names its wait in the admission queue, from one millisecond on", async () => {
      for (const [waitMs, words] of [
        [12.34, /€100\.00 · 12\.3 ms in the admission queue · [\d.]+ ms waiting for locks/],
        [0.4, /€100\.00 · [\d.]+ ms waiting for locks/],
      ]) {
        // The shop repeats its stored answer, so nothing is bought.
        const addWait = async (route) => {
          const response = await route.fetch();
          const json = await response.json();
          json.timings.admission_wait_ms = waitMs;
          await route.fulfill({ response, json });
        };
        await page.route("**/v1/purchases", addWait, { times: 1 });
        await press(page, "Buy");
        await shows(page, "#responses li:first-child p", words);
      }
    });

    await t.test("a visitor buys and audits, and needs the token for the rest", async () => {
      const visitor = await visit("/explore#sale");
      await shows(visitor, "#stock-sold", 2);
      await press(visitor, "Buy");
      await shows(visitor, "#stock-sold", 3);
      await visitor.selectOption("#buy .strategies", "none");
      await press(visitor, "Buy");
      await shows(visitor, "#responses [data-look=bad]", /^401.*presenter/);
      await visitor.click("#create-box summary");
      await press(visitor, "Create the event");
      await shows(visitor, "#event-notice", /presenter/);
      await shop.audit(eventId);
      await openTab(visitor, "Audit");
      await shows(visitor, "#audited [aria-pressed=true] .verdict", "pass");

      await visitor.goto("/explore#lock");
      const follower = await visitor
        .locator("#nodes:has(.leader) li:not(.leader) button")
        .first()
        .getAttribute("value");
      const [refusal] = await Promise.all([
        visitor.waitForEvent("dialog").then((dialog) => dialog.dismiss().then(() => dialog.message())),
        visitor.click(`[value="${follower}"]`),
      ]);
      assert.match(refusal, /Presenter's token:$/);
      assert.deepEqual(await shop.armed(), []);
      visitor.once("dialog", (dialog) => dialog.accept(shop.token));
      await visitor.click(`[value="${follower}"]`);
      await eventually(async () => assert.deepEqual(await shop.armed(), [follower]));
      await press(visitor, "Reconnect");
      await eventually(async () => assert.deepEqual(await shop.armed(), []));
      await visitor.context().close();
    });

    await t.test(
      "each view is readable in both languages, and the other language keeps the event",
      async () => {
        await shop.call("PUT", "/v1/scene", {
          challenge: "sell-twice",
          protection: "raft",
          payment_key: "stable",
        });
        await openTab(page, "Locks");
        await shop.call("POST", "/v1/scene/actions", { action: "step-first" });
        await shows(
          page,
          "#locks :is(.id, .holder)",
          new RegExp(`${(await shop.scene()).event_id}.*token \\d+`),
        );
        for (const [language, other] of [
          ["en", "ES"],
          ["es", "EN"],
        ]) {
          for (const [view, part, words] of [
            ["lock", "#nodes strong", /1.*2.*3/],
            ["sale", "#stock-sold", 3],
            ["audit", "#audit-figures dd", /^3 \/ 8/],
          ]) {
            await page.click(`#views [href="#${view}"]`);
            await shows(page, part, words);
            await fits(`${view}-${language}`);
            await (language === "es" ? checkSpanish : checkAccessibility)(page);
          }
          await Promise.all([page.waitForEvent("load"), openTab(page, other)]);
        }
        await shop.call("DELETE", "/v1/stage");
      },
    );

    await t.test(
      "a score leads to its audit, which says when it is out of date, and takes any id",
      async () => {
        await page.goto("/explore#scores");
        await page.locator("#scores").waitFor();
        await page.getByRole("spinbutton", { name: "Buyers" }).fill("2");
        await sendBuyers(page);
        await page.locator("#score-rows a").first().click();
        await shows(page, "#audited [aria-pressed=true] .verdict, #audit-figures div:first-child dd", [
          "race not reproduced",
          "2 / 10",
        ]);
        const id = await page.getAttribute("#audited [aria-pressed=true]", "value");
        const { invariants } = await shop.audit(id);
        assert.deepEqual(
          new Set(await page.locator("#promises [data-look=good] small").allTextContents()),
          // The lock alone writes no token.
          new Set(Object.keys(invariants).filter((name) => name !== "I8")),
        );
        await page.getByText("No more tickets than seats").click();
        await shows(page, "#promises p", invariants.I2.detail);
        await shop.buy(id);
        await shows(
          page,
          "#audit-age, :is(#promises, [aria-pressed=true]) [data-look=good]",
          "The sale has changed since this audit. Run it again.",
        );
        await page.route("**/v1/audit/*", (route) => route.abort(), { times: 1 });
        await press(page, "Run the audit");
        await shows(page, "#audit-state, #report", "The last request was lost. Try again.");
        await page.fill("#audit-form input", eventId);
        await press(page, "Run the audit");
        await shows(page, "#audit-figures dd", /^3 \/ 8/);
        await page.goto(`/explore?event=${id}#audit`);
        await shows(page, "#audit-figures dd", /^3 \/ 10/);
      },
    );

    await t.test("a link opens its own event behind 100 newer ones, or says that there is none", async () => {
      await shop.createEvent("mine", 7);
      await shop.createEvent("probe-mine", 8);
      await Promise.all(Array.from({ length: 100 }, (_, at) => shop.createEvent(`newer-${at}`, 1)));
      for (const [id, seats] of [
        ["mine", 7],
        ["probe-mine", 8],
      ]) {
        await page.goto(`/explore?event=${id}#sale`);
        await shows(page, "#stock-available", seats);
        assert.equal(await page.inputValue("#events"), id);
      }
      for (const id of ["nowhere", "Not/an id"]) {
        await page.goto(`/explore?event=${encodeURIComponent(id)}#sale`);
        await shows(page, "#event-notice, #stock", `This shop has no event ${id}. Choose another one.`);
        assert.equal(await page.inputValue("#events"), "");
      }
      await press(page, "Buy");
      await shows(page, "#event-notice", "Choose or create an event first.");
      await press(page, "Older events");
      await page.selectOption("#events", "mine");
      await shows(page, "#stock-available, #older-events", 7);
    });

    await t.test("neither the Back button nor a lab changes the event, its key or the list", async () => {
      await openTab(page, "Locks");
      await openTab(page, "Buy");
      await page.selectOption("#events", "newer-1");
      const before = await key();
      for (const view of ["Locks", "Buy"]) {
        await page.goBack();
        await shows(page, "#views [aria-current=true]", view);
      }
      await shop.call("PUT", "/v1/lab", {
        title: "Lab",
        question: "Who pays?",
        guesses: ["1. Ana", "2. Ben"],
      });
      await shows(page, "#views [href='#lab'], #stock-available, #older-events", ["Lab", 1]);
      assert.deepEqual([page.url(), await key()], [`${shop.url}/explore?event=newer-1#sale`, before]);
      await shop.call("DELETE", "/v1/stage");
      // The page has now dropped its orders too, so the next visit does not return to their event.
      await shows(page, "#views [href='#lab']", []);
    });

    await t.test(
      "the audit keeps a typed id when the list comes late, and after a visit to another view",
      async () => {
        let release;
        const released = new Promise((resolve) => {
          release = resolve;
        });
        await page.route("**/v1/events", (route) => released.then(() => route.continue()));
        await page.goto("/explore#audit");
        await shows(page, "#audit-state", "Reading the databases…");
        await page.fill("#audit-form input", "mine");
        await press(page, "Run the audit");
        release();
        await eventually(async () => assert.match(await page.inputValue("#events"), /^newer/));
        await shows(page, "#audit-age", /^mine,/);
        await openTab(page, "Locks");
        await openTab(page, "Audit");
        await shows(page, "#audit-age", /^mine,/);
        await page.reload();
        await shows(page, "#audited b:first-child", /\|newer/);
      },
    );

    await t.test("Audit finds an experiment behind 100 events, and reads those pages only once", async () => {
      // Audit starts over when the stream opens. The lab's tab proves that it is open already.
      await page.goto("/explore?event=mine#sale");
      await shows(page, "#stock-available", 7);
      await shop.call("PUT", "/v1/lab", {
        title: "Lab",
        question: "Who pays?",
        guesses: ["1. Ana", "2. Ben"],
      });
      await shows(page, "#views [href='#lab']", "Lab");
      const pages = [];
      await page.route("**/v1/events?after=*", (route) => {
        pages.push(route.request().url());
        return route.continue();
      });
      await openTab(page, "Audit");
      for (const name of ["first", "second"]) {
        await shows(
          page,
          "#audited b:first-child",
          /\(no seat lock\)\|Many buyers \(seat lock alone\)\|mine/,
        );
        await shows(page, "#audited small", /^(\d+:\d\d[^|]*\|?){3,}$/);
        assert.equal(pages.length, 1, `the ${name} reading`);
        await press(page, "Run the audit");
      }
      await page.unroute("**/v1/events?after=*");
      await shop.call("DELETE", "/v1/stage");
    });

    /** Opens a new event with 9 seats. */
    async function openInBuy(id, rules, language = "en") {
      const price = { amount_minor: 4900, currency: "EUR" };
      await shop.call("POST", "/v1/events", { id, name: id, capacity: 9, price, ...rules });
      await page.goto(`/explore?lang=${language}&event=${id}#sale`);
      await shows(page, "#stock-available", 9);
    }

    await t.test("an order waits at its event, and Audit shows its refund", async () => {
      await openInBuy("encore");
      await press(page, "Buy");
      await page.click("#buy-again");
      await shows(page, "#responses .status", /^20. · bought\|20. · bought$/);
      await page.selectOption("#events", "newer-99");
      await shows(page, "#responses li, #ticket h3, .ticket", []);
      await page.selectOption("#events", "encore");
      await shows(page, "#responses button, .ticket [translate=no]", ["Ana", "Cancel", "Cancel"]);
      await shop.audit("encore");
      await button(page, "Cancel").first().click();
      await shows(page, "#ticket h3", "Your purchase was cancelled.");
      await openTab(page, "Audit");
      await shows(
        page,
        "#audit-figures div",
        /completed1\|.*cancelled or other1\|pending0\|charged2\|refunded1/,
      );
      await shows(
        page,
        "#audited [aria-pressed=true] .finding",
        /Sold: 2\. This event still counts cancelled/,
      );
      await fits("refunded");
    });

    await t.test("a purchase that is cancelled in progress is called cancelled", async () => {
      await openInBuy("aria");
      await shop.call("PUT", "/v1/faults/gateway.before-charge", { effect: "error=503" });
      await press(page, "Send 3 at once");
      await button(page, "Cancel").first().click();
      await shop.call("DELETE", "/v1/faults/gateway.before-charge");
      await shows(page, "#ticket :is(h3, p)", ["Your purchase was cancelled.", "Nothing was charged."]);
      await shows(page, "#responses .status", /· cancelled/);
    });

    await t.test("a series of presses creates one order or one event", async () => {
      await openInBuy("fugue");
      await press(page, "Buy");
      await shows(page, "#stock-sold", 1);
      const countOrders = () => page.evaluate(() => JSON.parse(sessionStorage.getItem("orders")).length);
      const before = await countOrders();
      // Enter also clicks without a count. In one task, no stall can come between the two.
      await page.locator("#buy-again").evaluate((again) => [again.click(), again.click()]);
      await page.click("#buy-again", { clickCount: 3 });
      assert.equal(await countOrders(), before + 2);
      // Otherwise, "Buy" would rightly repeat an unresolved order in the next test.
      await shows(page, "#responses .status", /^(20. · bought\|?){3}$/);

      await page.click("#create-box summary");
      const count = await page.evaluate(() => {
        let submits = 0;
        addEventListener("submit", () => submits++, true);
        const create = document.querySelector("#create button");
        create.click();
        create.click();
        return submits;
      });
      assert.equal(count, 1);
    });

    for (const [language, buy, empty, long, limit] of [
      ["es", "Comprar", "Escribe un nombre.", /demasiado largo/, "El límite es de 1 boleto por comprador."],
      ["en", "Buy", "Write a name.", /too long/, "The limit is 1 ticket per buyer."],
    ]) {
      await t.test(`a name is cleaned, and a rejection has its own sentence: ${language}`, async () => {
        await openInBuy(`solo-${language}`, { max_per_buyer: 1 }, language);
        async function refusalOf(name, text) {
          await field(name).fill(text);
          await page.keyboard.press("Enter");
          return field(name).evaluate((input) => input.validationMessage);
        }
        assert.equal(await refusalOf("buyer", "\u200b "), empty);
        assert.match(await refusalOf("buyer", "票".repeat(43)), long);
        await field("buyer").fill(" Ana\tMaría\u200b");
        await press(page, buy);
        await shows(page, ".ticket [translate=no]", "Ana María");
        await page.click("#buy-again");
        await shows(page, "#ticket h3, #responses li:first-child p", [limit, limit]);
        await page.click("#create-box summary");
        assert.equal(await refusalOf("name", " "), empty);
        assert.match(await refusalOf("name", "票".repeat(67)), long);
      });
    }

    await t.test("every currency is shown and read with the decimal places of ISO 4217", async () => {
      for (const [currency, shown] of [
        ["COP", /COP\s12,345\.67$/],
        ["IQD", /1,234\.567$/],
        ["CLF", /123\.4567$/],
        ["XAU", /1,234,567$/],
      ]) {
        await shop.createEvent(currency.toLowerCase(), 1, { amount_minor: 1234567, currency });
        await page.goto(`/explore?event=${currency.toLowerCase()}#sale`);
        await shows(page, "#stock-words", shown);
      }
      for (const [language, sign] of [
        ["es", ","],
        ["en", "."],
      ]) {
        await page.goto(`/explore?lang=${language}#sale`);
        await page.locator("#stock").waitFor();
        const all = await page.evaluate(async () => {
          const { money, readPrice } = await import("/assets/price.js");
          return [...document.querySelectorAll("[name=currency] option")].map(({ value: currency }) => {
            const number = (minor) => /\d(.*\d)?/.exec(money({ amount_minor: minor, currency }))[0];
            return [
              currency,
              number(123456789),
              readPrice(number(123456789), currency).minor,
              readPrice("1", currency).minor,
              number(2n ** 63n - 1n),
            ];
          });
        });
        assert(all.length > 170);
        for (const [currency, shown, read, one, largest] of all) {
          const places = Number(Object.keys(PLACES).find((count) => PLACES[count].includes(currency)) ?? 2);
          const seen = [shown.split(sign)[1]?.length ?? 0, read, one, largest.replace(/\D/g, "")];
          assert.deepEqual(
            seen,
            [places, 123456789, 10 ** places, String(2n ** 63n - 1n)],
            `${currency} in ${language}`,
          );
        }
      }
    });

    for (const [language, prices] of Object.entries(PRICES)) {
      await t.test(`prices as people type them: ${language}`, async () => {
        await page.goto(`/explore?lang=${language}#sale`);
        await page.locator("#stock").waitFor();
        const refusal = (name) => field(name).evaluate((input) => input.validationMessage);
        for (const [at, [price, currency, expected]] of [...IN_BOTH, ...prices].entries()) {
          const name = `Price ${language} ${at}`;
          await page.locator("#create-box").evaluate((box) => {
            box.open = true;
          });
          await field("name").fill(name);
          await field("currency").selectOption(currency);
          await field("price").fill(price);
          await page.keyboard.press("Enter");
          if (expected instanceof RegExp) assert.match(await refusal("price"), expected);
          else await field("name").waitFor({ state: "hidden" });
          const event = (await shop.get("/v1/events")).events.find((event) => event.name === name);
          assert.equal(event?.price.amount_minor, expected instanceof RegExp ? undefined : expected, price);
        }
        await field("capacity").fill("1.000");
        assert.match(await refusal("capacity"), /1000/);
      });
    }
  }));
