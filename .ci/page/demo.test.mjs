// Reads the table of docs/demo.md, makes the clicks of each row, and checks what the room sees.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import test from "node:test";
import { checkLane, checkScene } from "./audited.mjs";
import { PHONE, openTab, press, sendBuyers, shows, withShop } from "./browser.mjs";
import { checkSpanish } from "./english.mjs";
import { checkLayout } from "./layout.mjs";
import { eventually } from "./shop.mjs";

const DEMO = readFileSync(new URL("../../docs/demo.md", import.meta.url), "utf8");
const ROWS = [...DEMO.matchAll(/^\| (\d+) \| (.+?) \| (.+?) \|/gm)];
/** The rows that show a view at its fullest. */
const LAID_OUT = ["1", "3", "8", "9", "11", "13", "15", "18", "21", "22", "25"];

/** Follows an instruction: **a tab**, *a choice*, "a button", "a button" 3 times. */
async function follow(page, instruction) {
  let lane;
  for (const [, tab, choice, name, times = 1] of instruction.matchAll(/\*\*(.+?)\*\*|\*(.+?)\*|"(.+?)"(?: (\d) times)?/g)) {
    if (tab) await openTab(page, tab);
    else if (choice) {
      const option = page.locator("select:visible option", { hasText: new RegExp(`^${choice}(:|$)`) });
      await option.locator("..").selectOption(await option.getAttribute("value"));
      lane = option.locator("../..");
    } else if (name === "Only this one") await sendBuyers(lane, name);
    else if (name.startsWith("Send")) await sendBuyers(page, name);
    else {
      for (let click = 0; click < times; click++) {
        await press(page, name);
        await settled(page);
      }
    }
    await settled(page);
  }
}

/** Waits until a step has finished, or waits for the lock of the other buyer. */
const settled = (page) => page.locator("#steps:not([aria-busy=true]), #steps:has(#holder.held):has(li:first-child.running)").waitFor({ state: "attached" });

