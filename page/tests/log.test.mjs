// The view "Raft log" and its picture: first with the real lock cluster, then with reports that it gives
// only rarely.

import assert from "node:assert/strict";
import test from "node:test";
import { PROJECTOR, openTab, press, shows, withShop } from "./browser.mjs";
import { checkSpanish } from "./english.mjs";
import { checkAccessibility, checkLayout } from "./layout.mjs";
import { eventually } from "./shop.mjs";

const rowsOf = (node) => `[data-node="${node}"] [data-entry]`;
const places = (page) =>
  page.locator("[data-node]").evaluateAll((all) => all.map(({ dataset }) => Number(dataset.node)));

/** Runs in the page. Notes each moment at which the majority contradicts the cut links or the buttons. */
function noteContradictions() {
  const count = (selector) => document.querySelectorAll(selector).length;
  window.wrong = [];
  new MutationObserver(() => {
    const [cut, isolated] = [count("[data-link=cut]"), count("#log .isolation.primary")];
    const isGreen = count("#majority[data-look=good], #chip-leader.good, #log .picture .good");
    const words = document.getElementById("log").textContent;
    if ((isGreen && (cut > 2 || isolated > 1)) || (words.includes("3 of 3") && cut)) window.wrong.push(words);
  }).observe(document.body, { subtree: true, childList: true, attributes: true, characterData: true });
}

