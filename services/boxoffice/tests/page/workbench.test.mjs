// The workbench, and the examples of the API's page.

import assert from "node:assert/strict";
import test from "node:test";
import { openTab, press, sendBuyers, shows, withShop } from "./browser.mjs";

/** What is typed, the currency, and the amount in minor units or a part of the refusal. */
const IN_BOTH = [["49.90", "EUR", 4990], [" 49,9 ", "EUR", 4990], ["1,200.50", "USD", 120050], ["1.200,50", "EUR", 120050], ["1 200", "JPY", 1200], ["50", "COP", 5000], ["0,500", "KWD", 500]];
const PRICES = {
  es: [["1.200", "EUR", 120000], ["1,200", "KWD", 1200], ["1,200", "USD", /dos maneras/], ["9,5", "JPY", /0 decimales/], ["-1", "EUR", /0 o más/]],
  en: [["1,200", "USD", 120000], ["1.200", "KWD", 1200], ["1.200", "EUR", /two ways/], ["1,200", "KWD", /two ways/], ["0.005", "EUR", /2 decimal places/],
    [" ", "EUR", /0 or more/], ["0x10", "EUR", /0 or more/], ["1,20,0", "EUR", /0 or more/], ["9".repeat(17), "EUR", /too high/]],
};

/** The currencies of ISO 4217 that do not have two decimal places. */
const PLACES = {
  0: "BIF CLP DJF GNF ISK JPY KMF KRW PYG RWF UGX UYI VND VUV XAF XOF XPF XAG XAU XBA XBB XBC XBD XDR XPD XPT XSU XTS XUA XXX",
  3: "BHD IQD JOD KWD LYD OMR TND",
  4: "CLF UYW",
};

test("the workbench", (t) => withShop(async ({ shop, present }) => {
  const page = await present();

  await t.test("a score leads to its audit, and the stock follows a purchase", async () => {
    await page.getByRole("spinbutton", { name: "Buyers" }).fill("2");
    await sendBuyers(page);
    await openTab(page, "Scores");
    await page.locator("#score-rows a").first().click();
    assert.equal(await page.getByRole("link", { name: "Explore" }).getAttribute("href"), "/explore");
    await shows(page, "#stock-sold, #audit-verdict", [2, "pass"]);
    await shows(page, "#nodes strong", ["Node 1", "Node 2", "Node 3"]);
    await press(page, "Send 3 at once");
    await shows(page, "#stock-sold", 3);
    await shows(page, "#audit-age, #audit .verdict.good", "The sale has changed since this audit. Run it again.");
    await page.route("**/v1/audit/*", (route) => route.abort(), { times: 1 });
    await press(page, "Run the audit");
    await shows(page, "#audit-verdict, #audit-table", "The last request was lost. Try again.");
  });

  await t.test("a link opens its own event behind 100 newer ones, or says that there is none", async () => {
    await shop.createEvent("mine", 7);
    await shop.createEvent("probe-mine", 8);
    await Promise.all(Array.from({ length: 100 }, (_, at) => shop.createEvent(`newer-${at}`, 1)));
    for (const [id, seats] of [["mine", 7], ["probe-mine", 8]]) {
      await page.goto(`/workbench?event=${id}`);
      await shows(page, "#stock-free", seats);
      assert.equal(await page.inputValue("#events"), id);
    }
    for (const id of ["nowhere", "Not/an id"]) {
      await page.goto(`/workbench?event=${encodeURIComponent(id)}`);
      await shows(page, "#event-notice, #stock", `This shop has no event ${id}. Choose another one.`);
      assert.equal(await page.inputValue("#events"), "");
    }
    await press(page, "Older events");
    await page.selectOption("#events", "mine");
    await shows(page, "#stock-free, #older-events", 7);
  });

  await t.test("every currency is shown and read with the decimal places of ISO 4217", async () => {
    for (const [currency, shown] of [["COP", /COP\s12,345\.67$/], ["IQD", /1,234\.567$/], ["CLF", /123\.4567$/], ["XAU", /1,234,567$/]]) {
      await shop.createEvent(currency.toLowerCase(), 1, { amount_minor: 1234567, currency });
      await page.goto(`/workbench?event=${currency.toLowerCase()}`);
      await shows(page, "#stock-words", shown);
    }
    for (const [language, sign] of [["es", ","], ["en", "."]]) {
      await page.goto(`/workbench?lang=${language}`);
      const all = await page.evaluate(async () => {
        const { money, readPrice } = await import("/assets/price.js");
        return [...document.querySelectorAll("[name=currency] option")].map(({ value: currency }) => {
          const number = (minor) => /\d(.*\d)?/.exec(money({ amount_minor: minor, currency }))[0];
          return [currency, number(123456789), readPrice(number(123456789), currency).minor, readPrice("1", currency).minor, number(2n ** 63n - 1n)];
        });
      });
      assert(all.length > 170);
      for (const [currency, shown, read, one, largest] of all) {
        const places = Number(Object.keys(PLACES).find((count) => PLACES[count].includes(currency)) ?? 2);
        const seen = [shown.split(sign)[1]?.length ?? 0, read, one, largest.replace(/\D/g, "")];
        assert.deepEqual(seen, [places, 123456789, 10 ** places, String(2n ** 63n - 1n)], `${currency} in ${language}`);
      }
    }
  });

  for (const [language, prices] of Object.entries(PRICES)) {
    await t.test(`prices as people type them: ${language}`, async () => {
      await page.goto(`/workbench?lang=${language}`);
      const field = (name) => page.locator(`#create [name=${name}]`);
      const refusal = (name) => field(name).evaluate((input) => input.validationMessage);
      for (const [at, [price, currency, expected]] of [...IN_BOTH, ...prices].entries()) {
        const name = `Price ${language} ${at}`;
        await page.locator("#create-box").evaluate((box) => { box.open = true; });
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

  await t.test("every Execute of /docs/ works, from the top", async () => {
    await page.goto("/docs/");
    await shows(page, ".opblock-tag > a", /^events\|purchases/);
    await page.click("button.authorize");
    const scheme = page.locator(".auth-container", { has: page.locator("h4", { hasText: /^presenter\s/ }) });
    await scheme.locator("input").fill(shop.token);
    await scheme.locator("button.authorize").click();
    await page.click(".modal-ux .close-modal");
    for (const operation of await page.locator(".opblock").all()) {
      const click = (selector) => operation.locator(selector).dispatchEvent("click");
      await click(".opblock-summary-control");
      await operation.locator(".responses-table").waitFor();
      await click(".execute");
      const status = await operation.locator(".live-responses-table tbody .response-col_status").textContent();
      const id = await operation.getAttribute("id");
      // This shop has printed no link to sign in with.
      assert.match(status, id.endsWith("sign_in") ? /^401$/ : /^20\d$/, id);
      await click(".opblock-summary-control");
    }
    await page.goto("/docs/services/");
    await page.locator(".opblock-summary-control").first().click();
    await page.locator(".responses-table").waitFor();
    assert.equal(await page.locator(".execute, .try-out__btn").count(), 0);
  });
}));
