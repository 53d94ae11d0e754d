// Clicks through "Step by step", and compares what it says with the audit.

import assert from "node:assert/strict";
import { shows } from "./browser.mjs";

const ACTIONS = { A: "step-first", B: "step-second", x: "expire-lock", l: "lose-reply" };
/** A step has finished, or waits for the lock of the other buyer. */
const SETTLED = "#steps:not([aria-busy=true]), #steps:has(#holder.held):has(li:first-child.running)";

/** Makes choices in the menus, and then one click for each letter of `ACTIONS`. */
export async function play(page, clicks, choices = {}) {
  const settle = () =>
    page.waitForFunction((selector) => document.querySelector(selector), SETTLED, { polling: 30 });
  for (const [name, value] of Object.entries(choices)) {
    await page.selectOption(`#steps [name=${name}]`, value).then(settle);
  }
  for (const click of clicks) await page.click(`[value=${ACTIONS[click]}]`).then(settle);
}

/**
 * Checks the result of the scene: whether its challenge has succeeded, the picture's verdict, and the card
 * statements.
 */
export async function checkScene(shop, page, hasSucceeded) {
  await shows(page, "#result", /^(Yes|No):/);
  assert.match(await page.textContent("#result"), hasSucceeded ? /^Yes/ : /^No: .* once/);
  const { event_id: eventId, setup } = await shop.scene();
  const audit = await shop.audit(eventId);
  const [wrong, isAboutSeats] = [Number(hasSucceeded), setup.challenge === "sell-twice"];
  assert.deepEqual([audit.oversold, audit.double_charged], isAboutSeats ? [wrong, 0] : [0, wrong]);
  assert.equal(audit.verdict, hasSucceeded ? "fail" : "pass");
  await shows(page, "#steps .charge", Array(1 + wrong).fill("€49.00"));
  const count = isAboutSeats ? audit.sold : audit.double_charged;
  await shows(
    page,
    `#steps .outcome:has(.${hasSucceeded ? "bad" : "good"}) [data-event="${eventId}"]`,
    new RegExp(`^\\D*${count}\\b`),
  );
}
