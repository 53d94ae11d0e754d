// Generates clusters, rounds and sales whose truth is known, and compares it with what the page would claim.
// No browser is needed.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import test from "node:test";

const source = readFileSync(new URL("../public/verdicts.js", import.meta.url), "base64");
const { judgeCluster, judgeSeat, lookOf, sideBySide } = await import(`data:text/javascript;base64,${source}`);
const CASES = 5000;

let state = 1;
/** Returns a whole number below `end`. Every run gets the same numbers. */
const below = (end) => (state = (state * 48271) % 2147483647) % end;
const oneOf = (...values) => values[below(values.length)];
const range = (length) => Array.from({ length }, (_, at) => at + 1);

/** Runs the cases. Each returns its kind, and each of these kinds must be frequent. */
function generate(kinds, check) {
  const seen = range(CASES).map(check);
  for (const kind of kinds) {
    assert(seen.filter((it) => it === kind).length > CASES / 50, `too few cases are "${kind}"`);
  }
}

test("a majority is green only if a running leader reaches it", () =>
  generate(["majority", "electing", "lost"], () => {
    const ids = range(oneOf(1, 3, 3, 4, 5));
    const fate = Object.fromEntries(
      ids.map((id) => [
        id,
        oneOf("well", "well", "well", "well", "isolated", "killed", "stopped", "unheard"),
      ]),
    );
    const leader = oneOf(null, ...ids, ...ids);
    // The followers may still name a leader that has restarted.
    const hasRestarted = below(8) === 0;
    const status = (id) => ({
      id,
      role: fate[id] === "stopped" ? "stopped" : id === leader && !hasRestarted ? "leader" : "follower",
    });
    // Only the leader knows of a node that it does not hear. It may not have noticed the other faults yet.
    const heard = ids.filter(
      (id) => id === leader || fate[id] === "well" || (fate[id] !== "unheard" && below(2)),
    );
    const leads = leader && !hasRestarted && !["killed", "stopped"].includes(fate[leader]);
    const nodes = ids.map((id) => (fate[id] === "killed" ? {} : { status: status(id) }));
    const cluster = { leader, connected_ids: leads ? heard : [], voters: ids.length, nodes };
    const verdict = judgeCluster(
      cluster,
      ids.filter((id) => fate[id] === "isolated"),
    );

    const reached =
      leads && fate[leader] !== "isolated" ? ids.filter((id) => id === leader || fate[id] === "well") : [];
    const why = JSON.stringify({ fate, cluster, verdict });
    assert.equal(verdict.state === "majority", reached.length > ids.length / 2, why);
    if (reached.length) {
      assert.deepEqual(
        [verdict.count, ids.filter((id) => !verdict.out.includes(id))],
        [reached.length, reached],
        why,
      );
    }
    const canVote = ids.filter((id) => ["well", "unheard"].includes(fate[id]));
    assert.equal(verdict.state === "electing", !reached.length && canVote.length > ids.length / 2, why);
    return verdict.state;
  }));

test("a round is green only with a good verdict and good numbers", () =>
  generate(["good", "unsure", "bad"], () => {
    const right = {
      verdict: oneOf("pass", "race not reproduced"),
      capacity: 10,
      sold: below(11),
      oversold: 0,
      double_charged: 0,
      unserved: 0,
    };
    const [expected, change] = oneOf(
      ["good", {}],
      ["good", {}],
      ["bad", { verdict: oneOf("fail", "race reproduced") }],
      ["bad", { oversold: 1 + below(9) }],
      ["bad", { double_charged: 1 + below(9), unserved: below(2) }],
      ["unsure", { unserved: 1 + below(9) }],
      ["unsure", { verdict: oneOf("unknown", "skipped", "", undefined) }],
    );
    assert.equal(lookOf({ ...right, ...change }), expected, JSON.stringify(change));
    return expected;
  }));

