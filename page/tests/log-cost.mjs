// Measures how many sales an open log view costs. The browser runs on the shop's machine, as in a demo.
//
// Buyers buy without a pause, while rounds without a page alternate with rounds with the log view. The order
// within a pair alternates, too, because the shop becomes slower as its databases grow.

import { setTimeout as sleep } from "node:timers/promises";
import { shows, withShop } from "./browser.mjs";

const BUYERS = 16;
const PAIRS = Number(process.env.PAIRS ?? 10);
const ROUND_MS = 4000;
/** Loading or leaving the page is not measured. */
const SETTLE_MS = 1500;

const mean = (numbers) => numbers.reduce((sum, number) => sum + number) / numbers.length;

await withShop(async ({ shop, visit }) => {
  const page = await visit("/explore");
  await shop.createEvent("gala", 1_000_000);
  let [sales, isSelling, isOpen] = [0, true, undefined];
  const buyers = Array.from({ length: BUYERS }, async () => {
    while (isSelling) if ((await shop.buy("gala")).status === "completed") sales++;
  });

  async function salesPerSecond(shallBeOpen) {
    if (isOpen !== shallBeOpen) {
      isOpen = shallBeOpen;
      await page.goto(isOpen ? "/explore#log" : "about:blank");
      if (isOpen) await shows(page, "[data-entry]", /lock/);
      await sleep(SETTLE_MS);
    }
    const [before, began] = [sales, performance.now()];
    await sleep(ROUND_MS);
    return (1000 * (sales - before)) / (performance.now() - began);
  }

  const pairs = [];
  for (let at = 0; at < PAIRS; at++) {
    const pair = {};
    for (const name of at % 2 ? ["open", "closed"] : ["closed", "open"]) {
      pair[name] = await salesPerSecond(name === "open");
    }
    console.log(
      `sales per second: ${pair.closed.toFixed(0)} without a page, ${pair.open.toFixed(0)} with the log view`,
    );
    pairs.push(pair);
  }
  isSelling = false;
  await Promise.all(buyers);

  const [closed, open] = ["closed", "open"].map((name) => mean(pairs.map((pair) => pair[name])));
  const costs = pairs.map((pair) => (100 * (pair.closed - pair.open)) / closed);
  const error = Math.sqrt(mean(costs.map((cost) => (cost - mean(costs)) ** 2)) / (PAIRS - 1));
  console.log(
    `mean: ${closed.toFixed(0)} and ${open.toFixed(0)}; the log view costs ${mean(costs).toFixed(1)} % (standard error ${error.toFixed(1)})`,
  );
});
