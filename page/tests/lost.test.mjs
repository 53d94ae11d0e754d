// Each ticket is drawn on its seat, even if a response was lost on its way to checkout or to the buyer.

import assert from "node:assert/strict";
import test from "node:test";
import { SEATED, checkEmpty, checkLane } from "./audited.mjs";
import { PROJECTOR, openTab, press, sendBuyers, shows, withShop } from "./browser.mjs";
import { checkLayout } from "./layout.mjs";
import { startProxy } from "./proxy.mjs";
import { eventually } from "./shop.mjs";
import { play, pressKey, settled } from "./talk.mjs";

test("every ticket is in the picture", (t) =>
  withShop(async ({ shop, visit, present }) => {
    const page = await present();
    const spanish = await visit("/explore?lang=es");

    async function checkScreens(name) {
      await checkLayout(page, `lost-${name}-en`, [PROJECTOR]);
      await checkLayout(spanish, `lost-${name}-es`, [PROJECTOR]);
    }

    /** Runs both rounds. A busy machine can leave a buyer unserved, and then there is no verdict to check. */
    async function checkRounds(capacity, buyers) {
      await page.locator("#send [name=capacity]").fill(String(capacity));
      await page.locator("#send [name=buyers]").fill(String(buyers));
      await eventually(async () => {
        await sendBuyers(page);
        assert((await shop.rounds()).slice(0, 2).every(({ result }) => result.verdict !== "unknown"));
      });
      for (const strategy of ["none", "raft-unfenced"]) await checkLane(shop, page, strategy);
    }

    const points = await page.locator("#switches input").evaluateAll((all) => all.map(({ value }) => value));
    assert(points.includes("inventory.after-hold"));
    for (const point of points) {
      await t.test(`with the fault switch ${point}`, async () => {
        const flip = async (armed) => {
          await page.locator(`#switches [value="${point}"]:enabled`).dispatchEvent("click");
          await eventually(async () => assert.deepEqual(await shop.armed(), armed));
        };
        await flip([point]);
        await checkRounds(3, 8);
        if (point === "inventory.after-hold") {
          await checkRounds(30, 20);
          await shows(
            page,
            ".lane[aria-label=raft-unfenced] .status",
            /But no buyers raced for the last seat/,
          );
          await openTab(page, "Time line");
          await page.locator("#race-0 circle").first().waitFor();
          await checkScreens("replies");
        }
        await flip([]);
      });
    }

    const stopTheBank = () => shop.call("PUT", "/v1/faults/gateway.before-charge", { effect: "error=503" });
    const startTheBank = () => shop.call("DELETE", "/v1/faults/gateway.before-charge");
    const holds = (eventId, count) =>
      eventually(async () => assert.equal((await shop.get(`/v1/events/${eventId}`)).held, count));
    const buy = (url, eventId, buyer) =>
      fetch(`${url}/v1/purchases`, {
        method: "POST",
        headers: { "content-type": "application/json", "idempotency-key": eventId },
        body: JSON.stringify({ buyer, items: [{ event_id: eventId, quantity: 1 }], card: "card_ok" }),
      });

    await t.test("a round's sale whose response never passes the box office", async () => {
      await stopTheBank();
      const round = { strategy: "none", capacity: 2, buyers: 1, probe: false, retry_storm: false };
      const { event_id: eventId } = await shop.call("POST", "/v1/rounds", round);
      await holds(eventId, 1);
      const direct = buy(shop.urls.checkout[0], eventId, "Zoe");
      await holds(eventId, 2);
      await Promise.all([startTheBank(), direct]);
      await eventually(async () =>
        assert.equal(await page.locator(`.lane[aria-label=none] ${SEATED}`).count(), 2),
      );
      assert.match(await page.textContent(".lane[aria-label=none] .easel"), /Zoe/);
    });

    await t.test("the room, with connections that a proxy closes", async () => {
      const proxy = Object.assign(await startProxy(t, { host: "127.0.0.1" }), { target: shop.url });
      await page.locator("#send [name=capacity]").fill("3");
      await openTab(page, "Phones");
      await press(page, "Sell to the room without a lock");
      await shows(page, ".lane[aria-label=none] .status", "The room buys.");
      const eventId = await shop.newestEvent();
      const buyers = ["Ana", "Ben", "Carla"];

      await stopTheBank();
      const lost = buyers.map((buyer) => buy(proxy.url, eventId, buyer));
      await holds(eventId, buyers.length);
      proxy.disconnect();
      await Promise.allSettled([...lost, startTheBank()]);
      // Ana retries, and the others never return.
      await eventually(async () => assert.equal((await buy(shop.url, eventId, "Ana")).status, 201));

      assert.equal((await shop.audit(eventId)).sold, buyers.length);
      for (const screen of [page, spanish]) {
        await shows(screen, ".lane[aria-label=none] :is(.count, .standing)", buyers.length);
        const names = await screen.locator(".lane[aria-label=none] .names").allTextContents();
        assert.deepEqual(
          names
            .join()
            .match(/[A-Z][a-z]+/g)
            .sort(),
          buyers,
        );
      }
      await checkScreens("room");
    });

    await t.test("a released hold makes two buyers read one number, but share no seat", async () => {
      await page.locator("#send [name=capacity]").fill("5");
      await press(page, "Sell to the room without a lock");
      await shows(page, ".lane[aria-label=none] .count", 0);
      const eventId = await shop.newestEvent();
      await stopTheBank();
      const declined = shop.buy(eventId, "card_declined").catch(() => {});
      await holds(eventId, 1);
      const ana = buy(shop.url, eventId, "Ana");
      await holds(eventId, 2);
      await Promise.all([startTheBank(), declined, ana]);
      await holds(eventId, 0);
      await buy(shop.url, eventId, "Ben");
      await shows(page, ".lane[aria-label=none] :is(.finding, .count)", ["Tickets sold so far", 2]);
    });

    await t.test("a sale that ends after a restart appears, but not on a new page", async () => {
      const eventId = await shop.newestEvent();
      await stopTheBank();
      const lost = buy(shop.url, eventId, "Carla").catch(() => {});
      await holds(eventId, 1);
      shop.program.kill("SIGKILL");
      await Promise.all([lost, shop.ended]);
      await shop.run();
      await shows(page, ".lane[aria-label=none] .count", 3);
      await Promise.all([page.waitForResponse("**/v1/room"), page.reload()]);
      await page.evaluate(async () => {
        const { on } = await import("/assets/live.js");
        for (let second = 0; second < 2; second++) await new Promise((resolve) => on("alive", resolve));
      });
      await checkEmpty(page);
    });

    await t.test("a slide keeps its seats after a restart and a reload", async () => {
      const talk = await visit(`/#token=${shop.token}`);
      await settled(talk);
      await play(talk, "oversold");
      await pressKey(talk);
      const sold = Number(await talk.textContent("#picture [data-audit=sold]"));
      const isSeated = async () => assert.equal(await talk.locator(`#picture ${SEATED}`).count(), sold);
      await eventually(isSeated);
      await shop.stop();
      await shop.run();
      await talk.reload();
      await eventually(isSeated);
    });
  }));
