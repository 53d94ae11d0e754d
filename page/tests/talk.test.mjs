// Gives the whole talk in both languages, to a room with two phones. The Spanish talk needs only one key. The
// English one changes between two tabs, and gets each key of a clicker in each beat. Its own shops use
// SQLite. docker/check gives it a shop on PostgreSQL, where the part about transactions runs live.

import assert from "node:assert/strict";
import test from "node:test";
import { TICKETS } from "../public/talk/isolation-table.js";
import en from "../public/talk/script/en.js";
import es from "../public/talk/script/es.js";
import { showRace } from "./audited.mjs";
import { PHONE, PROJECTOR, shows, withShop } from "./browser.mjs";
import { checkSpanish } from "./english.mjs";
import { checkAccessibility, checkLayout } from "./layout.mjs";
import { checkScene, play as playSteps } from "./scene.mjs";
import { eventually } from "./shop.mjs";
import {
  checkFigures,
  checkNothingIsLeft,
  duplicate,
  framesOf,
  hasMissedRace,
  pressKey,
  settled,
  standsBy,
} from "./talk.mjs";

const PRESSES_MAX = 55;
/**
 * A slide is the same drawing in each size, so the large one is only for people who look at the screenshots.
 */
const SIZES = process.env.SCREENSHOTS ? [{ width: 1920, height: 1080 }, PROJECTOR] : [PROJECTOR];
const LAPTOP = { width: 1366, height: 768 };
const over = (least) => (number) => number > least;

/**
 * For each frame with a result: the audit's numbers in its picture, and the right option of the poll before
 * it.
 */
const RESULTS = {
  "purchase 1": { figures: [1, 1] },
  "oversold 1": { figures: [over(10)], right: ([sold]) => (sold > 20 ? 2 : 1) },
  "oversold 2": { figures: [over(10), 10] },
  "race 4": { figures: [2], right: 1 },
  "room 2": { figures: [2] },
  "room 3": { figures: [2] },
  "room 4": { figures: [2, 1] },
  "mutex 1": { figures: [over(10)], right: 1 },
  "transaction 1": {
    texts: [".level, .boundary", ["read committed", "read committed", "begin", "begin", "commit"]],
  },
  "transaction 2": { figures: [2], right: 1, texts: [".boundary", ["begin", "begin", "commit", "commit"]] },
  "transaction 3": {
    figures: [1],
    audit: { verdict: "pass" },
    texts: [".level, .boundary, .check", /^serializable.*commit\|rollback\|.*error 40001/],
  },
  "transaction 4": {
    texts: [
      ".tickets, .source",
      new RegExp(`^${Object.values(TICKETS).flat().join("\\|")}\\|.*(measured on|medido en) PostgreSQL`),
    ],
  },
  "statement 2": { figures: [1], right: 0 },
  "double-click 1": { figures: [over(0)], right: 1 },
  "double-click 2": { figures: [over(0), 0] },
  "paused 3": { figures: [2], right: 1 },
  "token 2": { figures: [1], right: 0, audit: { stale_tokens_rejected: 1, verdict: "pass" } },
  "token 4": { figures: [1], right: 0, audit: { stale_tokens_rejected: 0, verdict: "pass" } },
  "leader 2": { right: 0, audit: { sold: 2, verdict: "pass" } },
  "lost-reply 1": { right: 1, audit: { sold: 1, double_charged: 1 }, texts: [".count", ["2", "?"]] },
  "lost-reply 2": { audit: { charged: 1, double_charged: 0 }, texts: [".count", ["2", "1"]] },
};

/** The entries of "Audit" after the talk, the newest experiment first. */
const AUDITED = [
  ["Lost bank reply (fresh payment keys)", "fail"],
  ["Lost bank reply (stable payment key)", "pass"],
  ["Leader failure (seat lock and check)", "race not reproduced"],
  ["One purchase (no seat lock)", "race not reproduced"],
  ["Step by step (no fencing token to stop a paused holder)", "fail"],
  ["Step by step (seat lock and check)", "pass"],
  ["Step by step (atomic: conditional update)", "pass"],
  ["Step by step (no seat lock)", "fail"],
  ["Double clicks (no checkout lock)", "fail"],
  ["Double clicks (checkout lock alone)", "pass"],
  ["Many buyers (seat lock alone)", "pass"],
  ["Many buyers (process: a local mutex)", "fail"],
  ["Many buyers (no seat lock)", "fail"],
  ["Sale to the phones (no seat lock)", "fail"],
  ["Sale to the phones (seat lock alone)", "pass"],
];

