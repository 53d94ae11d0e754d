// Old browsers, blocked storage, and proxies that change the path or delay the stream.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import test from "node:test";
import en from "../public/talk/script/en.js";
import { PHONE, PROJECTOR, shows, withShop } from "./browser.mjs";
import { checkLayout } from "./layout.mjs";
import { startProxy } from "./proxy.mjs";
import { eventually } from "./shop.mjs";
import { checkNothingIsLeft, play, pressKey } from "./talk.mjs";

/** Runs in the page, and removes the functions that came after iOS 15.0. */
function removeNewFunctions() {
  for (const [owner, names] of [
    [window, "reportError structuredClone BroadcastChannel SharedWorker requestIdleCallback Iterator"],
    [AbortSignal, "timeout any"],
    [Object, "hasOwn groupBy"],
    [Promise, "withResolvers"],
    [URL, "canParse parse"],
    [Array.prototype, "at findLast findLastIndex toSorted toReversed toSpliced with"],
    [String.prototype, "at"],
    [Crypto.prototype, "randomUUID"],
    [HTMLFormElement.prototype, "requestSubmit"],
  ]) {
    for (const name of names.split(" ")) delete owner[name];
  }
  const { supports } = CSS;
  CSS.supports = (...words) => !words.join().includes("light-dark") && supports(...words);
}

/**
 * Misspells the CSS that came after iOS 15.0, so that Chromium ignores it, too. Nested rules are the indented
 * ones of `.picture`.
 */
async function removeNewStyles(route) {
  const response = await route.fetch();
  const css = (await response.text()).replace(
    /light-dark|color-mix|focus-visible|:has|dvh|anywhere/g,
    "$&-unknown",
  );
  await route.fulfill({ response, body: css.replace(/^\.picture \{[^]*?^\}/m, "") });
}

const PHONES = {
  "iOS 15.0": (page) =>
    Promise.all([page.addInitScript(removeNewFunctions), page.route("**/*.css", removeNewStyles)]),
  "blocked storage": (page) =>
    page.addInitScript(() => {
      for (const name of ["localStorage", "sessionStorage"]) {
        Object.defineProperty(window, name, {
          get() {
            throw new DOMException("", "SecurityError");
          },
        });
      }
    }),
  "full storage": (page) =>
    page.addInitScript(() => {
      Storage.prototype.setItem = () => {
        throw new DOMException("", "QuotaExceededError");
      };
    }),
};

test("other people's devices", (t) =>
  withShop(async ({ shop, visit }) => {
    const proxyOf = async (t, options) => Object.assign(await startProxy(t, options), { target: shop.url });

    for (const [name, prepare] of Object.entries(PHONES)) {
      await t.test(`a phone with ${name} joins, answers and buys`, async () => {
        await shop.call("DELETE", "/v1/stage");
        const phone = await visit("/buy?lang=es", { viewport: PHONE, prepare });
        await shows(phone, "h1", "Ya estás dentro");
        const poll = {
          id: randomUUID(),
          question: "¿Cuántos boletos se venderán?",
          options: ["Justo 10", "Más de 10"],
        };
        await shop.call("PUT", "/v1/poll", poll);
        await phone.click('[data-option="1"]');
        await shows(phone, "[aria-pressed=true] b", "B");
        await checkLayout(phone, `${name} question`, [PHONE]);
        await shop.call("PUT", "/v1/poll", { ...poll, is_closed: true, right: 1 });
        await shows(phone, "#score", "1 de 1");

        await shop.createEvent(`room-raft-${Date.now()}`, 1);
        await phone.route(
          "**/v1/purchases",
          (route) => route.fulfill({ status: 402, json: { type: "/problems/card-declined" } }),
          { times: 1 },
        );
        await phone.fill("#buyer", "W".repeat(40));
        await phone.click("#buy");
        await shows(phone, "#answer", /tarjeta/);
        await phone.click("#buy");
        await shows(phone, "[data-look=good] #seat", "Asiento 1");
        await checkLayout(phone, `${name} ticket`, [PHONE]);
        await phone.context().close();
      });
    }

    await t.test(
      "a browser that is too old says so, keeps the presenter's link unused, and leads to the page for phones",
      async () => {
        for (const prepare of [
          PHONES["iOS 15.0"],
          (page) => page.addInitScript(() => delete Intl.Segmenter),
        ]) {
          const page = await visit("/healthz", { prepare });
          for (const path of ["/", "/notes", "/explore"]) {
            await page.goto(`${path}#code=unused`, { waitUntil: "commit" });
            await shows(page, "h1", "This browser is too old for the talk");
            await checkLayout(page, "too-old", [PROJECTOR]);
            assert.match(page.url(), /#code=unused$/);
          }
          await page.getByRole("link").click();
          await shows(page, "header b", "Last Ticket");
          await page.context().close();
        }
      },
    );

    await t.test("under a path, each page gives the reason", async (t) => {
      const { url } = await proxyOf(t, { prefix: "/proxy/8080" });
      const page = await visit(`${url}/healthz`);
      for (const path of ["/", "/notes", "/explore", "/buy"]) {
        await page.goto(`${url}${path}?lang=es`, { waitUntil: "commit" });
        await shows(page, "h1, p", /^La tienda no funciona bajo una ruta.* \/proxy\/8080\/,/);
      }
      await page.context().close();
    });

    await t.test("behind a proxy that buffers, the talk has its polls, lessons and pictures", async (t) => {
      const { url } = await proxyOf(t, { buffers: true });
      const [page, phone] = await Promise.all([visit(`${url}/#token=${shop.token}`), visit(`${url}/buy`)]);
      const hasShortStream = () => page.waitForResponse(/end_after/);
      await hasShortStream();
      await shows(page, "#line", en.opening.frames[0].line);
      await play(page, "race", 3);
      await phone.click('[data-option="1"]');
      await shows(page, "#corner b", /^1 of/);
      // These take longer than the shop waits for a page that has no stream.
      for (let count = 0; count < 12; count++) await hasShortStream();
      await pressKey(page);
      await shows(page, "#corner b, #line", ["1 of 1", en.race.frames[4].line]);
      await play(page, "room", 1);
      await shop.buy(await shop.newestEvent());
      await shows(page, "#picture", /Zoe/);
      await page.goto(`${url}/explore`);
      await eventually(async () => assert.equal(await page.textContent("#chip-stream"), "live"));
      await Promise.all([page, phone].map((each) => each.context().close()));
      await checkNothingIsLeft(shop);
    });

    await t.test("the talk also continues if a proxy has let the beginning of the stream pass", async (t) => {
      const proxy = await proxyOf(t, {});
      const page = await visit(`${proxy.url}/#token=${shop.token}`);
      await play(page, "guess");
      await shows(page, "#corner b", /^0 of/);
      proxy.buffers = true;
      await shop.call("POST", "/v1/poll/answers", {
        poll: (await shop.get("/v1/audience")).poll.id,
        phone: "late",
        option: 0,
      });
      await shows(page, "#corner b, #line", /^1 of \d+\|Make your guess/);
    });
  }));
