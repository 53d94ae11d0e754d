// The examples of the API's page.

import assert from "node:assert/strict";
import test from "node:test";
import { shows, withShop } from "./browser.mjs";

test("the schemas are collapsed, and the strategies are explained", () =>
  withShop(async ({ visit }) => {
    const page = await visit("/docs/");
    await page.click("#operations-purchases-buy_tickets .opblock-summary-control");
    await shows(page, '[data-param-name="Lock-Strategy"] li', /atomic: One conditional update/);
    for (const path of ["/docs/", "/docs/services/"]) {
      await page.goto(path);
      await page.locator("section.models").waitFor();
      assert.equal(await page.locator("section.models.is-open").count(), 0, path);
    }
  }));

test("every Execute of /docs/ works, from the top", () =>
  withShop(async ({ shop, visit }) => {
    const page = await visit("/docs/");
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
      const status = await operation
        .locator(".live-responses-table tbody .response-col_status")
        .textContent();
      const id = await operation.getAttribute("id");
      // This shop has printed no link to sign in with.
      assert.match(status, id.endsWith("sign_in") ? /^401$/ : /^20\d$/, id);
      await click(".opblock-summary-control");
    }
    await page.goto("/docs/services/");
    await page.locator(".opblock-summary-control").first().click();
    await page.locator(".responses-table").waitFor();
    assert.equal(await page.locator(".execute, .try-out__btn").count(), 0);
  }));
