// The page shows nothing as good or current without evidence, and "Clear" leaves nothing behind.

import assert from "node:assert/strict";
import test from "node:test";
import { lookOf } from "../public/verdicts.js";
import { checkEmpty, checkLane } from "./audited.mjs";
import { PROJECTOR, button, openTab, press, sendBuyers, shows, withShop } from "./browser.mjs";
import { checkLayout } from "./layout.mjs";
import { eventually } from "./shop.mjs";

test("what the page claims", (t) =>
  withShop(async ({ shop, visit, present }) => {
    const page = await present();
    /** Keeps the buyers of a round waiting until the result is called. */
    async function stopTheBank() {
      await shop.call("PUT", "/v1/faults/gateway.before-charge", { effect: "error=503" });
      return () => shop.call("DELETE", "/v1/faults/gateway.before-charge");
    }

    await t.test(
      "a reload during a round shows no old result beside it, and a refused click erases nothing",
      async () => {
        await openTab(page, "Money");
        // If a busy machine leaves a buyer unserved, the result is unknown, and there is no number to keep.
        await eventually(async () => {
          await sendBuyers(page, "Send the double clicks");
          for (const round of (await shop.rounds()).slice(0, 2)) {
            assert(["good", "bad"].includes(lookOf(round.result)), JSON.stringify(round));
          }
        });
        await shows(page, ".side [data-audit=double_charged]", /^\d+\|0$/);
        const moneyRounds = (await shop.rounds()).length;
        await openTab(page, "Seats");
        await openTab(page, "Scores");
        await page.getByRole("spinbutton", { name: "Buyers" }).fill("3");
        await sendBuyers(page);
        const restart = await stopTheBank();
        await press(page, "Send the buyers");
        await shows(page, ".lane .status", /requests have a response/);
        await page.reload();
        await shows(page, "#score-rows th", ["none", "raft-unfenced", "none"]);
        await shows(page, ".lane[aria-label=raft-unfenced] :is(.count, .status)", [
          "?",
          "Waiting for the other round…",
        ]);
        // The notice disappears after ten seconds, or when the stream returns from a pause.
        await eventually(async () => {
          await sendBuyers(page);
          assert.match(await page.textContent("#notice"), /another round was running/);
        });
        await openTab(page, "Money");
        await sendBuyers(page, "Send the double clicks");
        await restart();
        await shows(page, ".side [data-audit=double_charged]", /^\d+\|0$/);
        await openTab(page, "Seats");
        await eventually(async () =>
          assert.deepEqual(
            (await shop.rounds()).map(({ status }) => status),
            Array(moneyRounds + 4).fill("done"),
          ),
        );
        for (const strategy of ["none", "raft-unfenced"]) await checkLane(shop, page, strategy);
        await shows(page, ".earlier", "");
      },
    );

    await t.test("an earlier round is marked, and leaves if it had other buyers", async () => {
      for (const [buyers, left] of [
        ["3", /^3\|From an earlier round/],
        ["2", "?"],
      ]) {
        await page.getByRole("spinbutton", { name: "Buyers" }).fill(buyers);
        await sendBuyers(page.locator(".lane").last(), "Only this one");
        await shows(page, ".lane[aria-label=none] :is(.count, .earlier)", left);
      }
    });

    await t.test(
      "without the shop, no state is green and no result is lost; with it, no notice asks for it",
      async () => {
        await shop.stop();
        await sendBuyers(page);
        await press(page, "Clear");
        await shows(page, "#notice, #chips li", ["No answer. Is the shop still running?", "reconnecting…"]);
        await shows(page, ".lane .count", ["?", 2]);
        await shop.run();
        await page.locator("#chip-stream.good").waitFor({ state: "attached" });
        assert.equal(await page.textContent("#notice"), "");
        await page.route("**/v1/stage", (route) => route.abort(), { times: 1 });
        await press(page, "Clear");
        await shows(page, "#notice", "The last request was lost. Try again.");
      },
    );

    await t.test(
      "Clear removes the room's sale, the menus' choices and a round in progress, and says why Send waits",
      async () => {
        await shop.createEvent("room-raft-2", 2);
        await openTab(page, "Step by step");
        await page.selectOption("[name=protection]", "raft");
        await openTab(page, "Seats");
        const restart = await stopTheBank();
        await press(page, "Send the buyers");
        await shows(page, ".lane .status", /requests have a response/);
        await press(page, "Clear");
        for (const view of ["Money", "Seats"]) {
          await openTab(page, view);
          await shows(page, "#left-over", /^The cleared round is still running/);
        }
        assert.equal(await page.inputValue("[name=protection]"), "none");
        await checkLayout(page, "left-over", [PROJECTOR]);
        await restart();
        await shows(page, "#left-over", "");
        await eventually(async () => assert(await button(page, "Send the buyers").isEnabled()));
        await eventually(async () =>
          assert.deepEqual(
            (await shop.rounds()).map(({ status }) => status),
            ["done"],
          ),
        );
        await shop.buy("room-raft-2");
        for (const tab of [page, await visit("/explore")]) {
          await tab.evaluate(async () => {
            const { on } = await import("/assets/live.js");
            for (let second = 0; second < 2; second++) await new Promise((resolve) => on("alive", resolve));
          });
          await checkEmpty(tab);
        }
      },
    );
  }));
