// Gives the whole talk, and prints its slides with their notes as one PDF. The pictures stay drawings, so the
// file is small. The shop uses SQLite, as under `cargo run`. The part about transactions needs a second shop,
// on PostgreSQL.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { fileURLToPath } from "node:url";
import en from "../public/talk/script/en.js";
import es from "../public/talk/script/es.js";
import { withShop } from "./browser.mjs";
import { checkFigures, hasMissedRace, play, pressKey, settled } from "./talk.mjs";

const TRIES_MAX = 5;
/** These frames only tell an audience when to tap. */
const LEFT_OUT = ["room 0", "room 1", "room 3"];
/**
 * Some sentences of the talk are true only on the live page. `frames` replaces them, by frame and by
 * selector.
 */
const WORDS = {
  en: {
    script: en,
    title: "Last Ticket · a recording of the talk",
    part: (number, all) => `Part ${number} of ${all}`,
    frames: {
      "opening 0": {
        "#key span": "Start",
        "#line": "This is a recording. Reading it takes ten minutes.",
        "#explanation":
          "Ana and Ben click “Buy” on the last ticket at the same moment. We will see what goes wrong, and how to prevent it. These pages were recorded from a real shop. When a page asks a question, guess before you turn to the next one. In your own shop, the same slides run live, and some numbers will differ.",
      },
      "race 4": { "#key span": "Let the room buy" },
      "room 2": {
        "#line": "Several guests have bought the same seat.",
        "#explanation":
          "In the live talk, the audience now buys with phones. In this recording, a script plays five guests. Fingers are slower than programs, so each purchase waits two seconds between its read and its write. Then we try again, with the lock.",
      },
      "transaction 4": { "#picture .source": "Measured on PostgreSQL by lab 13" },
      "closing 1": {
        "#explanation":
          "All that you have seen runs on one computer. Start it with “cargo run” or “docker compose up”, and open the link that it prints.",
      },
    },
  },
  es: {
    script: es,
    title: "Last Ticket · una grabación de la charla",
    part: (number, all) => `Parte ${number} de ${all}`,
    frames: {
      "opening 0": {
        "#key span": "Empezar",
        "#line": "Esto es una grabación. Se lee en diez minutos.",
        "#explanation":
          "Ana y Ben pulsan «Comprar» en el último boleto al mismo tiempo. Veremos qué sale mal y cómo evitarlo. Estas páginas se grabaron con una tienda real. Ante cada pregunta, adivina antes de pasar la página. En tu tienda, la charla funciona en vivo, y algunos números serán distintos.",
      },
      "room 2": {
        "#line": "Varios invitados compraron el mismo asiento.",
        "#explanation":
          "En la charla en vivo, el público compra ahora con sus teléfonos. En esta grabación, un programa simula a cinco invitados. Los dedos son más lentos que los programas, así que cada compra espera dos segundos entre leer y escribir. Después lo repetimos con el bloqueo.",
      },
      "transaction 4": { "#picture .source": "Medido en PostgreSQL (laboratorio 13)" },
      "closing 1": {
        "#explanation":
          "Todo lo que viste funciona en una sola computadora. Inícialo con «cargo run» o «docker compose up», y abre el enlace que aparece.",
      },
    },
  },
};

/** Runs in the page. Returns the HTML of the slide, without what works only in a browser. */
function copySlide({ heading, texts, isFirst }) {
  const slide = document.querySelector("#slide").cloneNode(true);
  slide.className = document.body.className;
  for (const part of slide.querySelectorAll("noscript, #show-race")) part.remove();
  // The reader's shop has the default port.
  for (const link of slide.querySelectorAll("#picture a")) link.port = "8080";
  slide.querySelector("#menu").outerHTML =
    `<p class="recording">${heading.map((words) => `<span>${words}</span>`).join("")}</p>`;
  slide.querySelector("#explanation").hidden = false;
  for (const [selector, words] of Object.entries(texts)) slide.querySelector(selector).textContent = words;
  // Only the first frame of a beat is in the table of contents. The bar at the bottom leads there, too.
  if (isFirst) slide.querySelector("header").id = slide.dataset.beat;
  else slide.querySelector("h1").role = "none";
  return slide.outerHTML;
}

