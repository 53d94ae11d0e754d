// What a presenter may do in "Explore": the page stays true, and leaves nothing behind.

import assert from "node:assert/strict";
import test from "node:test";
import { checkEmpty, checkLane } from "./audited.mjs";
import { button, openTab, press, sendBuyers, shows, withShop } from "./browser.mjs";
import { checkLayout } from "./layout.mjs";
import { eventually } from "./shop.mjs";

const NO_QUORUM = "The lock cluster has no quorum";

const isLive = (page) =>
  page.locator("#chips:has(#chip-stream.good) #chip-leader.good").waitFor({ state: "attached" });

test("Explore", (t) =>
  withShop(async ({ shop, visit, present }) => {
    const page = await present();
    const isArmed = (points) => eventually(async () => assert.deepEqual(await shop.armed(), points));

    await t.test("only strategies with a server are offered", async () => {
      const { strategies } = await shop.get("/v1/strategies");
      const offered = () =>
        page
          .locator(".lane option:not([hidden])")
          .evaluateAll((options) => options.map(({ value }) => value));
      await eventually(async () => assert.deepEqual((await offered()).sort(), strategies.sort()));
      // A strategy that is added to the server does not change the order of these.
      const always = "none process raft-early raft raft-unfenced atomic optimistic raft-global".split(" ");
      const withServer = ["row", "advisory", "transaction", "serializable", "redis", "etcd", "consul"];
      assert.deepEqual(
        (await offered()).filter((name) => [...always, ...withServer].includes(name)),
        always,
      );
    });

    await t.test("under every switch, 10 buyers of 10 seats get the audit's verdict", async () => {
      await page.getByRole("spinbutton", { name: "Buyers" }).fill("10");
      await openTab(page, "Faults");
      const boxes = await page.locator("#switches input").all();
      assert.equal(boxes.length, 4);
      for (const box of boxes) {
        await box.check();
        await isArmed([await box.getAttribute("value")]);
        await sendBuyers(page);
        const { oversold, verdict } = await checkLane(shop, page, "none");
        if (box === boxes[0]) assert.deepEqual([oversold, verdict], [0, "fail"]);
        assert.equal((await checkLane(shop, page, "raft-unfenced")).verdict, "pass");
        await box.uncheck();
        await isArmed([]);
      }
      await checkLayout(page, "faults");
    });

    await t.test("active faults have a mark in every view, until they end", async () => {
      // Another browser, which has already read that there is no fault.
      const spanish = await visit("/explore?lang=es#sale");
      await isLive(spanish);
      for (const box of await page.locator("#switches input").all()) await box.check();
      await openTab(page, "Close");
      const all = "Active faults: Slow purchases, Lost replies, Slow bank, Slow lock cluster";
      await shows(page, "#active-faults", all);
      await checkLayout(page, "active-faults");
      await shows(spanish, "#active-faults", /^Fallos activos: Compras lentas, Respuestas perdidas,/);
      await checkLayout(spanish, "active-faults-es");
      await spanish.close();
      for (const point of await shop.armed()) await shop.call("DELETE", `/v1/faults/${point}`);
      await shows(page, "#active-faults", []);
    });

    await t.test("another strategy does not label the old result, and a shell's round appears", async () => {
      await page.locator(".lane select").last().selectOption("optimistic");
      await shows(page, ".lane[aria-label=optimistic] :is(.finding, .count, .taken)", ["Not run yet", "?"]);
      await shop.call("POST", "/v1/rounds", {
        strategy: "atomic",
        capacity: 5,
        buyers: 8,
        retry_storm: false,
      });
      await shows(page, ".lane[aria-label=atomic] .status", /own seat/);
      await checkLane(shop, page, "atomic");
    });

    await t.test(
      "a leader without followers has no majority, and an unknown result says so while that lasts",
      async () => {
        await openTab(page, "Lock cluster");
        const followers = await page
          .locator("#nodes li:not(.leader) button")
          .evaluateAll((all) => all.map(({ value }) => `#nodes [value="${value}"]`));
        for (const follower of followers) await page.click(follower);
        await shows(page, "#chip-leader.bad", "no majority: 1 of 3");
        await shows(page, "#locks-unknown", /^The locks are unknown/);
        await checkLayout(page, "cluster");
        const readCauses = () =>
          page.evaluate(async () => {
            const { whyUnknown } = await import("/assets/explore/rounds.js");
            return ["503 lock-unavailable", "503 overloaded"].map((answer) =>
              whyUnknown({ progress: { outcomes: { [answer]: 1 } } }),
            );
          });
        // Only buyers who got no lock are evidence.
        await eventually(async () => assert.deepEqual(await readCauses(), [NO_QUORUM, undefined]));
        await openTab(page, "Scores");
        await page.locator(".lane select").last().selectOption("raft");
        await sendBuyers(page.locator(".lane").last(), "Only this one");
        await shows(page, ".lane[aria-label=raft] [data-look=unsure] .finding", NO_QUORUM);
        await shows(page, "#score-rows tr:first-child td", [10, 10, 0, 0, "unknown"]);
        await checkLayout(page, "unknown");
        await page.locator("#score-rows a").first().click();
        await shows(page, "#audited [aria-pressed=true] :is([data-look=unsure], .finding)", [
          "unknown",
          "Buyers without a ticket or a refusal: 10.",
        ]);
        await checkLayout(page, "unknown-audit");
        const unknown = `#audited [value="${await shop.newestEvent()}"]`;
        await openTab(page, "Money");
        const clicks = { capacity: 32, buyers: 16, clicks: 2, retry_storm: false, probe: false };
        await shop.call("POST", "/v1/rounds", { strategy: "raft", charge_strategy: "raft", ...clicks });
        await shows(page, ".side [data-look=unsure] :is(.finding, .count)", [NO_QUORUM, "?"]);
        await shows(page, ".side .title", ["Without protection", "With lock and check"]);
        const spanish = await visit("/explore?lang=es");
        await shows(spanish, ".lane [data-look=unsure] .finding", "El clúster no tiene quórum");
        await checkLayout(spanish, "unknown-es");
        assert.equal(await spanish.inputValue("#money select"), "raft", "the menu names the result below it");
        await spanish.close();

        await openTab(page, "Locks");
        await page.click(followers[0]);
        await openTab(page, "Money");
        await shows(page, ".side [data-look=unsure] :is(.finding, .count)", ["The result is unknown", "?"]);
        await openTab(page, "Seats");
        await shows(page, ".lane[aria-label=raft] [data-look=unsure] .finding", "The result is unknown");
        await press(page, "Clear");
        await page.locator("footer").waitFor({ state: "hidden" });

        // The verdict outlasts its round.
        await openTab(page, "Audit");
        await shows(page, `${unknown} .verdict[data-look=unsure]`, "unknown");
      },
    );

    await t.test("a cleared stage stays empty after a reload", async () => {
      await page.goto("/explore");
      await isLive(page);
      await checkEmpty(page);
    });

    await t.test("buttons work with seven tabs", async () => {
      const tabs = [];
      for (const path of [
        "/explore",
        "/explore",
        "/explore#money",
        "/explore#log",
        "/explore#steps",
        "/explore#sale",
      ]) {
        tabs.push(await page.context().newPage());
        await tabs.at(-1).goto(path);
        await isLive(tabs.at(-1));
      }
      await page.getByRole("spinbutton", { name: "Buyers" }).fill("3");
      await sendBuyers(page);
      for (const tab of [page, tabs[0]]) await checkLane(shop, tab, "raft-unfenced");
      for (const tab of tabs) await tab.close();
    });

    await t.test("the code, the colours and the language have switches", async () => {
      await openTab(page, "Seats");
      await openTab(page, "Phones");
      await press(page, "Show a large code");
      await page.waitForFunction(() => document.querySelector("#large-code:popover-open")?.naturalWidth > 0);
      await page.keyboard.press("Escape");
      await press(page, "Switch between light and dark");
      assert.equal(await page.evaluate(() => getComputedStyle(document.documentElement).colorScheme), "dark");
      await openTab(page, "ES");
      for (const tab of ["Fallos", "Clúster de bloqueo"]) {
        await openTab(page, tab);
        await checkLayout(page, tab.slice(0, 2));
      }
      await openTab(page, "EN");
      await shows(page, "#tabs [aria-current=true]", "Lock cluster");
    });

    await t.test(
      "the page says when the shop has stopped, except beside a lab's result, and continues when it is back",
      async () => {
        const lab = { title: "Lab", question: "Who pays?", guesses: ["1. Ana", "2. Ben"] };
        await shop.call("PUT", "/v1/lab", { ...lab, result: [["buyer"], ["Ana"]], why: "She was first." });
        await openTab(page, "Lab");
        await shows(page, "#lab td", "Ana");
        await shop.stop();
        await page.locator("#chip-stream.bad").waitFor({ state: "attached" });
        await shows(page, "#lab td", "Ana");
        assert(await page.locator("footer").isHidden());
        await openTab(page, "Seats");
        await openTab(page, "Lock cluster");
        await shows(page, "#chips li", "reconnecting…");
        await shop.run();
        await isLive(page);
      },
    );

    await t.test("after a restart, an interrupted round shows the records", async () => {
      const rounds = [
        { view: "Seats", capacity: 10, buyers: 5 },
        { view: "Money", capacity: 32, buyers: 16, clicks: 2 },
      ];
      for (const { view, ...size } of rounds.slice(0, process.env.THOROUGH ? 2 : 1)) {
        await openTab(page, view);
        // The round cannot end while the bank fails.
        await shop.call("PUT", "/v1/faults/gateway.before-charge", { effect: "error=503" });
        const round = {
          strategy: "raft",
          charge_strategy: "raft",
          retry_storm: false,
          probe: false,
          ...size,
        };
        const { event_id: eventId } = await shop.call("POST", "/v1/rounds", round);
        await shows(page, ".in-progress .status", /requests have a response/);
        await eventually(async () => assert((await shop.get(`/v1/events/${eventId}`)).held));
        shop.program.kill("SIGKILL");
        await shop.ended;
        await shop.run();
        await shows(page, ".status", /The shop restarted during this round/);
        const audit = await shop.audit(eventId);
        await shows(page, "[data-look=unsure] :is(.finding, .count)", [
          "The result is unknown",
          view === "Seats" ? audit.sold : "?",
        ]);
        if (view === "Money") await shows(page, ".side .charge", Array(audit.charged).fill("€49.00"));
      }
      await openTab(page, "Locks");
      await isLive(page);
      await page.goto("/explore#cluster");
    });

    await t.test("a closed page leaves no request waiting and no fault set", async () => {
      await shop.call("PUT", "/v1/faults/billing.after-capture", { effect: "delay=1ms" });
      await page.locator("#nodes li:not(.leader) button").first().click();
      await openTab(page, "Faults");
      for (const box of await page.locator("#switches input").all()) await box.check();
      await openTab(page, "Step by step");
      await page.selectOption("[name=protection]", "raft");
      await button(page, "Step Ana").focus();
      for (const done of ["lock", "lock|read"]) {
        await page.keyboard.press("Enter");
        await shows(page, ".actor .done b", done);
      }
      await press(page, "Step Ben");
      await shows(page, ".doing.running", "waits for the lock…");
      await page.reload();
      await shows(page, ".doing.running", "waits for the lock…");
      const { event_id: eventId } = await shop.scene();
      assert.equal((await shop.armed()).length, 6);

      // The page of another device does not keep them, and a fault that was set from a shell stays.
      const visitor = await visit("/explore#steps");
      await shows(visitor, ".doing.running", "waits for the lock…");
      await page.close();
      await isArmed(["billing.after-capture"]);
      await shows(visitor, "#result", /^The last run was interrupted, so its result is unknown/);
      await shows(visitor, ".charges", ["Ana’s card:?", "Ben’s card:?"]);
      const { purchases, sold, verdict } = await shop.audit(eventId);
      assert.deepEqual([purchases.pending, sold, verdict], [0, 1, "pass"]);
      await eventually(async () => assert.deepEqual((await shop.get("/v1/locks")).locks, []));

      await press(visitor, "Step Ana");
      await shows(visitor, "#notice", /presenter/);
      await checkLayout(visitor, "error");
      assert.equal(await shop.scene(), null);
    });
  }));