test("the log", (t) =>
  withShop(async ({ shop, visit, present }) => {
    const page = await present();
    await openTab(page, "Raft log");
    const spanish = await visit("/explore?lang=es#log", { colorScheme: "dark" });
    let order;

    async function checkScreens(name, spanishWords) {
      assert.equal(await page.textContent("#notice"), "");
      assert.doesNotMatch(await page.textContent("#log"), /[#/]|gala/, "an id");
      await shows(spanish, "#log", spanishWords);
      await checkSpanish(spanish);
      await checkLayout(page, `log-${name}-en`);
      await checkLayout(spanish, `log-${name}-es`);
    }

    await t.test("one purchase takes three locks on all nodes, and each is free again", async () => {
      await press(page, "One buyer");
      await shows(page, "#log-story", /Ana got a ticket/);
      const eventId = await shop.newestEvent();
      const { token } = (await shop.get(`${shop.urls.inventory[0]}/v1/events/${eventId}/row`)).row;
      const rows = [
        ["checkout", "\\d+"],
        ["inventory", token],
        ["billing", "\\d+"],
      ].map(([name, n]) => `${name} locks for Anatoken ${n} · free again`);
      for (const node of [1, 2, 3]) {
        await shows(page, `${rowsOf(node)}[data-copies="3"]`, new RegExp(`^${rows.join("\\|")}$`));
      }
      assert.equal((await shop.audit(eventId)).sold, 1);
      await checkScreens("one-buyer", /ya está libre/);
    });

    await t.test("an isolated leader cannot commit, and the other two sell", async () => {
      await press(page, "Isolate the leader during the sale");
      await shows(page, "#log-story", /was isolated. Ben got a ticket.*Audit: records agree/);
      await shows(page, "#majority", "majority: 2 of 3");
      await shows(page, "#log-lesson", /cannot commit/);
      order = await places(page);
      assert.deepEqual(await shop.armed(), [`raft.peer/${order[0]}`]);
      await shows(
        page,
        `[data-node="${order[0]}"]:has([data-entry=stuck])`,
        /^Old leader.*Not counted:only one copy$/,
      );
      await shows(page, "[data-role=leader] [data-entry]", /New leader elected.*Ben/);
      await shows(page, "[data-role=old] [data-entry]", /Ana/);
      assert.equal(await page.locator("[data-link=cut]").count(), 2);
      assert.equal((await shop.audit(await shop.newestEvent())).sold, 2);
      await checkScreens("stuck", /No cuenta/);
      await checkAccessibility(page);
    });

    await t.test("a new watch finds the stuck entry, and knows the buyers", () =>
      eventually(async () => {
        const view = await page.evaluate(async () =>
          new (await import("/assets/log/watch.js")).LogWatch().read(),
        );
        assert.deepEqual(
          [view.fate, view.isolated, view.members.map(({ id }) => id)],
          ["stuck", [order[0]], order],
        );
        assert.equal(view.members.find(({ id }) => id === view.leader).rows.at(-1).buyer, "Ben");
      }),
    );

    await t.test("the reconnected leader replaces its entry, and keeps its place", async () => {
      await press(page, "Reconnect");
      await shows(page, "#majority", "majority: 3 of 3");
      await shows(page, "#log-lesson", /has replaced/);
      await shows(page, `[data-node="${order[0]}"]:has([data-entry=replaced] .struck)`, /Replaced/);
      await shows(page, `${rowsOf(order[0])}[data-copies="3"]`, /New leader elected.*Ben/);
      assert.deepEqual([await page.locator("[data-link=cut]").count(), await places(page)], [0, order]);
      await checkScreens("replaced", /nunca contó/);
      await spanish.close();
    });

    await t.test(
      "the majority agrees with the isolated nodes and the cut links at every moment",
      async () => {
        await page.evaluate(noteContradictions);
        const { leader } = (await shop.get("/v1/topology")).cluster;
        for (const [at, follower] of [1, 2, 3].filter((id) => id !== leader).entries()) {
          await page.click(`#log [value="raft.peer/${follower}"]`);
          await shows(page, "#majority", ["majority: 2 of 3", "no majority: 1 of 3"][at]);
        }
        await eventually(async () => assert.equal((await shop.get("/v1/topology")).cluster.connected, 1));
        assert.deepEqual(await page.evaluate("wrong.slice(0, 1)"), []);
      },
    );

    await t.test(
      "without a majority there is no ticket; the notice ends when another client restores it",
      async () => {
        await press(page, "One buyer");
        await shows(page, "#notice", /lock/);
        await shows(page, "#log-story", /Ana had no ticket/);
        await checkLayout(page, "log-no-majority");
        await openTab(page, "Money");
        for (const point of await shop.armed()) await shop.call("DELETE", `/v1/faults/${point}`);
        await page.locator("#chip-instances.good").waitFor({ state: "attached" });
        assert.equal(await page.textContent("#notice"), "");
      },
    );

    await t.test("a purchase without a response is not said to have failed", async () => {
      await openTab(page, "Raft log");
      await page.route("**/v1/purchases", (route) => route.abort(), { times: 1 });
      await press(page, "One buyer");
      await shows(page, "#log-story", /^Ana’s result was unknown/);
    });

    await t.test("Clear reconnects the nodes, and removes the story", async () => {
      await shows(page, "#majority", "majority: 3 of 3");
      await page.click(
        `#log [value="raft.peer/${await page.locator("[data-role=follower]").first().getAttribute("data-node")}"]`,
      );
      await shows(page, "#majority", "majority: 2 of 3");
      await press(page, "Clear");
      await shows(page, "#majority, #log-story", ["majority: 3 of 3", ""]);
    });

    await t.test("a leader that does not answer, or a shop that is paused, is not green", async () => {
      const { leader } = (await shop.get("/v1/topology")).cluster;
      await page.route("**/v1/cluster/log*", async (route) =>
        route.fulfill({
          json: { nodes: (await shop.get("/v1/cluster/log")).nodes.filter(({ id }) => id !== leader) },
        }),
      );
      await shows(page, "#majority, #chip-leader", ["electing a leader…", "electing a leader…"]);
      await shows(page, `[data-node="${leader}"]`, /^No answer.*\?$/);
      await page.unrouteAll({ behavior: "wait" });
      shop.program.kill("SIGSTOP");
      try {
        await shows(page, "#majority, #chips li, #log .good, [data-entry]", ["no answer", "reconnecting…"]);
        await checkLayout(page, "log-unknown", [PROJECTOR]);
      } finally {
        shop.program.kill("SIGCONT");
      }
      await shows(page, "#majority", "majority: 3 of 3");
      assert.equal(await page.textContent("#chip-stream"), "live");
    });

    await rareReports(t, page);
  }));

const entry = (index, term, kind, { name = "event/e", token = null, committed = true, more = 0 } = {}) => ({
  index,
  term,
  committed,
  more,
  action: kind && { kind, name: kind === "new_leader" ? null : name, token },
});

/**
 * Answers in place of the shop. `logs` has the entries of each node. The last node leads, and `first` changes
 * the first one's status.
 */
async function report(page, { logs, first, locks = [] }) {
  const ids = logs.map((_, at) => at + 1);
  const nodes = ids.map((id) => ({
    status: { id, term: 2, role: id === ids.length ? "leader" : "follower", ...(id === 1 && first) },
  }));
  const answers = {
    "topology": {
      cluster: {
        leader: ids.length,
        voters: ids.length,
        connected_ids: ids.slice(first?.role ? 1 : 0),
        nodes,
      },
    },
    "cluster/log": { nodes: logs.map((entries, at) => ({ id: at + 1, entries })) },
    "locks": { locks },
  };
  for (const [path, json] of Object.entries(answers)) {
    await page.route(`**/v1/${path}*`, (route) => route.fulfill({ json }));
  }
  return page.evaluate(async () => {
    const [{ LogWatch }, { drawRaft }] = await Promise.all([
      import("/assets/log/watch.js"),
      import("/assets/pictures/raft.js"),
    ]);
    const view = await (window.watch ??= new LogWatch()).read();
    document.getElementById("log-picture").replaceChildren();
    document.getElementById("money").replaceChildren(drawRaft(JSON.parse(JSON.stringify(view))));
    return view.fate;
  });
}

async function rareReports(t, page) {
  await openTab(page, "Money");

  await t.test(
    "a lock whose release is not named is free only if the cluster does not list its holder",
    async () => {
      const log = [0, 0, 1].map((more, at) =>
        entry(at + 1, 2, "acquire", { name: `payment/${at}`, token: at + 1, more }),
      );
      await report(page, { logs: [log, log.slice(0, 2), log], locks: [{ holder: { fencing_token: 2 } }] });
      await shows(page, `${rowsOf(1)} text.soft`, ["token 1 · free again", "token 2", "token 3"]);
      await shows(page, `${rowsOf(2)} text.soft`, ["token 1", "token 2"]);
    },
  );

  await t.test(
    "clusters of one and of five nodes are drawn, and a long name stays text in its row",
    async () => {
      await page.evaluate(() => window.watch.askers.remember(7, "<b>{1}".repeat(9)));
      for (const size of [1, 5]) {
        await report(page, { logs: Array(size).fill([entry(9, 2, "acquire", { token: 7 })]) });
        await shows(page, "[data-majority]", new RegExp(`^${size} of ${size}`));
        await shows(page, rowsOf(size), /^<b>\{1\}.*… gets the lock$/);
      }
      await checkLayout(page, "log-five", [PROJECTOR]);
    },
  );

  await t.test(
    "the stuck entry is the first without a majority, also if it is routine; a snapshot can replace it",
    async () => {
      const old = [
        entry(10, 1, "release", { token: 8, committed: false }),
        entry(11, 1, null, { committed: false }),
      ];
      const others = [entry(10, 1, "release", { token: 8 }), entry(11, 2, "new_leader")];
      assert.equal(
        await report(page, { logs: [old, others, others], first: { role: "leader", term: 1 } }),
        "stuck",
      );
      await shows(page, "[data-entry=stuck]", "?A routine entry");
      assert.equal(
        await report(page, { logs: [[], others, others], first: { snapshot_index: 5000 } }),
        "replaced",
      );
      await shows(page, rowsOf(1), ["inventory returns the lock", "A routine entry", "New leader elected"]);
    },
  );

  await t.test("an entry is replaced only with evidence, and is forgotten once it is committed", async () => {
    const [waiting, done] = [false, true].map((committed) => [entry(20, 1, null, { committed })]);
    assert.equal(
      await report(page, { logs: [waiting, [], []], first: { role: "leader", term: 1 } }),
      "stuck",
    );
    assert.equal(await report(page, { logs: [[], [], []] }), "unknown");
    assert.equal(await report(page, { logs: [done, done, done] }), "none");
  });
}
