// The page with other numbers of instances than two, and with the names of pods. The test edits the topology
// in the page's stream.

import assert from "node:assert/strict";
import test from "node:test";
import { PHONE, PROJECTOR, openTab, shows, withShop } from "./browser.mjs";
import { checkLayout } from "./layout.mjs";
import { eventually } from "./shop.mjs";
import { play, pressKey } from "./talk.mjs";

/** Runs in the page. `window.scale(n)` then repeats the last topology with n instances of inventory. */
function editStream() {
  delete window.SharedWorker;
  window.EventSource = class extends EventSource {
    addEventListener(name, deliver) {
      if (name !== "topology") return super.addEventListener(name, deliver);
      let count = 2;
      return super.addEventListener(name, ({ data }) => {
        const topology = JSON.parse(data);
        topology.cluster.nodes.forEach((node, at) => {
          node.hosted_by = `shop-${topology.services[at].name}-1`;
        });
        window.scale = (length) => {
          count = length;
          topology.services[1].instances = Array.from({ length }, (_, at) => ({
            instance: `shop-inventory-${at + 1}`,
            url: "",
            health: "up",
          }));
          deliver({ data: JSON.stringify(topology) });
        };
        window.scale(count);
      });
    }
  };
}

test("instances come and go", (t) =>
  withShop(async ({ shop, visit }) => {
    const page = await visit("/healthz");
    await page.addInitScript(editStream);
    const scale = (count) => eventually(() => page.evaluate((count) => window.scale(count), count));

    await t.test("Locks has a dot for each, and a service without any is not well", async () => {
      await page.goto("/explore#lock");
      await scale(8);
      await shows(page, "#chip-instances.good", "13 of 13 instances ready");
      assert.equal(await page.locator(".lamp[title^=shop-inventory]").count(), 8);
      await scale(0);
      await shows(page, ".lamp.bad", "no instance");
      await shows(page, "#chip-instances.unsure", "5 of 5 instances ready");
    });

    await t.test("Explore has room for the most that a service can have", async () => {
      await page.goto(`/explore#token=${shop.token}`);
      await openTab(page, "Lock cluster");
      await scale(32);
      await shows(page, "#services", /inventory32 × ●/);
      await checkLayout(page, "many-instances", [PHONE, PROJECTOR]);
    });

    await t.test("the talk counts them, and says why one mutex has not failed", async () => {
      await page.goto(`/#token=${shop.token}`);
      await scale(8);
      await play(page, "purchase");
      await shows(page, "#picture", /7 more.*They run inside the services/);
      await play(page, "mutex");
      await shows(page, "#picture", /Instances of inventory: 8.*7 more/);
      await scale(1);
      await page.route("**/v1/rounds", (route) =>
        route.continue({ postData: { ...route.request().postDataJSON(), strategy: "raft", buyers: 12 } }),
      );
      assert.match((await pressKey(page)).line, /^With one instance of inventory, a mutex is enough/);
      await checkLayout(page, "talk-one-instance", [PROJECTOR]);
    });
  }));
