// The beat in which the leader of the lock cluster is cut off during a sale.

import { LogWatch } from "../../log/watch.js";
import { drawRaft } from "../../pictures/raft.js";
import { DISCONNECTED, INTERRUPTED, expect } from "../shop.js";

/**
 * @typedef {import("../shop.js").Shop} Shop
 * @typedef {NonNullable<Parameters<typeof drawRaft>[0]>} View
 * @typedef {{ view?: View, eventId?: string, cut?: number }} Facts `cut` is the node that was cut off
 */

/** The purchases take only the lock of the event, so that all their entries fit into the picture. */
const ONE_LOCK = { "lock-strategy": "raft", "charge-strategy": "unique" };
let watch = new LogWatch();

/**
 * Follows the logs.
 * @type {(shop: Shop, facts: Facts, isReached: (view: View) => unknown) => Promise<unknown>}
 */
const until = (shop, facts, isReached) =>
  shop.until(async () => {
    const view = await watch.read();
    expect(view, DISCONNECTED);
    facts.view = view;
    return isReached(view);
  });

/** @param {View} view */
const isWhole = ({ majority, isolated }) =>
  majority.state === "majority" && majority.count === 3 && !isolated.length;

/**
 * @param {View} view An old leader replaces its entry first, and copies the rest of the log a moment later.
 */
const isCopied = ({ members, leader }) =>
  members.find(({ id }) => id === leader)?.rows?.every(({ copies }) => copies === 3);

/** @type {import("./index.js").Play<Facts>} */
export const leader = {
  place: "cluster",
  moves: [
    async (shop, facts) => {
      expect(
        (await shop.call("GET", "/v1/topology")).cluster.voters === 3,
        "This part needs a lock cluster of three members.",
      );
      watch = new LogWatch();
      const eventId = (facts.eventId = await shop.createSale("leader-fails", 2, ONE_LOCK));
      await watch.during(eventId, "Ana", () => shop.buy("Ana", eventId, ONE_LOCK));
      await shop.audit(eventId);
      await until(shop, facts, isWhole);
    },
    async (shop, facts, reveal) => {
      const { eventId = "" } = facts;
      await watch.during(eventId, "Ben", async () => {
        // An isolated leader appends entries for only a second. Right after the health checks, Ben's request
        // is among the first.
        facts.cut = (await shop.call("GET", "/v1/topology?fresh=true")).cluster.leader;
        expect(facts.cut);
        await shop.arm(`raft.peer/${facts.cut}`, { effect: "error=503" });
        await Promise.all([
          shop.buy("Ben", eventId, ONE_LOCK),
          until(shop, facts, ({ leader }) => leader && leader !== facts.cut),
        ]);
      });
      const { verdict, sold } = await shop.audit(eventId);
      await until(shop, facts, ({ fate, majority }) => fate === "stuck" && majority.state === "majority");
      expect(verdict === "pass" && sold === 2);
      await reveal(0);
    },
    async (shop, facts) => {
      await until(
        shop,
        facts,
        ({ fate, isolated }) => fate === "stuck" || expect(isolated.length, INTERRUPTED),
      );
      await shop.call("DELETE", `/v1/faults/raft.peer/${facts.cut}`);
      await until(shop, facts, (view) => view.fate === "replaced" && isWhole(view) && isCopied(view));
    },
  ],
  check: async (shop, { view, cut }) => view?.isolated.length && shop.expectArmed(`raft.peer/${cut}`),
  // A restart reconnects the member, and may change the leader.
  async reread(_, facts, isInterrupted) {
    if (isInterrupted && facts.view) facts.view = (await watch.read()) ?? facts.view;
  },
  draw: ({ view }) => drawRaft(view),
};
