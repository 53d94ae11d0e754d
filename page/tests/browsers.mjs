// Gives the whole talk in Firefox and in WebKit, the engine of Safari. A second browser of the same kind
// answers and buys.

import assert from "node:assert/strict";
import test from "node:test";
import en from "../public/talk/script/en.js";
import { PHONE } from "./browser.mjs";
import { findFaultsOfPictures } from "./layout.mjs";
import { startProxy } from "./proxy.mjs";
import { Shop, eventually } from "./shop.mjs";
import { framesOf, hasMissedRace, readSlide } from "./talk.mjs";
import { BROWSERS, openIn } from "./webdriver.mjs";

const ARROW_RIGHT = "\uE014";
const PRESSES_MAX = 60;

/** Waits until a move has ended on another slide than `before`. */
const slideAfter = (page, before) =>
  eventually(async () => {
    const slide = await page.evaluate(readSlide);
    assert(slide.state && slide.state !== "moving");
    assert.notDeepEqual(slide, before);
    return slide;
  });

async function buyBesideThePhone(shop, phone, hasLock) {
  await phone.click("#buy");
  await shop.buy(await shop.newestEvent()).catch((error) => assert.match(error.message, /sold-out/));
  await phone.shows("section:not([hidden])", /was sold|Sold out/);
  await phone.save(hasLock ? "phone-with-lock" : "phone-without-lock");
}

async function giveTalk(t, shop, page, phone) {
  const seen = new Set();
  for (let slide, isAsked, presses = 0; slide?.key !== ""; await page.press(ARROW_RIGHT)) {
    assert(presses++ < PRESSES_MAX);
    // The room buys only if it has two phones.
    await shop.get("/v1/audience?phone=second");
    slide = await slideAfter(page, slide);
    if (hasMissedRace(slide)) {
      isAsked = false;
      await page.press("r");
      slide = await slideAfter(page, slide);
      continue;
    }
    const [name, frame] = [`${slide.beat}-${slide.frame}`, en[slide.beat].frames[slide.frame]];
    assert.equal(slide.line, frame.line, name);
    seen.add(name);
    if (isAsked) await phone.shows("#verdict", /^You were (right|wrong)$/);
    isAsked = Boolean(frame.options);
    if (isAsked) {
      await phone.shows("#choice", /^Choose one/);
      await phone.click('[data-option="1"]');
      await page.shows("#corner b", /^1 of 2$/);
    }
    if (name === "guess-0" || name === "race-4") await phone.save(`phone-${name}`);
    if (name === "room-1" || name === "room-3") await buyBesideThePhone(shop, phone, name === "room-3");
    await page.save(`talk-${String(seen.size).padStart(2, "0")}-${name}`);
    await t.test(name, async () => assert.deepEqual(await page.evaluate(findFaultsOfPictures), []));
  }
  assert.equal(seen.size, framesOf(en, false).length);
}

for (const name of Object.keys(BROWSERS)) {
  test(name, async (t) => {
    const shop = await Shop.start({ flags: ["--public-url", "http://room.example"] });
    t.after(() => shop.stop());
    const page = await openIn(t, name, `${shop.url}/?lang=en#token=${shop.token}`, {
      width: 1280,
      height: 900,
    });
    const phone = await openIn(t, name, `${shop.url}/buy?lang=en`, PHONE);
    t.diagnostic(`version ${page.version}`);
    await page.shows(".joined", /^1 joined$/);
    await eventually(async () =>
      assert(await page.evaluate(() => performance.getEntries().some(({ name }) => name.includes("qr.svg")))),
    );
    await giveTalk(t, shop, page, phone);

    await page.click("#open-notes");
    await page.switchToOtherWindow();
    await page.shows("#question", /^Where to go next$/);
    await page.save("notes");
    await page.switchToOtherWindow();
    await page.goto(`${shop.url}/explore`);
    await page.shows("#chip-stream", /^live$/);
    await page.click("#send-both");
    await page.shows("#lanes > :last-child [data-audit]", /10/);
    await page.save("explore");

    const proxy = Object.assign(await startProxy(t, { prefix: "/shop" }), { target: shop.url });
    // A page that stops itself never ends loading, for which `goto` would wait.
    await page.evaluate((url) => {
      setTimeout(() => location.assign(url));
    }, `${proxy.url}/?lang=en`);
    await page.shows("h1", /^The shop cannot run under a path$/);
    await page.save("path");
  });
}
