// Renews the animation of the README: a few beats of the talk, as a new shop runs them.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { tool, withShop } from "./browser.mjs";
import { checkFigures, play, pressKey, settled } from "./talk.mjs";

const { GIFEncoder, applyPalette, quantize } = tool("gifenc");
const { PNG } = tool("pngjs");

const BYTES_MAX = 1_500_000;
/** How long each frame of a beat is shown, in seconds. A frame with 0 is left out. */
const SECONDS = { oversold: [1.5, 2.5, 3.5], race: [0, 1.5, 1.5, 2.5, 3.5], token: [0, 2.5, 3.5], leader: [0, 2.5, 4] };

await withShop(async ({ shop, visit }) => {
  const [page, gif] = [await visit(`/#token=${shop.token}`), GIFEncoder()];
  await settled(page);
  for (const [beat, times] of Object.entries(SECONDS)) {
    for (const [frame, seconds] of times.entries()) {
      const { state, line } = await (frame ? pressKey(page) : play(page, beat));
      assert.equal(state, "ready", line);
      await checkFigures(shop, page);
      if (!seconds) continue;
      const { data, width, height } = PNG.sync.read(await page.screenshot());
      const palette = quantize(data, 256);
      gif.writeFrame(applyPalette(data, palette), width, height, { palette, delay: 1000 * seconds });
    }
  }
  gif.finish();
  assert(gif.bytes().length < BYTES_MAX);
  writeFileSync(new URL("../../docs/talk.gif", import.meta.url), gif.bytes());
  console.log(`docs/talk.gif: ${gif.bytes().length} bytes`);
});
