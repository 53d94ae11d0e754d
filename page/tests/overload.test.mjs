// A phone waits for an overloaded shop. The tests control the page's clock.

import assert from "node:assert/strict";
import test from "node:test";
import { PHONE, shows, withShop } from "./browser.mjs";
import { checkLayout } from "./layout.mjs";

const PURCHASES = "**/v1/purchases";
const OVERLOADED = { status: 503, headers: { "retry-after": "30" }, json: { type: "/problems/overloaded" } };
const BUSY = { en: /^The shop is busy. Please wait/, es: /^La tienda está ocupada. Espera/ };
/** The default of `--answer-within-ms`. */
const BOX_OFFICE_TIMEOUT_MS = 100_000;

/** Runs in the page. Playwright's own request events could arrive after an assertion. */
function recordPurchases() {
  const send = fetch;
  window.purchases = [];
  window.fetch = (path, request) => {
    if (path === "/v1/purchases") window.purchases.push(request);
    return send(path, request);
  };
}

/** @type {(phone: import("playwright-core").Page) => Promise<string[]>} */
const sentKeys = (phone) =>
  phone.evaluate(() => window.purchases.map(({ headers }) => headers["idempotency-key"]));

test("a phone under overload", (t) =>
  withShop(async ({ shop, visit }) => {
    await shop.createEvent("room-raft-1", 10);

    /**
     * Stops a new phone's clock, and taps "Buy".
     * @param {string} language
     * @param {(route: import("playwright-core").Route) => unknown} respond handles each attempt
     */
    async function buy(language, respond) {
      const phone = await visit(`/buy?lang=${language}`, {
        viewport: PHONE,
        prepare: (page) => page.clock.install({ time: 0 }),
      });
      await phone.locator("#buy").waitFor();
      await phone.clock.pauseAt(3_600_000);
      await phone.evaluate(recordPurchases);
      await phone.route(PURCHASES, respond);
      await phone.click("#buy");
      return phone;
    }

    for (const [language, busy] of Object.entries(BUSY)) {
      await t.test(`it says that it waits, and retries after Retry-After: ${language}`, async () => {
        const phone = await buy(language, (route) => route.fulfill(OVERLOADED));
        await shows(phone, "#answer", busy);
        await checkLayout(phone, `phone-busy-${language}`, [PHONE]);
        await phone.clock.runFor(29_999);
        const [key, ...early] = await sentKeys(phone);
        assert.deepEqual(early, []);
        await phone.unroute(PURCHASES);
        await phone.clock.runFor(1);
        assert.deepEqual(await sentKeys(phone), [key, key]);
        await phone.clock.resume();
        await phone.locator("#seat").waitFor();
        await phone.close();
      });
    }

    await t.test("it keeps its key if a proxy rejects the retry of a lost reply", async () => {
      const { sold } = await shop.audit("room-raft-1");
      const attempts = [
        (route) => route.fetch().then(() => route.abort()),
        (route) => route.fulfill({ status: 404, body: "The tunnel is offline" }),
      ];
      const phone = await buy("en", (route) =>
        attempts.length ? attempts.shift()(route) : route.continue(),
      );
      await phone.clock.resume();
      await phone.locator("#seat").waitFor();
      const keys = await sentKeys(phone);
      assert.deepEqual(keys, [keys[0], keys[0], keys[0]]);
      assert.equal((await shop.audit("room-raft-1")).sold, sold + 1);
      await phone.close();
    });

    await t.test("it gives up an attempt only after the box office's timeout", async () => {
      const phone = await buy("en", () => {});
      const isAborted = () => phone.evaluate(() => window.purchases[0].signal.aborted);
      await phone.clock.runFor(BOX_OFFICE_TIMEOUT_MS);
      assert.equal(await isAborted(), false);
      await phone.clock.runFor(BOX_OFFICE_TIMEOUT_MS);
      assert.equal(await isAborted(), true);
    });
  }));
