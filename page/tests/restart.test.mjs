// Restarts the shop during each part of the talk that sells or votes, and during a lab's vote. Afterwards the
// page must agree with the audit, or say that it does not know.

import assert from "node:assert/strict";
import test from "node:test";
import en from "../public/talk/script/en.js";
import { PHONE, shows, withShop } from "./browser.mjs";
import { checkLayout } from "./layout.mjs";
import { eventually } from "./shop.mjs";
import { checkFigures, play, pressKey, settled } from "./talk.mjs";

const LAPTOP = { width: 1366, height: 768 };
const BANK = "/v1/faults/gateway.before-charge";
const TROUBLE = /^(This part was interrupted|The connection to the shop was lost|The round could not finish)/;

/**
 * For each part: the presses before the restart. With `sells`, one more press starts a sale that cannot end,
 * because the bank is down. The left half must then show this field of the audit.
 */
const PARTS = {
  "purchase": { presses: 0, sells: true },
  "guess": { presses: 0 },
  "oversold": { presses: 0, sells: true, field: "sold" },
  "race": { presses: 3 },
  "room": { presses: 1, sells: true, field: "sold" },
  "mutex": { presses: 0, sells: true, field: "sold" },
  "statement": { presses: 1 },
  "double-click": { presses: 0, sells: true, field: "double_charged" },
  "paused": { presses: 1 },
  "token": { presses: 1 },
  "leader": { presses: 2 },
  "lost-reply": { presses: 0, sells: true, field: "charges" },
};

test("each part that sells or votes is restarted", () => {
  // On SQLite, the part about transactions is a table. On PostgreSQL, it runs the same code as "race".
  assert.deepEqual(
    Object.keys(en).filter((beat) => !PARTS[beat]),
    ["opening", "transaction", "closing"],
  );
});

test("after a restart", (t) =>
  withShop(async ({ shop, visit }) => {
    const page = await visit(`/#token=${shop.token}`, { viewport: LAPTOP });
    const phone = await visit("/buy", { viewport: PHONE });
    await settled(page);
    const poll = async () => (await shop.get("/v1/audience")).poll;
    const hasAnswer = () => eventually(async () => assert.equal((await poll()).answered, 1));

    /** Starts the part's sale, and waits until a purchase has its seat and waits for the bank. */
    async function startSale(beat) {
      await shop.call("PUT", BANK, { effect: "error=503" });
      const before = await shop.newestEvent().catch(() => "");
      if (beat === "room") await phone.click("#buy");
      else await page.keyboard.press("ArrowRight");
      return eventually(async () => {
        const eventId = await shop.newestEvent();
        assert((beat === "room" || eventId !== before) && (await shop.get(`/v1/events/${eventId}`)).held);
        return eventId;
      });
    }

    async function checkHalf(eventId, field) {
      await eventually(async () => {
        const audit = await shop.audit(eventId);
        audit.charges = audit.charged + audit.double_charged;
        assert(!audit.purchases.pending && audit.sold);
        const half = page.locator("#picture .half").first();
        const shown = [await half.getAttribute("data-look"), await half.locator(".count").textContent()];
        const isDamaged = audit.verdict === "fail";
        // No extra charge is no result while the clicks may not have raced.
        const count = field === "double_charged" && !isDamaged ? "?" : String(audit[field]);
        assert.deepEqual(shown, [isDamaged ? "bad" : "unsure", count]);
      });
    }

    for (const [beat, { presses, sells, field }] of Object.entries(PARTS)) {
      await t.test(beat, async () => {
        const { frame } = await play(page, beat, presses);
        const { options, line, poll: question = line } = en[beat].frames[frame];
        if (options) {
          await phone.locator("#question").getByText(question).waitFor();
          await phone.click('[data-option="1"]');
          await hasAnswer();
        }
        const eventId = sells && (await startSale(beat));

        shop.program.kill("SIGKILL");
        await shop.ended;
        await shows(page, "#line", "No answer. Is the shop still running?");
        if (field) await shows(page, "#picture .half:not([data-look='']) .count", "?");
        await shop.run();

        await shows(page, "#line", beat === "guess" ? line : TROUBLE);
        if (options && !sells) await hasAnswer();
        if (field) await checkHalf(eventId, field);
        if (beat === "leader") await shows(page, "#picture", /now a follower/);
        await checkFigures(shop, page);
        await shows(page, "#picture [data-look=good]", []);
        await checkLayout(page, `restart-${beat}`, [LAPTOP]);
        await play(page, "opening");
      });
    }

    await t.test("a reload during a sale keeps the part, and reads the records", async () => {
      await play(page, "oversold");
      const eventId = await startSale("oversold");
      await page.reload();
      await shows(page, "#line", /^This part was interrupted/);
      await shop.call("DELETE", BANK);
      await checkHalf(eventId, "sold");
    });

    await t.test("a phone that was offline is counted when its order arrives", async () => {
      await play(page, "room", 1);
      await phone.route("**/v1/purchases", (route) => route.abort());
      await Promise.all([phone.waitForEvent("requestfailed"), phone.click("#buy")]);
      const eventId = await shop.newestEvent();
      await shop.buy(eventId);
      await pressKey(page);
      await shows(page, "#picture :is(.standing, [data-audit])", 1);
      await phone.unrouteAll({ behavior: "wait" });
      await shows(page, "#picture .standing", /^1 is told/);
      assert.equal((await shop.audit(eventId)).purchases.sold_out, 1);
    });

    await t.test("Explore has no count without the shop, and points to what the shop forgot", async () => {
      await shop.call("DELETE", "/v1/stage");
      await shop.stop();
      await shop.run();
      await page.goto("/explore");
      await shows(page, ".lane .status", Array(2).fill("Runs from before the restart are in “Audit”."));
      await checkLayout(page, "restart-forgotten", [LAPTOP]);

      await shop.call("PUT", BANK, { effect: "error=503" });
      await page.click("#send-both");
      await shows(page, ".lane .count", [0, "?"]);
      shop.program.kill("SIGKILL");
      await shop.ended;
      await shows(page, ".lane .count", ["?", "?"]);
      await shop.run();
      await shows(page, ".lane .status", /^The shop restarted during this round.*\|Runs from before/);
    });

    // services/last-ticket/tests/it/labs shows that a waiting lab sends these requests.
    await t.test("a lab that asks again gets its votes back", async () => {
      const lab = { id: 7, title: "Lab", question: "Who pays?", guesses: ["1. Ana", "2. Ben"] };
      await shop.call("PUT", "/v1/lab", lab);
      await shows(phone, "h1", lab.question);
      await phone.click('[data-option="1"]');
      await hasAnswer();
      await shop.stop();
      await shop.run();
      await shop.call("PUT", "/v1/lab?repeat=true", lab);
      await shows(page, "#lab .answered", "Answers: 1");
      await shop.call("PUT", "/v1/lab", { ...lab, right: 1, why: "Ben pays." });
      await shows(phone, "#verdict", "You were right");
    });
  }));
