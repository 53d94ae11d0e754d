// Renews the recordings of the talk, each with a new shop: the one click and a few beats as the README's
// animation, and all beats as a PDF.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import gifenc from "gifenc";
import { PNG } from "pngjs";
import { showRace } from "./audited.mjs";
import { openTab, withShop } from "./browser.mjs";
import { recordHandout } from "./handout.mjs";
import { checkFigures, play, pressKey, settled } from "./talk.mjs";

const { GIFEncoder, applyPalette, quantize } = gifenc;

const BYTES_MAX = { gif: 1_500_000, pdf: 2_000_000 };
/** How long each frame of a beat is shown, in seconds. A frame with 0 is left out. */
const SECONDS = {
  race: [0, 1.5, 1.5, 2.5, 3.5],
  token: [0, 2.5, 3.5],
  leader: [0, 2.5, 4],
};

async function recordAnimation({ shop, visit }) {
  const [page, gif] = [await visit(`/#token=${shop.token}`), GIFEncoder()];
  async function addFrame(seconds) {
    const { data, width, height } = PNG.sync.read(await page.screenshot());
    const palette = quantize(data, 256);
    gif.writeFrame(applyPalette(data, palette), width, height, { palette, delay: 1000 * seconds });
  }

  await settled(page);
  await addFrame(2);
  await showRace(shop, page);
  await addFrame(5);
  await openTab(page, "Why does it happen?");
  await settled(page);
  for (const [beat, times] of Object.entries(SECONDS)) {
    for (const [frame, seconds] of times.entries()) {
      const { state, line } = await (frame ? pressKey(page) : play(page, beat));
      assert.equal(state, "ready", line);
      await checkFigures(shop, page);
      if (seconds) await addFrame(seconds);
    }
  }
  gif.finish();
  return gif.bytes();
}

for (const [name, record, language] of [
  ["talk.gif", recordAnimation],
  ["talk.pdf", recordHandout, "en"],
  ["talk.es.pdf", recordHandout, "es"],
]) {
  await withShop(async (world) => {
    const bytes = await record(world, language);
    assert(bytes.length < BYTES_MAX[name.split(".").at(-1)], `${name} has ${bytes.length} bytes`);
    writeFileSync(new URL(`../../docs/${name}`, import.meta.url), bytes);
    console.log(`docs/${name}: ${bytes.length} bytes`);
  });
}
