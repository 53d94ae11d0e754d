// The presenter is on 127.0.0.1, and the phones come through a proxy with another host name. The shop makes
// its own token.

import assert from "node:assert/strict";
import test from "node:test";
import en from "../public/talk/script/en.js";
import { PHONE, PROJECTOR, shows, withShop } from "./browser.mjs";
import { checkLayout } from "./layout.mjs";
import { startProxy } from "./proxy.mjs";
import { eventually } from "./shop.mjs";
import { play, pressKey } from "./talk.mjs";

const HOST = "several-random-words-of-a-free-plan.tunnel.example";
const LAB = { title: "Lab 1", question: "How many?", guesses: ["1. one", "2. two"] };

/** Waits until a place shows the address of this URL, and its QR code. */
async function invites(page, place, address, url) {
  await shows(page, `${place} ${address}`, `${new URL(url).host}/buy`);
  const source = await page
    .locator(`${place} :is(img, image)`)
    .first()
    .evaluate((image) => image.src ?? image.href.baseVal);
  assert.equal(new URL(source, page.url()).searchParams.get("origin"), url);
  assert((await page.request.get(source)).ok());
}

test("a room behind a tunnel", async (t) => {
  const tunnel = await startProxy(t, { host: HOST });
  await withShop(
    async ({ shop, visit }) => {
      tunnel.target = shop.url;
      const page = await visit(
        await eventually(() => /http:\/\/127\.0\.0\.1:\d+\/?#code=\S+/.exec(shop.output)[0]),
      );
      await page.waitForFunction(() => sessionStorage.getItem("presenter-token"));
      shop.token = await page.evaluate(() => sessionStorage.getItem("presenter-token"));

      await t.test("the talk, Explore and a lab show the public address, and follow a change", async () => {
        const explore = await visit(`/explore#token=${shop.token}`);
        async function check(where, place, address) {
          await invites(where, place, address, tunnel.url);
          await checkLayout(where, `invitation-${place.slice(1)}`, [PROJECTOR]);
          await where.route("**/v1/room", (route) =>
            route.fulfill({ json: { public_url: "http://192.0.2.7:8080" } }),
          );
          await invites(where, place, address, "http://192.0.2.7:8080");
          await where.unroute("**/v1/room");
        }
        await check(page, "#picture", ".address");
        // A lab would take over the first slide.
        await play(page, "room");
        await check(page, "#picture", ".address");
        await explore.goto("/explore#phones");
        await check(explore, "#phones", "#address");
        await shows(explore, "#unreachable", []);
        await explore.goto("/explore#steps");
        await explore.click("#reset");
        await shows(explore, "#result", `Vote at ${new URL(tunnel.url).host}/buy`);
        await shop.call("PUT", "/v1/lab", LAB);
        await shop.call("PUT", "/v1/poll", { id: "lab-1", question: LAB.question, options: LAB.guesses });
        await check(explore, "#lab", ".invitation p");
        await explore.context().close();
        await shop.call("DELETE", "/v1/stage");
      });

      await t.test(
        "a page that was opened through the proxy keeps its address if the shop knows only an IP address",
        async () => {
          const prepare = (page) =>
            page.route("**/v1/room", (route) =>
              route.fulfill({ json: { public_url: "http://192.0.2.7:8080" } }),
            );
          const proxied = await visit(tunnel.url, { prepare });
          for (let count = 0; count < 2; count++) await proxied.waitForResponse("**/v1/room");
          await shows(proxied, ".address", `${new URL(tunnel.url).host}/buy`);
          await proxied.context().close();
        },
      );

      const phone = await visit(`${tunnel.url}/#race`, { viewport: PHONE });
      await t.test("a guest cannot present, but answers and buys", async () => {
        await shows(phone, "#line", /open the link “for the presenter”/);
        await phone.click("#play-along");
        await play(page, "guess");
        await phone.click('[data-option="2"]');
        await shows(page, "#corner b", "1 of 1");
        await play(page, "room", 1);
        await phone.click("#buy");
        await shows(phone, "#seat", "Seat 1");
      });

      await t.test("after a restart, the same tab presents, and the key skips nothing", async () => {
        await shop.get("/v1/audience?phone=asleep");
        await play(page, "race", 3);
        await shows(page, "#corner b", "0 of 2");
        await shop.stop();
        await shows(page, "#line", "No answer. Is the shop still running?");
        for (let press = 0; press < 3; press++) assert.equal((await pressKey(page)).key, "Try again");
        await shop.run();
        for (const { line } of en.race.frames.slice(1)) {
          await pressKey(page);
          await shows(page, "#line", line);
        }
        await shows(phone, "#verdict", "You did not answer");
        assert.equal((await pressKey(page)).beat, "room", "the second phone has not come back yet");
      });

      await t.test("a phone keeps its result after a restart on the result's slide", async () => {
        await play(page, "race", 3);
        await phone.click('[data-option="1"]');
        await shows(phone, "#choice", /^You chose B/);
        await pressKey(page);
        await shows(phone, "#verdict", "You were right");
        await shop.stop();
        await shop.run();
        await eventually(async () => assert((await shop.get("/v1/audience")).poll));
        await phone.reload();
        await shows(phone, "#verdict, #score", ["You were right", "1 of 1"]);
      });
    },
    { flags: ["--public-url", tunnel.url], makesToken: true },
  );
});
