// Opens the page in Chromium, and uses it as a person would.

import assert from "node:assert/strict";
import { chromium } from "playwright-core";
import { Shop, WITHIN_MS, eventually } from "./shop.mjs";

export const PROJECTOR = { width: 1280, height: 720 };
export const PHONE = { width: 390, height: 844 };

/**
 * Runs `work` with a new shop and a new browser. Fails if a page has thrown an error or has called another
 * host.
 */
export async function withShop(work, settings) {
  const args = ["--disable-gpu", "--no-proxy-server", "--host-resolver-rules=MAP *.example 127.0.0.1"];
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args });
  const problems = [];
  let shop;

  /** Opens a page on a device of its own. `prepare` can change that device first. */
  async function visit(path, { prepare, ...options } = {}) {
    const { origin } = new URL(path, shop.url);
    const context = await browser.newContext({
      viewport: PROJECTOR,
      locale: "en-US",
      baseURL: shop.url,
      reducedMotion: "reduce",
      ...options,
    });
    context.setDefaultTimeout(WITHIN_MS);
    context.on("weberror", (error) => problems.push(error.error().stack));
    context.on(
      "console",
      (message) => message.text().includes("Content Security Policy") && problems.push(message.text()),
    );
    context.on(
      "request",
      (request) =>
        /^(data|blob):/.test(request.url()) ||
        request.url().startsWith(origin) ||
        problems.push(request.url()),
    );
    const page = await context.newPage();
    await prepare?.(page);
    await page.goto(path);
    return page;
  }

  /** Opens "Explore" with the presenter's link. */
  async function present(options) {
    const page = await visit(`/explore#token=${shop.token}`, options);
    await page.locator("#chip-leader.good").waitFor({ state: "attached" });
    return page;
  }

  try {
    shop = process.env.SHOP_URL
      ? Shop.at(process.env.SHOP_URL, process.env.PRESENTER_TOKEN)
      : await Shop.start(settings);
    await work({ shop, visit, present });
  } finally {
    await browser.close();
    await shop?.stop();
    assert.deepEqual(problems, []);
  }
}

/**
 * Waits until the visible elements have these texts. A string or a pattern stands for all of them, joined by
 * "|".
 */
export function shows(page, selector, expected) {
  return eventually(async () => {
    const text = (await page.locator(selector).filter({ visible: true }).allTextContents()).join("|");
    if (expected instanceof RegExp) assert.match(text, expected);
    else assert.equal(text, [expected].flat().join("|"));
  });
}

export const button = (scope, name) => scope.getByRole("button", { name, exact: true });
export const press = (scope, name) => button(scope, name).click();
export const openTab = (page, name) => page.getByRole("link", { name, exact: true }).click();

/** Presses a button that starts rounds, and waits for their end. */
export async function sendBuyers(scope, name = "Send the buyers") {
  await press(scope, name);
  await eventually(async () => assert(await button(scope, name).isEnabled()));
}
