// Compares what "Seats" says with the audit.

import assert from "node:assert/strict";
import { shows } from "./browser.mjs";
import { eventually } from "./shop.mjs";

/** A figure per ticket whose seat is known: on a seat, in a pile, or among those who share a small seat. */
export const SEATED = ":is(.taken, .pile > g, .standing > .bad > g > g)";

/** Checks the half that shows the newest round of a strategy. Returns the audit. */
export async function checkLane(shop, page, strategy) {
  const round = (await shop.rounds()).find(({ request }) => request.strategy === strategy);
  const audit = await shop.audit(round.event_id);
  const [lane, isKept] = [`.lane[aria-label=${strategy}]`, audit.verdict === "pass"];
  await shows(
    page,
    `${lane} [data-look=${isKept ? "good" : "bad"}] [data-event="${round.event_id}"][data-audit=sold]`,
    audit.sold,
  );
  const broken = audit.oversold
    ? /^More tickets than seats|^Seats stay empty/
    : /same seat|^Seats stay empty|broken promise/;
  await shows(page, `${lane} .status`, isKept ? /^Every ticket has its own seat/ : broken);
  await eventually(async () => {
    const count = (selector) => page.locator(`${lane} ${selector}`).count();
    assert.deepEqual([await count(".seat"), await count(SEATED)], [audit.capacity, audit.sold]);
    const finding = await page.textContent(`${lane} .finding`);
    assert.equal(parseInt(finding) || 0, audit.oversold || (await count(".shared")), finding);
  });
  return audit;
}

/** Presses the button of the first slide, and checks both halls. Returns the audit of the left one. */
export async function showRace(shop, page, click = () => page.click("#show-race")) {
  await click();
  await page.waitForURL(/\/explore.*#race$/);
  await shows(page, ".lane[aria-label=raft-unfenced] [data-look=good] [data-audit=sold]", 10);
  await checkLane(shop, page, "raft-unfenced");
  return checkLane(shop, page, "none");
}

/** Checks that "Seats" has no result. */
export async function checkEmpty(page) {
  await shows(page, ".lane :is(.finding, .count, .taken, .shared)", ["Not run yet", "?", "Not run yet", "?"]);
  assert.equal(await page.locator("#score-rows tr").count(), 0);
}
