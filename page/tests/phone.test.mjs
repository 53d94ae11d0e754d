// A phone shows one thing at a time, buys once, and claims nothing that the shop has not said.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { globSync, readFileSync } from "node:fs";
import test from "node:test";
import { PHONE, shows, withShop } from "./browser.mjs";
import { checkSpanish } from "./english.mjs";
import { checkAccessibility, checkLayout } from "./layout.mjs";
import { eventually } from "./shop.mjs";

/**
 * A poll has one language for all phones. This one is Spanish, so that any English on the Spanish phone is
 * the page's fault.
 */
const POLL = {
  question: "Sin bloqueo, ¿cuántos boletos se venderán?",
  options: ["Justo 10", "De 11 a 20", "<b>Más de 20"],
};
const SCENE = { challenge: "sell-twice", protection: "none", payment_key: "stable" };
const [ANSWERS, PURCHASES] = ["**/v1/poll/answers", "**/v1/purchases"];
const CHOICE = "[aria-pressed=true] b, #choice";
const SMALL = { width: 320, height: 568 };
const NO_SHOP = "No answer. Is the shop still running?";

/** Runs in the page, and makes its pauses five times shorter. */
function hurry() {
  const wait = setTimeout;
  window.setTimeout = (work, ms) => wait(work, ms / 5);
}

/** Returns each question of the labs' pages, in both languages, as a lab sends it. */
function readLabQuestions() {
  const pages = globSync(`${import.meta.dirname}/../../workshop/labs/*/lab-*.md`).sort();
  const text = pages.map((path) => readFileSync(path, "utf8").replaceAll("`", "")).join("\n");
  const questions = [...text.matchAll(/((?:^> .*\n)+)\n((?:^- [A-F]\. .*\n)+)/gm)];
  assert(questions.length >= pages.length);
  return questions.map(([, question, guesses]) => ({
    title: "Lab",
    question: question.replaceAll(/^> /gm, "").replaceAll("\n", " ").trim(),
    guesses: guesses.match(/(?<=^- [A-F]\. ).*/gm),
  }));
}

const choose = (phone, option) => phone.click(`[data-option="${option}"]`);
const hasTicket = (phone, look, texts) => shows(phone, `[data-look="${look}"] :is(#seat, #sold)`, texts);
const loseReply = (route) => route.fetch().then(() => route.abort());

/** Checks the heading after the phone has read everything again. */
async function staysAt(phone, heading) {
  for (const path of ["room", "scene", "room", "scene"]) await phone.waitForResponse(`**/v1/${path}*`);
  await shows(phone, "h1", heading);
}

/**
 * Starts purchases that wait between their read and their write. Returns the function that lets them finish.
 */
async function readAndWait(shop, eventId, count) {
  const names = Array.from({ length: count }, () => randomUUID());
  const order = (name, orders) =>
    Promise.all(shop.urls.inventory.map((url) => shop.call("PUT", `${url}/v1/breakpoints/${name}`, orders)));
  const hold = () => Promise.all(names.map((name) => order(name, { wait_at: ["read"] })));
  await hold();
  const bought = names.map((name) =>
    shop.call(
      "POST",
      `${shop.urls.checkout[0]}/v1/purchases`,
      { buyer: name, items: [{ event_id: eventId, quantity: 1 }], card: "card_ok" },
      { "idempotency-key": name, "breakpoints": name, "lock-strategy": "none" },
    ),
  );
  await eventually(async () => assert((await hold()).every((steps) => steps.some(Boolean))));
  const renewal = setInterval(hold, 3000).unref();
  return () => {
    clearInterval(renewal);
    return Promise.all([...names.map((name) => order(name, {})), ...bought]);
  };
}