async function buyAsGuests(shop) {
  const items = [{ event_id: await shop.newestEvent(), quantity: 1 }];
  await Promise.all(
    ["Ana", "Ben", "Carla", "Dan", "Eva"].map((buyer) =>
      shop
        .call(
          "POST",
          "/v1/purchases",
          { buyer, items, card: "card_ok" },
          { "idempotency-key": items[0].event_id },
        )
        .catch((error) => assert.match(error.message, /sold-out/)),
    ),
  );
}

/** Returns the slides of a beat. If its race does not happen, it begins again. */
async function recordBeat(shop, page, beat, words, tries = TRIES_MAX) {
  const [beats, { frames }, slides] = [Object.keys(words.script), words.script[beat], []];
  const at = beats.indexOf(beat);
  for (const [frame, { line, key }] of frames.entries()) {
    const slide = await (frame ? pressKey(page) : play(page, beat));
    if (hasMissedRace(slide) && tries > 1) return recordBeat(shop, page, beat, words, tries - 1);
    assert.equal(slide.line, line);
    await checkFigures(shop, page);
    // The buyers in a picture come from the stream, which is a little later than the result.
    await page.waitForTimeout(600);
    // Without phones, the live key would lead past the beat of the room.
    const texts = {
      "#key span": key ?? words.script[beats[at + 1]]?.entry,
      ...words.frames[`${beat} ${frame}`],
    };
    const heading = [words.title, words.part(at + 1, beats.length)];
    if (!LEFT_OUT.includes(`${beat} ${frame}`)) {
      slides.push(await page.evaluate(copySlide, { heading, texts, isFirst: !slides.length }));
    }
    if (beat === "room" && frame % 2) await buyAsGuests(shop);
  }
  return slides;
}

/** Runs `work` with a shop that has new databases on the tests' server, and drops them afterwards. */
async function withShopOnPostgres(work) {
  const [server, prefix] = [process.env.TEST_DATABASE_URL, `recording_${randomBytes(6).toString("hex")}`];
  try {
    await withShop(work, {
      flags: ["--database-url", Object.assign(new URL(server), { pathname: prefix }).href],
    });
  } finally {
    const input = `select format('drop database %I with (force)', datname) from pg_database where datname like '${prefix}%' \\gexec`;
    execFileSync("psql", ["--no-psqlrc", server], { input });
  }
}

async function openTalk({ shop, visit }, language) {
  const page = await visit(`/?lang=${language}#token=${shop.token}`, { bypassCSP: true });
  await settled(page);
  return page;
}

/** Returns the bytes of the PDF. */
export async function recordHandout(world, language) {
  const [words, slides, page] = [WORDS[language], [], await openTalk(world, language)];
  for (const beat of Object.keys(words.script)) {
    const record = async (shop, page) => slides.push(...(await recordBeat(shop, page, beat, words)));
    if (beat === "transaction") {
      await withShopOnPostgres(async (second) => record(second.shop, await openTalk(second, language)));
    } else await record(world.shop, page);
  }

  await page.route("**/talk/main.js", (route) => route.fulfill({ contentType: "text/javascript", body: "" }));
  await page.goto("/");
  await page.addStyleTag({ path: fileURLToPath(new URL("handout.css", import.meta.url)) });
  await page.evaluate(
    async (values) => {
      [document.documentElement.lang, document.title, document.body.innerHTML] = values;
      await Promise.all([...document.fonts].map((font) => font.load()));
    },
    [language, words.title, slides.join("")],
  );
  return page.pdf({ preferCSSPageSize: true, printBackground: true, tagged: true, outline: true });
}