/** The talk has cleared the stage, and `page` is on another device, so only the events can say what ran. */
async function checkAuditLabels(shop, page, language) {
  assert.deepEqual(await shop.rounds(), []);
  await page.reload();
  await page.locator("#report").waitFor();
  if (language === "es") await checkSpanish(page);
  else {
    await shows(page, "#audited b", AUDITED.flat());
    await shows(page, "#promises [data-look=bad] summary", /I4One purchase and one charge per key/);
    await checkLayout(page, "audit-after-talk");
  }
  await checkLayout(page, `audit-after-talk-${language}`, [LAPTOP]);
  await page.locator("#audited button", { hasText: "fencing token" }).click();
  await shows(page, "#promises [data-look=plain] summary", /^–I8.*: (no write had a|ninguna .*) token\|/);
  await checkLayout(page, `audit-paused-${language}`, [LAPTOP]);
}

async function checkResult(shop, page, { figures = [], audit, texts }) {
  const shown = await checkFigures(shop, page);
  assert(
    shown.length === figures.length &&
      figures.every((wanted, at) => wanted === shown[at] || wanted.call?.(null, shown[at])),
    `figures: ${shown}`,
  );
  if (audit) {
    const found = await shop.audit(await shop.newestEvent());
    assert.deepEqual({ ...found, ...audit }, found);
  }
  if (texts) await shows(page, ...texts);
  return shown;
}

/** The first phone chooses the first option, and the second phone the second. */
async function answer(shop, page, phones, { line, poll = line }) {
  await Promise.all(
    phones.map(async (phone, option) => {
      await phone.locator("#question").getByText(poll).waitFor();
      await phone.click(`[data-option="${option}"]`);
    }),
  );
  await shows(page, "#corner b", /^2 (of|de) \d/);
  assert.equal((await shop.get("/v1/audience")).poll.tally, null, "the tally is known before the answer");
}

async function checkVerdicts(page, phones, right) {
  await shows(page, "#corner b", new RegExp(`^${Number(right < 2)} (of|de) 2`));
  for (const [option, phone] of phones.entries()) {
    await shows(phone, "#verdict", option === right ? /right|^Acertaste/ : /wrong|No acertaste/);
  }
}

async function buyTogether(shop, phones) {
  for (const phone of phones) await phone.locator("#buy").waitFor();
  await Promise.all(phones.map((phone) => phone.dispatchEvent("#buy", "click")));
  await eventually(async () => assert((await shop.get("/v1/room")).event.sold));
}

async function stepThroughTransaction(shop, page, phone) {
  await page.goto("/explore#steps");
  await page.locator("#steps [value=serializable]:enabled").waitFor({ state: "attached" });
  // Only the seats have this protection, so each menu changes the other one.
  await playSteps(page, "", { challenge: "pay-twice", protection: "serializable" });
  await phone.getByText("Each buyer has a transaction, at the strictest level.").waitFor();
  await playSteps(page, "AABBBA");
  await shows(page, ".doing", ["error 40001: rollback, then a new read", "takes the seat, and commits"]);
  await checkLayout(page, "steps-serializable", [PROJECTOR]);
  await playSteps(page, "ABB");
  await checkScene(shop, page, false);
  await playSteps(page, "", { challenge: "pay-twice" });
  assert.equal((await shop.scene()).setup.protection, "none");
  await shop.call("DELETE", "/v1/stage");
}

/** Presses the keys of a clicker that take no step. The key after "." or "b" only ends the black screen. */
async function pressOtherKeys(page) {
  // Playwright can type into a background tab, but Chromium grants full screen only to the active one.
  await page.bringToFront();
  const before = await settled(page);
  for (const key of ["F5", "Escape", "Shift+F5", "Alt+Tab", "Tab", "Enter"]) await page.keyboard.press(key);
  for (const key of ["PageUp", "PageDown", "ArrowLeft", "ArrowUp", "ArrowDown"]) {
    await page.keyboard.press(key.startsWith("Page") ? "." : "b");
    await page.keyboard.press(key);
  }
  // Only a real Escape ends the full screen.
  await page.waitForFunction(() => document.fullscreenElement);
  await page.evaluate(() => document.exitFullscreen());
  await shows(page, "#line", before.line);
}