test("the phones", (t) =>
  withShop(async ({ shop, visit }) => {
    const phones = [
      await visit("/buy", { viewport: PHONE }),
      await visit("/buy?lang=es", { viewport: PHONE, colorScheme: "dark" }),
    ];
    const [phone, spanish] = phones;
    for (const page of phones) await Promise.all([page.addInitScript(hurry), page.evaluate(hurry)]);
    const poll = async (id, fields) => (await shop.call("PUT", "/v1/poll", { id, ...POLL, ...fields })).poll;

    async function checkScreens(name) {
      await checkLayout(phone, `phone-${name}-en`, [PHONE]);
      await checkLayout(spanish, `phone-${name}-es`, [PHONE]);
      await checkSpanish(spanish);
      await Promise.all(phones.map((page) => checkAccessibility(page)));
    }

    await t.test("a phone joins without a name, and moves only if its owner allows motion", async () => {
      await shows(phone, "h1, #phones", ["You have joined", "Phones in the room: 2"]);
      await shows(spanish, "h1", "Ya estás dentro");
      await checkScreens("lobby");
      for (const reducedMotion of ["no-preference", "reduce"]) {
        await phone.emulateMedia({ reducedMotion });
        const moves = await phone
          .locator("*")
          .evaluateAll((all) => all.some((it) => getComputedStyle(it).animationName !== "none"));
        assert.equal(moves, reducedMotion !== "reduce");
      }
    });

    await t.test("an answer is retried until the shop has it, also after a reload or a 404", async () => {
      await poll("first");
      await shows(phone, "h1:focus, [data-option]", [
        POLL.question,
        "A Justo 10",
        "B De 11 a 20",
        "C <b>Más de 20",
      ]);
      await phone.route(ANSWERS, (route) => route.abort());
      await choose(phone, 2);
      await phone.reload();
      await phone.waitForEvent("requestfailed");
      await shows(phone, CHOICE, "Sending C…");
      await phone.unrouteAll({ behavior: "wait" });
      await shows(phone, CHOICE, ["C", "You chose C. Now look up."]);
      await spanish.route(ANSWERS, (route) => route.fulfill({ status: 404, body: "No tunnel" }), {
        times: 1,
      });
      await choose(spanish, 1);
      await shows(spanish, CHOICE, /^B\|Elegiste B/);
      await choose(spanish, 0);
      await shows(spanish, CHOICE, /^A\|Elegiste A/);
      await checkScreens("question");
    });

    await t.test("a closed poll has no verdict until its result is known, and then counts once", async () => {
      await poll("first", { is_closed: true });
      await shows(phone, "[aria-disabled=true] b, #choice, #verdict", [
        "A",
        "B",
        "C",
        "You chose C. The vote is closed.",
      ]);
      assert.deepEqual(
        (await poll("first", { right: 2, why: "<i>Se vendieron 100 boletos." })).tally,
        [1, 0, 1],
      );
      await shows(phone, "#right, #why", ["The answer is C: <b>Más de 20", "<i>Se vendieron 100 boletos."]);
      await phone.reload();
      await shows(phone, "#verdict, #score", ["You were right", "1 of 1"]);
      await shows(spanish, "#verdict, #score", ["No acertaste", "0 de 1"]);
      await checkScreens("result");
    });

    await t.test(
      "a late change leaves the first answer, and a change without a reply is not scored",
      async () => {
        await poll("second");
        for (const page of phones) await choose(page, 0);
        for (const page of phones) await shows(page, CHOICE, /^A\|/);
        await spanish.route(ANSWERS, loseReply);
        await Promise.all([spanish.waitForEvent("requestfailed"), choose(spanish, 1)]);
        await phone.route(ANSWERS, (route) =>
          poll("second", { is_closed: true }).then(() => route.continue()),
        );
        await choose(phone, 1);
        await shows(phone, CHOICE, ["A", "You chose A. Your last choice came too late."]);
        assert.deepEqual((await poll("second", { right: 1 })).tally, [1, 1, 0]);
        await shows(phone, "#verdict, #score", ["You were wrong", "1 of 2"]);
        await shows(spanish, "#verdict, #score", ["Tu respuesta no se confirmó", "0 de 1"]);
        for (const page of phones) await page.unrouteAll({ behavior: "wait" });
      },
    );

    await t.test("a scene without a vote does not replace the poll", async () => {
      const long = {
        question: POLL.question.repeat(4),
        options: [..."123456"].map((digit) => digit.repeat(40)),
      };
      await poll("long", long);
      await shop.call("PUT", "/v1/scene?vote=false", SCENE);
      await staysAt(phone, long.question);
      await checkLayout(phone, "phone-long", [PHONE]);
      await poll("long", { ...long, right: 0 });
      await shows(phone, "#verdict, #score", ["You did not answer", "1 of 2"]);
    });

    await t.test("the options of a lab get letters, and a run without a result has no verdict", async () => {
      await shop.call("PUT", "/v1/lab", {
        title: "Lab",
        question: "Who pays?",
        guesses: ["1. Ana", "2. Ben"],
      });
      await shows(phone, "h1, [data-option]", ["Who pays?", "A Ana", "B Ben"]);
      await poll("unknown", { is_closed: true, why: "No hubo carrera." });
      await shows(phone, "#detail, #choice, #verdict", ["No hubo carrera.", "The vote is closed."]);
    });

    await t.test("the phones vote on a newer scene", async () => {
      await shop.call("PUT", "/v1/scene", SCENE);
      const hasVotes = (yes, no) =>
        eventually(async () => assert.deepEqual((await shop.scene()).votes, { yes, no, is_closed: false }));
      await shows(phone, "h1, #detail", ["Will the seat be sold twice?", "There is no protection."]);
      await shows(spanish, "#detail", "No hay protección.");
      for (const page of phones) await choose(page, 1);
      await hasVotes(0, 2);
      await choose(phone, 0);
      await hasVotes(1, 1);
      await shows(phone, "[aria-pressed=true]", "A Yes");
      await checkLayout(spanish, "phone-scene", [PHONE]);
      for (let step = 0; step < 5; step++) {
        for (const [column, action] of ["step-first", "step-second"].entries()) {
          await shop.call("POST", "/v1/scene/actions", { action });
          await eventually(async () =>
            assert(step === 4 || (await shop.scene()).columns[column].steps[step]),
          );
        }
      }
      await shows(phone, "#verdict, #why, #score", [
        "You were right",
        "Yes: the seat was sold twice.",
        "2 of 3",
      ]);
      await shows(spanish, "#verdict", "No acertaste");
      await checkLayout(phone, "phone-score", [PHONE]);
    });

    await t.test(
      "a phone follows the stock, and buys once in spite of lost replies and reloads",
      async () => {
        await shop.createEvent("room-raft-1", 1);
        await shows(phone, "#stock", "Seats: 1. Sold: 0.");
        await spanish.getByLabel("Tu nombre").fill(" ");
        await checkScreens("sale");
        // The seat stays reserved until the bank can decline the card.
        await shop.call("PUT", "/v1/faults/gateway.before-charge", { effect: "error=503" });
        const declined = assert.rejects(shop.buy("room-raft-1", "card_declined"), /payment-declined/);
        await shows(phone, "#answer", /All seats are reserved/);
        await shop.call("DELETE", "/v1/faults/gateway.before-charge");
        await declined;

        const keys = new Set();
        phone.on(
          "request",
          (request) => request.method() === "POST" && keys.add(request.headers()["idempotency-key"]),
        );
        await phone.route(PURCHASES, (route) => route.abort());
        await phone.route(PURCHASES, loseReply, { times: 1 });
        await Promise.all([phone.waitForEvent("requestfailed"), phone.click("#buy")]);
        await phone.reload();
        await shows(phone, "#stock, #answer, #buy", ["Seats: 1. Sold: 1.", "Buying…"]);
        await phone.unrouteAll({ behavior: "wait" });
        await shows(phone, "#price, #owner", /^Your ticket · €49.00\|Guest \d{3}$/);
        await phone.reload();
        await hasTicket(phone, "good", ["Seat 1", "was sold once"]);
        assert.equal(keys.size, 1);

        const { id } = await phone.evaluate(() => JSON.parse(localStorage.getItem("order room-raft-1")));
        await shop.call("POST", `/v1/purchases/${id}/cancel`);
        await shows(phone, "#answer", "Your purchase was cancelled.");
        await phone.evaluate(() => localStorage.clear());
        await phone.reload();
        await shows(phone, "#answer, #buy", "Sold out. You have paid nothing.");
      },
    );

    await t.test("a phone learns that its seat was sold 14 times, also after its own answer", async () => {
      await shop.createEvent("room-none-2", 2);
      await phone.getByLabel("Your name").fill("<b>Ana");
      const finishFirst = await readAndWait(shop, "room-none-2", 13);
      await phone.keyboard.press("Enter");
      await hasTicket(phone, "good", ["Seat 1", "was sold once"]);
      const finishSecond = await readAndWait(shop, "room-none-2", 1);
      await shows(spanish, "#stock", "Asientos: 2. Vendidos: 1.");
      await spanish.click("#buy");
      await hasTicket(spanish, "good", ["Asiento 2", "se vendió una vez"]);
      await Promise.all([finishFirst(), finishSecond()]);
      await hasTicket(phone, "bad", ["Seat 1", "was sold 14 times"]);
      await hasTicket(spanish, "bad", ["Asiento 2", "se vendió 2 veces"]);
      await shows(phone, "#owner, #shared", ["<b>Ana", "You share it with 13 people."]);
      assert.deepEqual(
        [await phone.locator("#owners svg").count(), (await shop.audit("room-none-2")).sold],
        [14, 16],
      );
      await checkScreens("shared");
    });

    await t.test("a loser is told at once, orders once, and can buy a seat that becomes free", async () => {
      const price = { amount_minor: 4900, currency: "EUR" };
      const event = { id: "room-raft-lost", name: "Lost", capacity: 1, price, resell_cancelled: true };
      await shop.call("POST", "/v1/events", event);
      await shows(phone, "#stock", "Seats: 1. Sold: 0.");
      // The phones keep reading a room with a free seat, as they do from the box office's cache.
      const json = await shop.get("/v1/room");
      for (const page of phones) await page.route("**/v1/room", (route) => route.fulfill({ json }));
      const winner = await shop.buy(event.id);
      await Promise.all(phones.map((page) => page.click("#buy")));
      await shows(spanish, "#answer, #buy", "Agotado. No has pagado nada.");
      await shows(phone, "#stock, #answer, #buy", "Sold out. You have paid nothing.");
      await checkScreens("sold-out");

      // A tab that still has the button repeats the order, so the audit counts each loser once.
      await Promise.all([phone.waitForResponse(PURCHASES), phone.dispatchEvent("#sale form", "submit")]);
      await phone.reload();
      await staysAt(phone, "Can you get a seat?");
      await shows(phone, "#answer, #buy", "Sold out. You have paid nothing.");
      assert.equal((await shop.audit(event.id)).purchases.sold_out, 2);

      for (const page of phones) await page.unrouteAll({ behavior: "wait" });
      await shop.call("POST", `/v1/purchases/${winner.id}/cancel`);
      await phone.click("#buy");
      await shows(phone, "#seat", "Your seat");
    });

    await t.test("a question replaces the ticket, and the ticket does not come back", async () => {
      await poll("third");
      await shows(phone, "h1", POLL.question);
      // A poll ends without the sale some seconds after the presenter has closed the page.
      await phone.route("**/v1/audience*", (route) => route.fulfill({ json: { phones: 2, poll: null } }));
      await phone.reload();
      await staysAt(phone, "You have joined");
      await phone.unrouteAll({ behavior: "wait" });
    });

    await t.test("no name costs a purchase, or is blank", async () => {
      const family = "👩\u200d👩\u200d👧";
      for (const [at, [typed, buyer]] of [
        ["Ana\tLópez\u0001", "Ana López"],
        ["\u200b", /^Guest \d{3}$/],
        ["\u200d\u3164\u0301", /^Guest \d{3}$/],
        ["李".repeat(60), "李".repeat(42)],
        [`\u202e${family}`, family],
      ].entries()) {
        await shop.createEvent(`room-raft-name${at}`, 1);
        await phone.locator("#buy").waitFor();
        await phone.locator("#buyer").evaluate((field, value) => Object.assign(field, { value }), typed);
        await phone.click("#buy");
        await shows(phone, "#owner", buyer);
      }
    });

    await t.test("a phone that was locked learns the result of its answer", async () => {
      const sleeper = await visit("/buy", { viewport: PHONE, prepare: (page) => page.addInitScript(hurry) });
      async function missResult(reveal) {
        await choose(sleeper, 0);
        await shows(sleeper, CHOICE, /^A\|/);
        await sleeper.goto("about:blank");
        await reveal();
        await shop.call("DELETE", "/v1/stage");
        await sleeper.goto("/buy");
      }
      await poll("missed");
      await missResult(() => poll("missed", { right: 0 }));
      await shows(sleeper, "#total", "Your score: 1 of 1");
      await checkLayout(sleeper, "phone-total", [PHONE]);

      await shop.call("PUT", "/v1/scene", SCENE);
      await missResult(async () => {
        for (const action of ["step-first", "step-second"]) {
          await eventually(async () => {
            const { scene } = await shop.call("POST", "/v1/scene/actions", { action });
            assert(scene.columns[action === "step-first" ? 0 : 1].answer);
          });
        }
        const { event_id: id } = await shop.scene();
        await eventually(async () => assert((await shop.get(`/v1/audience?answered=${id}`)).result));
      });
      await shows(sleeper, "#total", "Your score: 1 of 2");
      await sleeper.close();
    });

    await t.test("a small phone shows each option of the labs, or says that there are more", async () => {
      const small = await visit("/buy", { viewport: SMALL, prepare: (page) => page.addInitScript(hurry) });
      const isInView = async () => {
        const { y, height } = await small.locator("[data-option]").last().boundingBox();
        return y + height <= SMALL.height;
      };
      for (const [at, lab] of readLabQuestions().entries()) {
        await shop.call("PUT", "/v1/lab", lab);
        await shows(small, "h1", lab.question);
        assert(await isInView(), lab.question);
        if (process.env.SCREENSHOTS) await checkLayout(small, `phone-lab-${at}`, [SMALL]);
      }
      await poll("longest", { question: "¿Cuántos? ".repeat(50), options: [..."abcd"] });
      await small.locator("#more").waitFor();
      await checkLayout(small, "phone-more", [PHONE, SMALL]);
      await small.click("#more");
      await small.locator("#more").waitFor({ state: "hidden" });
      assert(await isInView());
      await small.close();
    });

    await t.test("a sale replaces a question, and with the lock each phone has its own seat", async () => {
      await poll("fourth");
      await shows(phone, "h1", POLL.question);
      await shop.createEvent("room-raft-3", 10);
      await Promise.all(phones.map((page) => page.click("#buy")));
      for (const page of phones) await hasTicket(page, "good", /\d\|.*(once|una vez)/);
      const seats = await Promise.all(phones.map(async (page) => (await page.textContent("#seat")).at(-1)));
      const { sold, available } = await shop.audit("room-raft-3");
      assert.deepEqual([seats.sort(), sold, available], [["1", "2"], 2, 8]);
      await checkScreens("ticket");
      await spanish.close();
    });

    await t.test("a ticket outlasts a restart, but a new phone gets no sale from before it", async () => {
      await shop.stop();
      await shows(phone, "#notice", NO_SHOP);
      await hasTicket(phone, "", /^Seat \d\|Checking/);
      await checkLayout(phone, "phone-no-shop", [PHONE]);
      await shop.run();
      await hasTicket(phone, "good", /^Seat \d\|was sold once/);
      await shows(phone, "#notice", "");
      await phone.reload();
      await hasTicket(phone, "good", /^Seat \d\|was sold once/);
      const newcomer = await visit("/buy", { viewport: PHONE, prepare: (page) => page.addInitScript(hurry) });
      await staysAt(newcomer, "You have joined");
      await newcomer.close();
    });

    await t.test("clearing the stage ends the sale and the vote, also if the shop forgets it", async () => {
      const room = await shop.get("/v1/room");
      await shop.call("DELETE", "/v1/stage");
      await shows(phone, "h1", "You have joined");
      // After a restart, the box office has the last room again, and reports its start as the last clearing.
      await phone.route("**/v1/room", (route) =>
        route.fulfill({ json: { ...room, cleared_at: new Date() } }),
      );
      await staysAt(phone, "You have joined");
      await shop.call("PUT", "/v1/scene", SCENE);
      await shows(phone, "h1", /seat be sold/);
      await shop.call("DELETE", "/v1/stage");
      for (const page of [phone, await visit("/buy", { viewport: PHONE })]) {
        await shows(page, "h1", "You have joined");
      }
    });
  }));
