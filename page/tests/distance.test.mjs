// The panel "Distance": its choice is the shop's fault, and its figures are measured.

import assert from "node:assert/strict";
import test from "node:test";
import { button, openTab, press, sendBuyers, shows, withShop } from "./browser.mjs";
import { checkSpanish } from "./english.mjs";
import { checkAccessibility, checkLayout } from "./layout.mjs";
import { eventually } from "./shop.mjs";

const FAULT = "/v1/faults/raft.round-trip";
const CHOSEN = "#distance tr:has(:checked)";

function millisecondsIn(text) {
  const [, number, unit] = /([\d.]+) (m?s)$/.exec(text);
  return number * (unit === "s" ? 1000 : 1);
}

test("the distance between the lock nodes", (t) =>
  withShop(async ({ shop, present }) => {
    const page = await present();
    const choose = (name) => page.getByRole("radio", { name }).check();
    const isArmed = (points) => eventually(async () => assert.deepEqual(await shop.armed(), points));
    await openTab(page, "Distance");

    await t.test("on two continents, a purchase takes at least three round trips", async () => {
      await choose("Two continents");
      await sendBuyers(page, "Measure");
      const [purchase, control, ...sales] = await page.locator(`${CHOSEN} b`).allTextContents();
      assert(millisecondsIn(purchase) >= 240 && millisecondsIn(control) > 0, `${purchase}, ${control}`);
      const rounds = await shop.rounds();
      assert.deepEqual(
        rounds.map(({ result }) => [result.strategy, `${Math.round(result.purchases_per_s)}`]),
        [
          ["raft", sales[0]],
          ["atomic", sales[1]],
        ],
      );
      await eventually(async () => assert(millisecondsIn(await page.textContent("#round-trip")) >= 80));
      await checkLayout(page, "distance");
      await checkAccessibility(page);
    });

    await t.test("other views show the delay, and Clear ends it", async () => {
      await openTab(page, "Scores");
      await shows(page, "#chip-distance", "round trip: +80 ms");
      await press(page, "Clear");
      await isArmed([]);
      await openTab(page, "Distance");
      await shows(page, `${CHOSEN} small, #chip-distance, #distance b:not(.empty)`, "round trip: +0 ms");
    });

    await t.test("a figure is unknown if a shell changes the delay meanwhile", async () => {
      await openTab(page, "ES");
      await choose("Una región");
      await page.route(
        "**/v1/purchases",
        (route) => shop.call("PUT", FAULT, { effect: "delay=5ms" }).then(() => route.continue()),
        { times: 1 },
      );
      await press(page, "Medir");
      await shows(page, "#distance tr:nth-child(3) b", ["?", "desconocido", "?", "?"]);
      await shows(page, `${CHOSEN}, #chip-distance`, "ida y vuelta: +5 ms");
      assert(await button(page, "Medir").isDisabled());
      await checkSpanish(page);
      await checkLayout(page, "distancia");
      await choose("Sin retraso");
      await isArmed([]);
    });
  }));
