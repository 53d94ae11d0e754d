// The reader's settings: the browser's zoom and translation, and the system's contrast theme.

import assert from "node:assert/strict";
import test from "node:test";
import { PNG } from "pngjs";
import en from "../public/talk/script/en.js";
import { PHONE, shows, withShop } from "./browser.mjs";
import { checkLayout } from "./layout.mjs";
import { eventually } from "./shop.mjs";
import { play, settled } from "./talk.mjs";

const SCREEN = { width: 1920, height: 1080 };
const TOOLBARS = 90;
/** WCAG 2.2, "Reflow": in this size, a page scrolls in only one direction. */
const SMALLEST = { width: 320, height: 256 };
const VIEWS = "seats scores timeline cluster faults distance phones money log steps sale lock audit";
/** These views read the shop when they open. They are complete when they show this element. */
const LAST_PARTS = { cluster: "button", lock: "button", log: "li button", sale: "#stock", audit: "#report" };

/** A browser without a window has no zoom. This sets the sizes that a maximized window reports with one. */
async function zoomTo(page, zoom, { toolbars = TOOLBARS, sidePanel = 0, isFirefox = false } = {}) {
  await page.evaluate(
    ({ width, height, zoom, unit }) => {
      Object.assign(window, { outerWidth: width / unit, outerHeight: height / unit, devicePixelRatio: zoom });
      window.screen = { width: outerWidth, height: outerHeight };
    },
    { ...SCREEN, zoom, unit: isFirefox ? zoom : 1 },
  );
  const width = Math.round((SCREEN.width - sidePanel) / zoom);
  const height = Math.round((SCREEN.height - toolbars) / zoom);
  await page.setViewportSize({ width, height });
  await page.evaluate(() => dispatchEvent(new Event("resize")));
}

/** Returns the height of a letter on the screen. */
const sizeOf = (page, selector) =>
  page
    .locator(selector)
    .first()
    .evaluate(
      (element) =>
        parseFloat(getComputedStyle(element).fontSize) * (element.getScreenCTM?.().a ?? 1) * devicePixelRatio,
    );

async function checkGrowth(page, selectors, options) {
  await zoomTo(page, 1, options);
  const before = await Promise.all(selectors.map((selector) => sizeOf(page, selector)));
  await zoomTo(page, 2, options);
  for (const [at, selector] of selectors.entries()) {
    await eventually(async () => assert((await sizeOf(page, selector)) > 1.6 * before[at], selector));
  }
}

/** Runs in the page. Like Chrome's translation, it puts a `font` element in place of each text. */
function translateToCapitals(root) {
  for (const element of [root, ...root.querySelectorAll("*")].filter(({ translate }) => translate)) {
    for (const text of [...element.childNodes].filter((node) => node instanceof Text && node.data.trim())) {
      const font = document.createElement("font");
      font.append(text.data.toUpperCase());
      text.replaceWith(font);
    }
  }
}
const translate = (page, selector) => page.locator(selector).evaluate(translateToCapitals);

/** Returns the difference between the lightest and the darkest pixel of an element, from 0 to 255. */
async function contrastOf(locator) {
  const { data } = PNG.sync.read(await locator.screenshot());
  const greens = data.filter((_, at) => at % 4 === 1).sort();
  return greens.at(-1) - greens[0];
}

test("the reader's settings", (t) =>
  withShop(async ({ shop, visit, present }) => {
    const page = await visit(`/#token=${shop.token}`);
    await settled(page);

    await t.test("the words of a picture are visible in a dark and in a light contrast theme", async () => {
      for (const [beat, colorScheme] of [
        ["opening", "light"],
        ["race", "dark"],
      ]) {
        await page.emulateMedia({ forcedColors: "active", colorScheme });
        await play(page, beat);
        const words = page.locator("#picture text").getByText(/^(Ana|no lock|One ticket.*)$/);
        for (const word of await words.all()) {
          assert((await contrastOf(word)) > 120, await word.textContent());
        }
      }
      await page.emulateMedia({ forcedColors: "none", colorScheme: "light" });
    });

    await t.test("the zoom does not decide whether the slide is on a projector", async () => {
      for (const zoom of [0.8, 1.1, 2]) {
        for (const toolbars of [0, TOOLBARS]) {
          await zoomTo(page, zoom, { toolbars });
          assert.equal(await page.isVisible("#explanation"), toolbars > 0, `${zoom}, toolbars: ${toolbars}`);
        }
      }
    });

    await t.test("the zoom enlarges a slide, and a side panel does not", async () => {
      const texts = ["#line", "#explanation", "#picture text"];
      for (const isFirefox of [false, true]) await checkGrowth(page, texts, { isFirefox });
      await zoomTo(page, 1, { sidePanel: 400 });
      await checkLayout(page, "talk-side-panel", [page.viewportSize()]);
    });

    await t.test("a translation stays until the text changes, and leaves out SQL and commands", async () => {
      const phone = await visit("/buy", { viewport: PHONE });
      const [{ poll, notes }] = en.guess.frames;
      await play(page, "guess");
      await shows(phone, "#asked", poll);
      await checkLayout(phone, "phone-smallest", [SMALLEST, { width: PHONE.width / 2, height: 422 }, PHONE]);
      for (const each of [page, phone]) await translate(each, "main");
      await phone.click('[data-option="2"]');
      await shows(phone, "#choice", /^You chose C/);
      await shows(page, "#corner b", "1 of 1");
      await shows(phone, "#asked", poll.toUpperCase());
      await shows(page, "#explanation", notes.toUpperCase());
      await phone.context().close();

      await play(page, "transaction");
      await shows(page, "#explanation [translate=no]", ["“serializable”", "“select … for update”"]);
      await shows(page, "#picture [translate=no]", /^read committed.*select available/);
      await play(page, "closing", 1);
      await translate(page, "main");
      await shows(page, "#explanation", /RUN “cargo run -- lab 1”, OR READ docs\/your-service.md/);
    });
    await page.context().close();

    const explore = await present();
    await t.test("Explore keeps a translation, and the names of strategies", async () => {
      await shop.call("POST", "/v1/rounds", { strategy: "raft", capacity: 1, buyers: 2 });
      await explore.goto("/explore#scores");
      await shows(explore, "#score-rows a", "pass");
      await translate(explore, "#score-rows");
      // The next round draws all scores again, but one about money adds no row.
      const clicks = { strategy: "raft", charge_strategy: "raft", capacity: 32, buyers: 16, clicks: 2 };
      await shop.call("POST", "/v1/rounds", clicks);
      await explore.locator("#money .status:not(:empty)").first().waitFor({ state: "attached" });
      await shows(explore, "#score-rows :is(th, a)", ["raft", "PASS"]);
    });

    await t.test("the zoom enlarges Explore, and no view scrolls sideways", async () => {
      await checkGrowth(explore, ["#send label"]);
      for (const zoom of [2, SCREEN.width / SMALLEST.width]) {
        await zoomTo(explore, zoom);
        for (const view of VIEWS.split(" ")) {
          await explore.goto(`/explore#${view}`);
          await explore
            .locator(`#${view} ${LAST_PARTS[view] ?? ""}`)
            .first()
            .waitFor();
          await eventually(() => checkLayout(explore, `zoomed-${view}`, [explore.viewportSize()]));
        }
      }
    });
  }));
