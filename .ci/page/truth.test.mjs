// The page shows nothing as good or current without evidence, and "Clear" leaves nothing behind.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import test from "node:test";
import { checkLane } from "./audited.mjs";
import { PHONE, openTab, press, sendBuyers, shows, withShop } from "./browser.mjs";
import { checkLayout } from "./layout.mjs";
import { eventually } from "./shop.mjs";

/** Notes each moment at which `isWrong` holds in the page. Returns the function that checks that there was none. */
async function never(page, isWrong) {
  await page.evaluate(`{
    const wrong = (window.wrong = []), all = (selector) => [...document.querySelectorAll(selector)];
    window.observer?.disconnect();
    window.observer = new MutationObserver(() => (${isWrong})(all) && wrong.push(document.body.innerText));
    observer.observe(document.body, { subtree: true, childList: true, attributes: true, characterData: true });
  }`);
  return async () => assert.deepEqual((await page.evaluate("wrong")).slice(0, 1), []);
}

/** Starts purchases that wait between their read and their write. Returns the function that lets them finish. */
async function readAndWait(shop, eventId, count) {
  const names = Array.from({ length: count }, () => randomUUID());
  const order = (name, orders) => Promise.all(shop.urls.inventory.map((url) => shop.call("PUT", `${url}/v1/breakpoints/${name}`, orders)));
  const hold = () => Promise.all(names.map((name) => order(name, { wait_at: ["read"] })));
  await hold();
  const bought = names.map((name) => shop.call("POST", `${shop.urls.checkout[0]}/v1/purchases`,
    { buyer: name, items: [{ event_id: eventId, quantity: 1 }], card: "card_ok" }, { "idempotency-key": name, "breakpoints": name, "lock-strategy": "none" }));
  await eventually(async () => assert((await hold()).every((steps) => steps.some(Boolean))));
  const renewal = setInterval(hold, 3000).unref();
  return () => {
    clearInterval(renewal);
    return Promise.all([...names.map((name) => order(name, {})), ...bought]);
  };
}

