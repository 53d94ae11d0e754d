// Compares what the page says with the audit.

import assert from "node:assert/strict";
import { shows } from "./browser.mjs";
import { eventually } from "./shop.mjs";

/** Checks the half of the stage that shows the newest round of a strategy. Returns the audit. */
export async function checkLane(shop, page, strategy) {
  const round = (await shop.rounds()).find(({ request }) => request.strategy === strategy);
  const audit = await shop.audit(round.event_id);
  const [lane, isKept] = [`.lane[aria-label=${strategy}]`, audit.verdict === "pass"];
  await shows(page, `${lane} .status`, isKept ? /^Every ticket has its own seat/ : audit.oversold ? /^More tickets than seats/ : /same seat|broken promise/);
  await eventually(async () => {
    const wrong = audit.oversold || (await page.locator(`${lane} .twice`).count());
    assert.deepEqual((await page.locator(`${lane} dd`).allTextContents()).map(Number), [audit.capacity, audit.sold, wrong]);
    assert.equal(await page.locator(lane).getAttribute("data-look"), isKept ? "good" : "bad");
  });
  return audit;
}

/** Checks the result of the scene: whether its challenge has succeeded, and the card statements. */
export async function checkScene(shop, page, hasSucceeded) {
  await shows(page, "#result", /^(Yes|No):/);
  assert.match(await page.textContent("#result"), hasSucceeded ? /^Yes/ : /^No: .* once/);
  const { event_id: eventId, setup } = await shop.scene();
  const audit = await shop.audit(eventId);
  const wrong = Number(hasSucceeded);
  assert.deepEqual([audit.oversold, audit.double_charged], setup.challenge === "sell-twice" ? [wrong, 0] : [0, wrong]);
  assert.equal(audit.verdict, hasSucceeded ? "fail" : "pass");
  await shows(page, "#steps .charge", Array(1 + wrong).fill("€49.00"));
}