async function giveTalk(t, { shop, visit }, language, script) {
  let page = await visit(`/?lang=${language}#token=${shop.token}`);
  const phones = await Promise.all([0, 1].map(() => visit(`/buy?lang=${language}`, { viewport: PHONE })));
  const hasPostgres = (await shop.get("/v1/strategies")).strategies.includes("row");
  await page.getByRole("img", { name: /: ([2-9]|\d\d+)$/ }).waitFor();
  // Phones have joined, but those of a room cannot reach 127.0.0.1.
  if (!process.env.SHOP_URL) await shows(page, "#picture :is(.address, image)", []);
  assert(!page.url().includes(shop.token), "the room can see the address bar");

  let otherTab = language === "en" && !process.env.SHOP_URL && (await duplicate(page));
  const seen = new Set();
  let [presses, isAsked] = [0, false];
  for (let slide = await settled(page); ; slide = await pressKey(page), presses++) {
    assert(presses <= PRESSES_MAX);
    if (hasMissedRace(slide)) {
      isAsked = false;
      if (!/Try again|Reintentar/.test(slide.key)) await pressKey(page, "r");
      continue;
    }
    const [name, frames] = [`${slide.beat} ${slide.frame}`, script[slide.beat].frames];
    const [frame, result] = [frames[slide.frame], RESULTS[name] ?? {}];
    assert.equal(slide.line, frame.line, name);
    seen.add(name);
    await t.test(name, async () => {
      const figures = await checkResult(shop, page, result);
      if (isAsked) await checkVerdicts(page, phones, result.right.call?.(null, figures) ?? result.right);
      // The other containers change nothing for the phones, so under Compose they answer only the first
      // question.
      isAsked = Boolean(frame.options) && (!process.env.SHOP_URL || slide.beat === "guess");
      if (isAsked) await answer(shop, page, phones, frame);
      if (name === "room 1" || name === "room 3") await buyTogether(shop, phones);
      if (name === "purchase 1") {
        await shows(page, ".cluster", process.env.SHOP_URL ? /inside|dentro/ : /one process|un solo proceso/);
      }
      if (language === "es") await checkSpanish(page);
      assert.equal(
        await page.evaluate(() => document.getAnimations().length),
        0,
        "the visitor has asked for reduced motion",
      );
      await checkLayout(page, `talk-${language}-${String(seen.size).padStart(2, "0")}-${slide.beat}`, SIZES);
      if (frame === frames.at(-1) && !process.env.SHOP_URL) await checkAccessibility(page);
    });
    // Before the last move of a beat, its requests, faults and polls are waiting in the shop.
    if (otherTab && (frame === frames.at(-2) || frames.length === 1 || name === "transaction 4")) {
      await pressOtherKeys(page);
      [page, otherTab] = [otherTab, page];
      await pressKey(page);
      await standsBy(otherTab);
      await shows(page, "#line, #key", [slide.line, slide.key]);
    }
    if (!slide.key) break;
  }
  assert.deepEqual([...seen], framesOf(script, hasPostgres));
  await checkNothingIsLeft(shop);
  t.diagnostic(`${presses} presses`);
  // A shop that was already running also lists its earlier experiments.
  if (!process.env.SHOP_URL) {
    await t.test("after a reload, Audit names each experiment and its protection", async () =>
      checkAuditLabels(shop, await visit(`/explore?lang=${language}#audit`), language),
    );
  }
  if (hasPostgres && language === "en") {
    await t.test("a transaction in “Step by step”", () => stepThroughTransaction(shop, page, phones[0]));
  }
}

test("both languages have the same beats, frames and options", () => {
  const form = (script) => JSON.stringify(script, (_, value) => (typeof value === "string" ? "" : value));
  assert.equal(form(es), form(en));
});

test("one click on the first slide shows both halls, and a visitor learns how to get the link", () =>
  withShop(async ({ shop, visit }) => {
    const before = await shop.rounds();
    const page = await visit("/");
    await shows(page, "#line", /link “for the presenter”.*“docker compose restart boxoffice”/);
    assert(await page.isDisabled("#show-race"));
    await checkLayout(page, "first-without-link");
    await page.goto(`/#token=${shop.token}`);
    await shows(page, "#line", en.opening.frames[0].line);
    assert.deepEqual(await shop.rounds(), before);
    await showRace(shop, page);
    await shop.call("DELETE", "/v1/stage");
  }));

// One shop can give only one talk at a time. So a shop that is already running gets the second talk only in
// the thorough run.
const SCRIPTS = process.env.SHOP_URL && !process.env.THOROUGH ? { en } : { en, es };
test("the talk", { concurrency: !process.env.SHOP_URL }, (t) =>
  Promise.all(
    Object.entries(SCRIPTS).map(([language, script]) =>
      t.test(language, { concurrency: 1 }, (t) => withShop((world) => giveTalk(t, world, language, script))),
    ),
  ),
);
