// Renews the picture of the README: 100 buyers want 10 seats, without and with the lock.

import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { checkLane } from "./audited.mjs";
import { PROJECTOR, sendBuyers, withShop } from "./browser.mjs";
import { checkLayout } from "./layout.mjs";

await withShop(async ({ shop, present }) => {
  const page = await present();
  await page.getByLabel("Your guess").fill("10");
  await sendBuyers(page);
  const [none, raft] = [await checkLane(shop, page, "none"), await checkLane(shop, page, "raft")];
  assert(none.oversold > 0, "the race did not happen; run this again");
  await checkLayout(page, "picture", [PROJECTOR]);
  await page.screenshot({ path: fileURLToPath(new URL("../../docs/page.png", import.meta.url)) });
  console.log(`docs/page.png: ${none.sold} tickets without the lock, ${raft.sold} with it`);
});