/** What to check after each row, by its minute. */
function checks(shop, page, phones) {
  let stuck;

  async function roomBuys(strategy) {
    await shows(page, `.lane[aria-label=${strategy}] .status`, "The room buys.");
    for (const [at, phone] of phones.entries()) await phone.getByLabel("Your name").fill(["<b>Ana", "Ben"][at]);
    await Promise.all(phones.map((phone) => phone.keyboard.press("Enter")));
    for (const phone of phones) await shows(phone, "#answer", /^You have seat/);
    const seats = new Set(await Promise.all(phones.map(async (phone) => /\d+/.exec(await phone.textContent("#answer"))[0])));
    for (const phone of phones) await shows(phone, seats.size > 1 ? "#answer.good" : "#answer.bad", seats.size > 1 ? /seat \d\.$/ : /sold 2 times/);
    const audit = await shop.audit(await shop.newestEvent());
    assert.deepEqual([audit.sold, audit.capacity - audit.available], [2, seats.size]);
    await shows(page, `.lane[aria-label=${strategy}] dd`, [10, 2, 2 - seats.size]);
    await shows(page, `.lane[aria-label=${strategy}] .hall`, /<b>Ana/);
    return seats.size;
  }

  return {
    0: async () => {
      await shows(page, ".lane dd, .hall li, #score-rows tr", Array(6).fill("–"));
      await page.getByLabel("Your guess").fill("12");
    },
    1: async () => {
      assert((await checkLane(shop, page, "none")).oversold > 0);
      assert.equal((await checkLane(shop, page, "raft")).sold, 10);
      await shows(page, ".lane .status", /Your guess: 12/);
      assert(!(await shop.get("/v1/events")).events.some(({ id }) => id.startsWith("probe")), "a hidden purchase");
    },
    3: async () => {
      assert((await page.locator("#race-0 line.same").count()) > 0);
      assert.equal(await page.locator("#race-1 line.same").count(), 0);
      assert.equal(await page.evaluate(() => document.getAnimations().map((animation) => animation.finish()).length), 2);
    },
    4: () => checkLane(shop, page, "process"),
    5: async () => assert.equal((await checkLane(shop, page, "atomic")).sold, 10),
    6: () => roomBuys("none"),
    8: async () => {
      assert.equal(await roomBuys("raft"), 2);
      await shows(page, ".lane[aria-label=none] .status", "This sale has ended.");
    },
    9: async () => {
      for (const { event_id: eventId, request } of (await shop.rounds()).slice(0, 2)) {
        const [audit, side] = [await shop.audit(eventId), `.side[data-strategy=${request.charge_strategy}]`];
        assert.equal(audit.double_charged > 0, request.charge_strategy === "none");
        await shows(page, `${side} dd`, [request.buyers, audit.sold, audit.double_charged]);
        await shows(page, `${side} .charge`, Array(audit.charged).fill("€49.00"));
        assert.equal(await page.locator(`${side} .twice`).count(), audit.double_charged);
      }
    },
    11: async () => {
      await shows(page, "#log-story", /Ana got a ticket/);
      const eventId = await shop.newestEvent();
      for (const node of [1, 2, 3]) await shows(page, `[data-node="${node}"] .committed`, new RegExp(`purchase/.*event/${eventId}token \\d+3 of 3.*payment/…`));
      for (const service of ["checkout", "inventory", "billing"]) await shows(page, '[data-node="1"] .asker', new RegExp(`${service} · Ana`));
      assert.equal((await shop.audit(eventId)).sold, 1);
    },
    13: async () => {
      await shows(page, "#log-story", /was isolated. Ben got a ticket.*Audit: pass/);
      await shows(page, "#majority", "majority: 2 of 3");
      await shows(page, "#log-lesson", /cannot commit/);
      const [node, index] = (await page.textContent("#log-lesson")).match(/\d+/g);
      assert((await shop.armed()).includes(`raft.peer/${node}`));
      stuck = `[data-node="${node}"] [data-index="${index}"]`;
      await shows(page, `${stuck}.hollow`, /1 of 3/);
      await shows(page, ".node.down .role", "old leader");
      await shows(page, ".node.leader + ol .asker", /inventory · Ana.*lock cluster.*inventory · Ben$/);
      assert.equal(await page.locator("#links .cut").count(), 2);
      assert.equal((await shop.audit(await shop.newestEvent())).sold, 2);
    },
    15: async () => {
      await shows(page, `${stuck}.committed:has(del)`, /3 of 3/);
      await shows(page, "#majority", "majority: 3 of 3");
      await shows(page, "#log-lesson", /has replaced/);
      assert.equal(await page.locator("#links .cut").count(), 0);
    },
    16: async () => {
      await shows(page, ".actor .done", /available = 1/);
      for (const phone of phones) await press(phone, "No");
      await shows(page, "#tally b", [0, 2]);
      await press(phones[0], "Yes");
      await shows(page, "#tally b", [1, 1]);
    },
    17: async () => {
      await checkScene(shop, page, true);
      await shows(page, ".order", [1, 2, 8, 9, 10, 3, 4, 5, 6, 7]);
      await shows(page, ".actor code, .actor mark", Array(2).fill("where event_id = $event_id"));
      await shows(phones[0], "#result, [aria-pressed=true]", ["Yes", "Yes: the seat was sold twice."]);
      await checkLayout(phones[0], "phone", [PHONE]);
    },
    18: async () => {
      const { holder } = await shop.get(`/v1/locks/event/${await shop.newestEvent()}`);
      await shows(page, "#holder, .running span", [`Ana, token ${holder.fencing_token}`, "waits for the lock…"]);
    },
    19: async () => {
      await checkScene(shop, page, true);
      await shows(page, ".order", [1, 2, 8, 9, 10, 3, 4, 5, 6, 7]);
    },
    21: async () => {
      await checkScene(shop, page, false);
      await shows(page, ".refused span, .answer", ["refused: the token is too old", "Sold out", "Gets a ticket"]);
      await shows(page, ".actor code", Array(2).fill("where event_id = $event_id and fencing_token <= $token and version = $version_read"));
      await shows(page, ".refused mark", "fencing_token <= $token");
      assert.equal((await shop.audit(await shop.newestEvent())).stale_tokens_rejected, 1);
    },
    22: async () => {
      await checkScene(shop, page, false);
      await shows(page, ".refused span, .answer", ["Gets a ticket", "refused: the version has changed", "Sold out"]);
      await shows(page, ".order:not(:empty)", [1, 2, 5, 6, 7, 3, 4, 8, 9]);
      await shows(page, ".refused mark", "version = $version_read");
    },
    24: () => checkScene(shop, page, true),
    25: () => checkScene(shop, page, true),
    27: async () => {
      await checkScene(shop, page, false);
      await shows(page, ".actor code", "where name = $name and token = $token");
    },
  };
}

test("the demo", (t) => withShop(async ({ shop, visit, present }) => {
  const page = await present({ reducedMotion: "no-preference" });
  assert.equal(page.url(), `${shop.url}/`, "the room can see the address bar");
  const phones = [await visit("/buy", { viewport: PHONE }), await visit("/buy", { viewport: PHONE })];
  // A second screen without the token shows the same views in the other language and the other colours.
  const spanish = await visit("/?lang=es", { colorScheme: "dark" });
  const check = checks(shop, page, phones);
  assert.deepEqual(ROWS.map(([, minute]) => minute), Object.keys(check));

  await follow(page, /Rehearse: .*/.exec(DEMO)[0]);
  for (const [, minute, instruction, seen] of ROWS) {
    await t.test(`minute ${minute}: ${seen}`, async () => {
      await follow(page, instruction);
      await spanish.evaluate((hash) => { location.hash = hash; }, new URL(page.url()).hash);
      await check[minute]();
      assert.equal(await page.textContent("#notice"), "");
      await checkSpanish(spanish);
      if (!LAID_OUT.includes(minute)) return;
      await checkLayout(page, `minute-${minute}-en`);
      await checkLayout(spanish, `minute-${minute}-es`);
    });
  }
  await press(page, "Clear");
  await eventually(async () => assert.deepEqual([await shop.armed(), await shop.scene(), await shop.rounds()], [[], null, []]));
}));