test("what the page claims", (t) => withShop(async ({ shop, visit, present }) => {
  const page = await present();
  let phone;
  /** Keeps the buyers of a round waiting until the result is called. */
  async function stopTheBank() {
    await shop.call("PUT", "/v1/faults/gateway.before-charge", { effect: "error=503" });
    return () => shop.call("DELETE", "/v1/faults/gateway.before-charge");
  }

  await t.test("the majority agrees with the isolated nodes and the cut links at every moment", async () => {
    await openTab(page, "Log");
    await shows(page, "#majority", "majority: 3 of 3");
    const check = await never(page, (all) => {
      const [cut, isolated] = [all("#links .cut").length, all("#logs .isolation.primary").length];
      const isGreen = all("#majority[data-look=good], #chip-leader.good").length;
      return (isGreen && (cut > 2 || isolated > 1)) || (all("#majority")[0].textContent.includes("3 of 3") && cut);
    });
    const followers = await page.locator(".node:not(.leader) button").evaluateAll((all) => all.map(({ value }) => `#logs [value="${value}"]`));
    for (const [at, follower] of followers.entries()) {
      await page.click(follower);
      await shows(page, "#majority", ["majority: 2 of 3", "no majority: 1 of 3"][at]);
    }
    await eventually(async () => assert.equal((await shop.get("/v1/topology")).cluster.connected, 1));
    await check();
  });

  await t.test("a notice ends with its cause: the majority, which another client has restored", async () => {
    await press(page, "One buyer");
    await shows(page, "#notice", /lock/);
    await openTab(page, "Money");
    for (const point of await shop.armed()) await shop.call("DELETE", `/v1/faults/${point}`);
    await shows(page, "#chips .good", /leads.*ready/);
    assert.equal(await page.textContent("#notice"), "");
  });

  await t.test("a leader that does not answer, or a shop that is paused, is not green", async () => {
    await openTab(page, "Log");
    await shows(page, "#majority", "majority: 3 of 3");
    const { leader } = (await shop.get("/v1/topology")).cluster;
    await page.route("**/v1/cluster/log*", async (route) =>
      route.fulfill({ json: { nodes: (await shop.get("/v1/cluster/log")).nodes.filter(({ id }) => id !== leader) } }));
    await shows(page, "#majority, #chip-leader", ["electing a leader…", "electing a leader…"]);
    await page.unrouteAll({ behavior: "wait" });
    shop.program.kill("SIGSTOP");
    try {
      await shows(page, "#majority, #chips li", ["no answer", "reconnecting…"]);
    } finally {
      shop.program.kill("SIGCONT");
    }
    await shows(page, "#majority, #chips li", /^majority: 3 of 3\|live/);
  });

  await t.test("a reload during a round shows no old result beside it, and the second round still runs", async () => {
    await openTab(page, "Seats");
    await page.getByLabel("Buyers").fill("3");
    await sendBuyers(page);
    const restart = await stopTheBank();
    await press(page, "Send the buyers");
    await shows(page, ".lane .status", /requests have an answer/);
    await page.reload();
    await shows(page, "#score-rows th", ["none", "raft", "none"]);
    await shows(page, ".lane[aria-label=raft] :is(dd, .status)", ["–", "–", "–", "Waiting for the other round…"]);
    await press(page, "Send the buyers");
    await shows(page, "#notice", /a round is running/);
    await restart();
    await eventually(async () => assert.deepEqual((await shop.rounds()).map(({ status }) => status), Array(4).fill("done")));
    await page.reload();
    for (const strategy of ["none", "raft"]) await checkLane(shop, page, strategy);
    await shows(page, ".earlier", "");
  });

  await t.test("an earlier round is marked, and leaves if it had other buyers", async () => {
    for (const [buyers, left] of [["3", /^10.*From an earlier round/], ["2", /^–\|–\|–$/]]) {
      await page.getByLabel("Buyers").fill(buyers);
      await sendBuyers(page.locator(".lane").last(), "Only this one");
      await shows(page, ".lane[aria-label=none] :is(dd, .earlier)", left);
    }
  });

  await t.test("a phone learns that its seat was sold 14 times, also after its own answer", async () => {
    await shop.createEvent("room-none-1", 1);
    phone = await visit("/buy", { viewport: PHONE });
    await phone.getByLabel("Your name").fill("Ana");
    const finish = await readAndWait(shop, "room-none-1", 13);
    await press(phone, "Buy a ticket");
    await shows(phone, "#answer.good", "You have seat 1.");
    await finish();
    await shows(phone, "#answer.bad", "You have seat 1, but it was sold 14 times.");
    await checkLayout(phone, "phone-14", [PHONE]);

    await shop.createEvent("room-raft-2", 2);
    await press(phone, "Buy a ticket");
    await shows(phone, "#answer.good", "You have seat 1.");
  });

  await t.test("without the shop, nothing is green; with it, no notice asks for it", async () => {
    await shop.stop();
    await shows(phone, "#sale, #answer:not(.good)", ["No answer. Is the shop still running?", "You have seat 1."]);
    await press(page, "Clear");
    await shows(page, "#notice, #chips li", ["No answer. Is the shop still running?", "reconnecting…"]);
    await shop.run();
    await shows(page, "#chip-stream", "live");
    assert.equal(await page.textContent("#notice"), "");
    await shows(phone, "#sale, #answer.good", ["Seats: 2. Sold: 1.", "You have seat 1."]);
    await page.route("**/v1/stage", (route) => route.abort(), { times: 1 });
    await press(page, "Clear");
    await shows(page, "#notice", "The last request was lost. Try again.");
  });

  await t.test("Clear ends the sale on the phones, the menus' choices, and a round in progress", async () => {
    await openTab(page, "Step by step");
    await page.selectOption("[name=protection]", "raft");
    await shows(phone, "#vote h2", /seat/);
    await openTab(page, "Seats");
    const restart = await stopTheBank();
    await press(page, "Send the buyers");
    await shows(page, ".lane .status", /requests have an answer/);
    await press(page, "Clear");
    await shows(phone, "#sale, #buy, #vote", "The sale has not started yet.");
    await shows(await visit("/buy", { viewport: PHONE }), "#sale, #buy", "The sale has not started yet.");
    assert.equal(await page.inputValue("[name=protection]"), "none");
    await restart();
    await eventually(async () => assert.deepEqual((await shop.rounds()).map(({ status }) => status), ["done"]));
    await shop.buy("room-raft-2");
    for (const tab of [page, await visit("/")]) {
      await tab.evaluate(async () => {
        const { on } = await import("/assets/live.js");
        for (let second = 0; second < 2; second++) await new Promise((resolve) => on("alive", resolve));
      });
      await shows(tab, ".lane dd, #score-rows tr", Array(6).fill("–"));
    }
  });
}));
