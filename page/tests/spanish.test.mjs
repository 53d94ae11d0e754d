// The Spanish page has no English text. The test of each view checks that, too.

import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import test from "node:test";
import { openTab, press, shows, withShop } from "./browser.mjs";
import { checkSpanish } from "./english.mjs";
import { eventually } from "./shop.mjs";

const SOURCE = new URL("../public/", import.meta.url);
const read = (path) => readFileSync(new URL(path, SOURCE), "utf8");
const found = (text, pattern) => [...text.matchAll(pattern)].map((match) => match[1]);
/** The same in both languages. */
const SAME = [
  "Last Ticket",
  "API",
  "ES",
  "No",
  "(Compose:",
  "token {0}",
  "Ana",
  "Ben",
  "Gala",
  "Ticket Sans",
  "A",
  "B",
  "English",
  "Español",
];
const ONLY_EXPLORE = /^(explore\/|(cluster|faults|lab|lane|stage|timeline)\.js)/;

test("the Spanish page", (t) =>
  withShop(async ({ shop, visit }) => {
    const page = await visit(`/explore?lang=es#token=${shop.token}`);
    const untranslated = (where, texts) =>
      where.evaluate(
        async (all) => {
          const { SPANISH: tables } = await import("/assets/words.js");
          const places = (text) => String(text.match(/\{\d\}/g)?.sort());
          return all.filter((text) => !tables[text] || places(tables[text]) !== places(text));
        },
        [...new Set(texts)].filter((text) => !SAME.includes(text)),
      );

    await t.test(
      "every text of the HTML and of the code has a translation, and phones do not load those of Explore",
      async () => {
        const [texts, shared] = [[], []];
        // The script of the talk has its own file for each language, and requirements.js has both.
        for (const name of readdirSync(SOURCE, { recursive: true }).filter((name) =>
          /^(?!talk\/script).*\.(html|js)$/.test(name),
        )) {
          const [text, list] = [read(name), ONLY_EXPLORE.test(name) ? texts : shared];
          if (name.endsWith(".html")) {
            const html = text.replace(/<(code|noscript)\b.*?<\/\1>/g, "<>");
            list.push(
              ...found(html, />\s*([^<>]*?[a-z][^<>]*?)\s*</gi),
              ...found(html, /(?:aria-label|placeholder|title)="(.+?)"/g),
            );
          } else if (!/spanish|^docs|^requirements/.test(name)) {
            const code = text.replace(/^\s*(\/\/|\/?\*).*/gm, "");
            const literals = found(code, /("(?:[^"\\\n]|\\.)*")/g).map((literal) => JSON.parse(literal));
            list.push(...found(code, /\bt\(("(?:[^"\\]|\\.)*")/g).map((literal) => JSON.parse(literal)));
            list.push(
              ...literals.filter((literal) => /^[A-Z][a-z]*( |$)|^[a-z_-]+: [a-z]|\{0\}/.test(literal)),
            );
          }
        }
        assert(
          texts.length > 150 && shared.length > 150,
          `only ${texts.length} and ${shared.length} texts were found`,
        );
        texts.push(
          ...(await page.evaluate(async () =>
            (await import("/assets/strategy-list.js")).STRATEGIES.map(({ label }) => label),
          )),
        );
        const { components } = await shop.get("/openapi.json");
        for (const name of ["Role", "Verdict"]) texts.push(...components.schemas[name].enum);
        texts.push(...components.schemas.RoundStatus.enum.filter((status) => status !== "done"));
        assert.deepEqual(await untranslated(page, texts), []);
        const phone = await visit("/buy?lang=es");
        assert.deepEqual(await untranslated(phone, [...shared, "Run the audit"]), ["Run the audit"]);
        await phone.close();
      },
    );

    await t.test("both languages call a server of the lock cluster a member", async () => {
      // By the previous test, these tables have each text of the page in both languages.
      const texts = await page.evaluate(async () =>
        Object.entries((await import("/assets/words.js")).SPANISH).flat(),
      );
      texts.push(...["en", "es"].flatMap((language) => read(`talk/script/${language}.js`).split("\n")));
      assert.deepEqual(
        texts.filter((text) => /(?<!-)\bnod[eo]s?\b/i.test(text)),
        [],
      );
    });

    await t.test(
      "a new strategy of the server is in the right menus, in English until it has a translation",
      async () => {
        const added = [
          { name: "risky", label: "risky: a new mistake", isSafe: false },
          { name: "sound", label: "sound: a new lock", isSafe: true },
        ];
        const visitor = await visit("/buy?lang=es");
        await visitor.route("**/assets/strategy-list.js", async (route) => {
          const response = await route.fetch();
          await route.fulfill({
            response,
            body: `${await response.text()}STRATEGIES.push(...${JSON.stringify(added)});`,
          });
        });
        await visitor.route("**/v1/strategies", (route) =>
          route.fulfill({ json: { strategies: ["none", "raft", "risky", "sound"] } }),
        );
        const offers = (expected) =>
          eventually(async () =>
            assert.deepEqual(
              await visitor
                .locator("select.strategies")
                .evaluateAll((menus) =>
                  menus.map((menu) =>
                    [...menu.options].filter(({ hidden }) => !hidden).map(({ text }) => text),
                  ),
                ),
              expected,
            ),
          );
        const [none, raft, risky, sound] = [
          "none: sin protección",
          "raft: bloqueo y control",
          ...added.map(({ label }) => label),
        ];
        await visitor.goto("/explore");
        await offers([
          [none, risky],
          [raft, sound],
          [none, raft, risky, sound],
        ]);
        await visitor.close();
      },
    );

    await t.test("every error of the server has a translation", async () => {
      // A test of the box office checks that this list has each error that the code can make.
      const names = found(read("../../services/boxoffice/src/domain/problems.md"), /^\| `([a-z-]+)` \|/gm);
      assert(names.length > 90);
      await page.route("**/problem/*", (route) => {
        const type = `/problems/${route.request().url().split("/").pop()}`;
        return route.fulfill({ status: 409, json: { type, title: "The title", detail: "the detail" } });
      });
      const words = await page.evaluate(
        async (all) => {
          const { ask } = await import("/assets/api.js");
          return Promise.all(all.map(async (name) => (await ask("GET", `/problem/${name}`)).words));
        },
        ["never-seen", ...names],
      );
      assert.equal(words.shift(), "El servidor respondió con el error never-seen.");
      assert.deepEqual(
        names.filter((name, at) => /con el error|the /i.test(words[at])),
        [],
      );
      await page.evaluate((all) => document.body.append(...all), words);
      await checkSpanish(page);
    });

    await t.test("refused fields, refused purchases and the audit", async () => {
      await shop.createEvent("gala", 1);
      await page.goto("/explore?event=gala#sale");
      await shows(page, "#stock-available", 1);
      await page.locator("#buy").getByLabel("Boletos").fill("11");
      await press(page, "Comprar");
      assert.match(
        await page
          .locator("#buy")
          .getByLabel("Boletos")
          .evaluate((field) => field.validationMessage),
        /número entero de 1 a 10/,
      );
      await page.locator("#buy").getByLabel("Boletos").fill("1");
      for (const [name, words] of [
        ["Comprar", /^201/],
        ["Comprar", /^[^|]*repetida/],
        ["Comprar otra vez, como pedido nuevo", /^409.*No quedan/],
      ]) {
        await press(page, name);
        await shows(page, "#responses li", words);
      }
      await shop.audit("gala");
      await openTab(page, "Auditoría");
      await shows(page, "#audited [aria-pressed=true] .verdict", "correcto");
      await checkSpanish(page);
      await page.locator("#promises summary").first().click();
      await shows(page, "#promises [lang=en]", /\w/);
    });

    await t.test("the question for the token, and a round that fails", async () => {
      const visitor = await visit("/explore?lang=es");
      const asked = new Promise((resolve) =>
        visitor.once("dialog", (dialog) => dialog.dismiss().then(() => resolve(dialog.message()))),
      );
      await press(visitor, "¡A comprar!");
      assert.match(await asked, /^Esto necesita el token.*Token del presentador:$/s);
      await shows(visitor, "#notice", "Esto necesita el token del presentador.");
      await shop.call("POST", "/v1/rounds", { strategy: "etcd", capacity: 1, buyers: 1 });
      await shows(visitor, ".lane[aria-label=etcd] .status", "Esta estrategia no está disponible.");
      await checkSpanish(visitor);
    });
  }));