test("two rounds stand side by side only if they are one experiment", () =>
  generate([1, 2], () => {
    const rounds = [];
    for (let press = below(5); press >= 0; press--) {
      const [strategy, isPair] = [below(2), below(2)];
      const conditions = {
        capacity: oneOf(10, 10, 10, 5),
        buyers: oneOf(100, 100, 100, 8, undefined),
        clicks: 1,
      };
      rounds.push({
        press,
        request: { ...conditions, strategy, then: isPair ? { strategy: 1 - strategy } : undefined },
      });
      // The second round may be waiting, or cancelled.
      if (isPair && below(3)) rounds.push({ press, request: { ...conditions, strategy: 1 - strategy } });
    }
    const sides = sideBySide(rounds, ({ strategy }) => strategy);
    const newest = rounds.at(-1);
    const from = rounds.findLastIndex(({ request }) => request.strategy !== newest.request.strategy);
    const fits = ({ request }) =>
      !request.then && ["capacity", "buyers"].every((name) => request[name] === rounds[from].request[name]);
    const partner = from >= 0 && rounds.slice(from + 1).every(fits) ? rounds[from] : undefined;
    assert.equal(sides[newest.request.strategy], newest);
    assert.equal(sides[1 - newest.request.strategy], partner, JSON.stringify(rounds));
    return sides.filter(Boolean).length;
  }));

test("a phone is green only if no other purchase has its seat", () =>
  generate(["good", "bad", "unsure", ""], () => {
    const [capacity, isProtected] = [1 + below(6), below(4) === 0];
    // Each purchase writes one less than it has read. Without protection, it may have read an old number.
    const [written, purchases] = [[capacity], []];
    for (let buyer = below(8); buyer >= 0; buyer--) {
      const read = isProtected || below(2) ? written.at(-1) : oneOf(...written);
      if (!read) continue;
      written.push(read - 1);
      purchases.push({
        seat: capacity - read + 1,
        read,
        stage: purchases.length ? oneOf("counted", "counted", "counted", "sold", "held") : "counted",
      });
    }
    const counted = purchases.filter(({ stage }) => stage === "counted");
    const held = purchases.filter(({ stage }) => stage === "held").length;
    const seats = range(capacity).map((number) => ({
      number,
      times: counted.filter(({ seat }) => seat === number).length,
    }));
    const room = {
      event: { capacity, available: written.at(-1), held, sold: purchases.length - held },
      read_at: "2030-01-01T00:00:05Z",
      is_protected: isProtected,
      counted: counted.length,
      repeated: seats.filter(({ times }) => times > 1),
    };
    const [mine, isOld] = [oneOf(...counted), below(8) === 0];
    const verdict = judgeSeat(room, {
      available_read: mine.read,
      ...oneOf(
        { written_at: `2030-01-01T00:00:0${isOld ? 6 : 4}Z` },
        { read_at: "2030-01-01T00:00:02Z", total_ms: isOld ? 4000 : 2000 },
      ),
    });

    const owners = purchases.filter(({ seat }) => seat === mine.seat).length;
    const why = JSON.stringify({ room, purchases, mine, verdict });
    const isCompared = counted.length === purchases.length && !isOld;
    assert.equal(verdict.number, isProtected && !isCompared && mine.seat > 1 ? undefined : mine.seat, why);
    if (verdict.look === "good") assert(owners === 1 && !isOld, why);
    if (verdict.look === "bad") assert(verdict.times > 1 && verdict.times <= owners, why);
    if (isCompared) {
      assert.deepEqual([verdict.look, verdict.times], [owners > 1 ? "bad" : "good", owners], why);
    }
    return verdict.look;
  }));

test("equal reads are not a shared seat while the stock adds up", () => {
  const event = { capacity: 5, available: 3, held: 0, sold: 2 };
  const repeated = [{ number: 2, times: 2 }];
  const room = { event, read_at: "2030-01-01T00:00:05Z", is_protected: false, counted: 2, repeated };
  const verdict = judgeSeat(room, { available_read: 4, written_at: "2030-01-01T00:00:04Z" });
  assert.deepEqual(verdict, { look: "good", number: undefined, times: 1 });
});

test("a protected sale gives no seat number to the second buyer who has read it", () => {
  // Ana read 9 while Bob held a seat. His card was declined, so Ben reads 9 too.
  const ben = { available_read: 9, written_at: "2030-01-01T00:00:04Z" };
  for (const [moment, second, held, sold, counted, repeated] of [
    ["before Ben's hold", 3, 0, 1, 1, []],
    ["during Ben's hold", 5, 1, 1, 1, []],
    ["before Ben is counted", 5, 0, 2, 1, []],
    ["after Ben is counted", 5, 0, 2, 2, [{ number: 2, times: 2 }]],
  ]) {
    const event = { capacity: 10, available: 10 - held - sold, held, sold };
    const room = { event, read_at: `2030-01-01T00:00:0${second}Z`, is_protected: true, counted, repeated };
    assert.equal(judgeSeat(room, ben).number, undefined, moment);
  }
});
