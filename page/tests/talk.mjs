// Moves through the talk, and compares its slides with the audit.

import assert from "node:assert/strict";
import { eventually } from "./shop.mjs";

/** The beats whose race no breakpoint orders. If it does not happen, they offer another try. */
const UNAIDED = ["oversold", "room", "mutex", "double-click"];

/** Waits until no move runs, and returns what the slide says. */
export async function settled(page) {
  await page.locator("#slide[data-state]:not([data-state=moving])").waitFor();
  return page.evaluate(readSlide);
}

/** Runs in the page. */
export function readSlide() {
  const [line, key] = ["#line", "#key"].map((selector) => document.querySelector(selector).textContent);
  const { beat, frame, state } = document.querySelector("#slide").dataset;
  return { beat, frame: Number(frame), state, line, key };
}

export async function pressKey(page, key = "ArrowRight") {
  await page.keyboard.press(key);
  return settled(page);
}

/** Opens the page again with a copy of its session storage, as the browser's "Duplicate tab" does. */
export async function duplicate(page) {
  const opened = page.waitForEvent("popup");
  await page.evaluate(() => {
    open(location.href);
  });
  const copy = await opened;
  await standsBy(copy);
  return copy;
}

export const standsBy = (page) => page.locator("#slide[data-state=standby]").waitFor();

export const hasMissedRace = ({ beat, state, line }) =>
  state === "trouble" && UNAIDED.includes(beat) && /no harm|no hizo daño|Only one|Solo un/.test(line);

/** Goes to the beginning of a beat, and presses the key this often. */
export async function play(page, beat, presses = 0) {
  if (await page.evaluate((beat) => location.hash === `#${beat}`, beat)) await page.keyboard.press("r");
  else {
    await page.evaluate((beat) => {
      location.hash = beat;
    }, beat);
  }
  await page.locator(`#slide[data-beat=${beat}]`).waitFor();
  for (let press = 0; press < presses; press++) {
    const { state, line } = await pressKey(page);
    assert.equal(state, "ready", line);
  }
  return settled(page);
}

/** Returns the name of each frame that the key leads to. */
export function framesOf(script, hasPostgres) {
  const all = Object.entries(script).flatMap(([beat, { frames }]) => frames.map((_, at) => `${beat} ${at}`));
  // The key that ends the guess also sends the buyers.
  return all.filter((name) => name !== "oversold 0" && (hasPostgres || !/^transaction [0-3]/.test(name)));
}

/** Compares each number that the picture takes from the audit with the audit. Returns the numbers. */
export async function checkFigures(shop, page) {
  const figures = await page
    .locator("#picture [data-audit]")
    .evaluateAll((all) => all.map(({ dataset, textContent }) => ({ ...dataset, textContent })));
  return Promise.all(
    figures.map(async ({ event, audit: field, textContent }) => {
      const shown = Number(/\d+/.exec(textContent)[0]);
      assert.equal(shown, (await shop.audit(event))[field], `${field}: ${textContent}`);
      return shown;
    }),
  );
}

/** Waits until the shop has no fault, no waiting request and no held lock. */
export const checkNothingIsLeft = (shop) =>
  eventually(async () => {
    assert.deepEqual(
      [await shop.armed(), await shop.scene(), (await shop.get("/v1/locks")).locks],
      [[], null, []],
    );
    assert.equal((await shop.get("/v1/audience")).poll, null);
  });
