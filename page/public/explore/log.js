// The view "Raft log": the picture of the lock cluster, two sales to watch in it, and a button that isolates
// each node.
//
// Only the logs are polled. The topology and the faults are those of the whole page, so the picture and the
// footer always agree.

import * as cluster from "../cluster.js";
import { make, say } from "../dom.js";
import * as faults from "../faults.js";
import { on } from "../live.js";
import { isolateLeader, oneBuyer } from "./log-sale.js";
import { LogWatch } from "../log/watch.js";
import { drawRaft } from "../pictures/raft.js";
import { buyersOf } from "../scene.js";
import { enable, fill, find, isNarrowerThan, onPress, sleep, whileShown } from "../view.js";
import { t } from "../words.js";

/** @typedef {import("../pictures/raft.js").View} View */

const REFRESH_MS = 300;
/**
 * During a large sale, entries pass too fast to be read. Then the view waits longer, and leaves the processor
 * to the sale.
 */
const BUSY_REFRESH_MS = 2000;
/** In a window with room for less text, the words of the wide picture would be too small. */
const WIDE_REM = 52;

const watch = new LogWatch();
/** @type {View | undefined} */
let shown;
/** @type {number[]} The nodes that did not respond to the last reading. */
let silent = [];
/** Stops the story of a sale. */
let story = new AbortController();
/** @type {Map<number, HTMLElement>} The place for each node's term, above its button. */
const terms = new Map();
/** How many readings in a row had only new entries. */
let overruns = 0;

async function refresh() {
  const known = cluster.current();
  if (!known) return;
  const before = leadersIndexes();
  await watch.readLogs(known.cluster, faults.isolated());
  silent = watch.silent(known.cluster);
  cluster.show();
  const after = leadersIndexes();
  overruns = after.length && !after.some((index) => before.includes(index)) ? overruns + 1 : 0;
  if (overruns > 2) await sleep(BUSY_REFRESH_MS);
}

/** Returns the indexes of the leader's rows, without an election, which may keep its row. */
function leadersIndexes() {
  const rows = shown?.members.find(({ role }) => role === "leader")?.rows ?? [];
  return rows.filter(({ kind }) => kind !== "new_leader").map(({ index }) => index);
}

function draw() {
  if (find("#log").hidden) return;
  const known = cluster.current();
  shown = known && watch.view(known.cluster, faults.isolated());
  const isNarrow = isNarrowerThan(WIDE_REM);
  fill(find("#log-picture"), [drawRaft(shown, { isNarrow })]);
  const members = shown?.members ?? [];
  for (const id of members.map(({ id }) => id).sort((a, b) => a - b)) if (!terms.has(id)) addButton(id);
  for (const [id, element] of terms) {
    const term = members.find((member) => member.id === id)?.term;
    say(element, term === undefined ? "–" : t("term {0}", term));
  }
  const [look, words] =
    known && shown
      ? cluster.describeMajority({ ...known, majority: shown.majority })
      : ["bad", t("no answer")];
  find("#majority").dataset.look = look;
  say(find("#majority"), words);
  say(find("#log-lesson"), lesson());
}

/**
 * The buttons stay, because a button that is replaced loses clicks and the focus.
 * @param {number} id
 */
function addButton(id) {
  const term = make("span");
  const button = faults.isolation(id);
  button.addEventListener("click", () => watch.moveOn());
  terms.set(id, term);
  find("#log-nodes").append(make("li", {}, make("strong", {}, t("Member {0}", id)), term, button));
}

function lesson() {
  if (shown?.fate === "stuck") {
    return t("Member {0} cannot commit its entry without a majority.", shown.members[0].id);
  }
  if (shown?.fate === "replaced") {
    return t("Member {0} has replaced its entry with that of the new leader.", shown.members[0].id);
  }
  return t("An entry counts when a majority of the members has it.");
}

/** Ends the last sale, and removes its story. */
export function clear() {
  story.abort();
  watch.clear();
  find("#log-story").replaceChildren();
}

export function start() {
  const sales = new Map([
    [find("#one-buyer"), oneBuyer],
    [find("#isolate-leader"), isolateLeader],
  ]);
  for (const [button, sell] of sales) {
    onPress(button, async () => {
      for (const each of sales.keys()) enable(each, false);
      find("#log-story").replaceChildren();
      story = new AbortController();
      const { signal } = story;
      await sell(watch, (sentence) => signal.aborted || find("#log-story").append(`${sentence} `), signal);
      for (const each of sales.keys()) enable(each, true);
    });
  }
  on("sales", (/** @type {{ buyer: string, locks: string[] }[]} */ sold) => {
    for (const { buyer, locks } of sold) for (const lock of locks) watch.askers.remember(lock, buyer);
  });
  on("scene", (/** @type {{ scene: import("../scene.js").Scene | null }} */ { scene }) => {
    scene?.columns.forEach(
      ({ steps: [locked] }, at) =>
        locked?.token && watch.askers.remember(locked.token, buyersOf(scene.setup)[at]),
    );
  });
  addEventListener("resize", draw);
  cluster.share(() => (find("#log").hidden ? [] : silent), draw);
  whileShown(find("#log"), REFRESH_MS, refresh);
}
