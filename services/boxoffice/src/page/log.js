// The live log: one row for each lock node, with the last entries that this node has.

import { ask } from "./api.js";
import * as cluster from "./cluster.js";
import { make, say } from "./dom.js";
import * as faults from "./faults.js";
import * as askers from "./log-askers.js";
import { isolateLeader, oneBuyer } from "./log-sale.js";
import { COLUMNS, LogWindow } from "./log-window.js";
import { enable, fill, find, onPress, sleep, whileShown } from "./view.js";
import { t } from "./words.js";

/** @typedef {import("./log-window.js").Entry} Entry */
/** @typedef {import("./verdicts.js").Cluster} Cluster */

const REFRESH_MS = 300;
/** During a large sale, entries pass too fast to be read. Then the view waits longer, and leaves the processor to the sale. */
const BUSY_REFRESH_MS = 2000;
const TIMEOUT_MS = 3000;
const TERM_COLOURS = 4;
/** @type {Record<string, string>} */
const KINDS = { acquire: "acquire", grant: "grant", release: "release", expire: "expire", new_leader: "new leader", members: "members" };

const shown = new LogWindow();
/** @type {Cluster["nodes"]} The nodes, as the last topology had them. */
let nodes = [];
/** @type {number[]} The nodes that did not answer the last reading. */
let silent = [];
/** Stops the story of a sale. */
let story = new AbortController();
/** @type {Map<number, HTMLElement>} */
const rows = new Map();
/** How many readings in a row had only new entries. */
let overruns = 0;

async function refresh() {
  const from = shown.stuck ? `?from=${shown.stuck.entries[0].index}` : "";
  const before = shown.indexes();
  const { body } = await ask("GET", `/v1/cluster/log${from}`, { timeoutMs: TIMEOUT_MS });
  shown.update(body?.nodes ?? [], nodes.flatMap(({ status }) => (status?.role === "leader" ? [status.id] : [])));
  silent = body?.nodes ? ids().filter((id) => !shown.logs.some((log) => log.id === id)) : [];
  cluster.show();
  const added = shown.indexes().filter((index) => !before.includes(index)).length;
  overruns = added >= COLUMNS - (shown.stuck?.entries.length ?? 0) ? overruns + 1 : 0;
  if (overruns > 2) await sleep(BUSY_REFRESH_MS);
}

const ids = () => nodes.map(({ status }, at) => status?.id ?? at + 1);

function draw() {
  const known = cluster.current();
  nodes = known?.cluster.nodes ?? nodes;
  if (find("#log").hidden) return;
  const now = shown.logs.length ? known : undefined;
  const isOut = ids().map((id) => !now || now.majority.out.includes(id));
  ids().forEach((id, at) => {
    const row = rowOf(id);
    const [look, role] = now ? cluster.roleOf(nodes[at].status, now) : ["", t("no answer")];
    find(".node", row).className = `node ${isOut[at] ? "down" : look}`;
    say(find(".role", row), role);
    fill(find("ol", row), shown.indexes().map((index) => cell(id, index)));
  });
  fill(find("#links"), isOut.flatMap((a, from) => isOut.flatMap((b, to) => (from < to ? [link(from, to, a || b)] : []))));
  const [look, words] = now ? cluster.describeMajority(now) : ["bad", t("no answer")];
  find("#majority").dataset.look = look;
  say(find("#majority"), words);
  say(find("#log-lesson"), lesson());
}

/**
 * The rows stay, because a button that is replaced loses clicks and the focus.
 * @param {number} id
 * @returns {HTMLElement}
 */
function rowOf(id) {
  const known = rows.get(id);
  if (known) return known;
  const button = faults.isolation(id);
  button.addEventListener("click", () => shown.moveOn());
  const node = make("div", { class: "node" }, make("strong", {}, t("Node {0}", id)), make("span", { class: "role" }), button);
  const row = make("li", { "data-node": id }, node, make("ol"));
  rows.set(id, row);
  find("#logs").append(row);
  return row;
}

/**
 * @param {number} node
 * @param {number} index
 */
function cell(node, index) {
  const entry = shown.entry(node, index);
  if (!entry) {
    // The node may have an entry that it does not list: in its snapshot, for example.
    const last = shown.logs.find(({ id }) => id === node)?.last_index ?? Infinity;
    return make("li", { class: "absent" }, index > last ? "" : "?");
  }
  const { term, committed, action, more } = entry;
  const old = shown.replacedBy(node, entry);
  const name = action?.name?.replace(/^(purchase\/|payment\/).*(.{4})$/, "$1…$2").replace(/^(.{10}).{2,}(.{4})$/, "$1…$2");
  const [service, buyer] = askers.askerOf(entry, shown.logs);
  return make("li", { class: `entry term-${term % TERM_COLOURS} ${committed ? "committed" : "hollow"}`, "data-index": index },
    make("small", {}, make("span", {}, `#${index} `), make("span", {}, t("term {0}", term))),
    old && make("del", {}, kindOf(old)),
    make("b", {}, kindOf(entry)),
    service ? make("span", { class: "asker", title: buyer }, buyer ? `${service} · ${buyer}` : service) : null,
    name && make("span", { class: "name" }, name),
    action?.token ? make("span", {}, t("token {0}", action.token)) : null,
    make("small", { class: "copies" }, make("b", {}, t("{0} of {1}", shown.copies(entry), nodes.length)), more ? make("span", {}, t("{0} more", more)) : null),
    committed ? null : make("span", { class: "sr" }, t("not committed")));
}

/** @param {Entry} entry */
const kindOf = ({ action }) => t(action ? KINDS[action.kind] : "routine");

/**
 * Draws the connection between two rows.
 * @param {number} from
 * @param {number} to
 * @param {boolean} isCut
 */
function link(from, to, isCut) {
  const line = make("i", { class: isCut ? "cut" : "" });
  for (const [name, value] of Object.entries({ from, span: to - from, nodes: nodes.length })) line.style.setProperty(`--${name}`, value);
  return line;
}

function lesson() {
  const [node, index] = [shown.stuck?.node, shown.stuck?.entries[0].index];
  if (shown.fate() === "stuck") return t("Node {0} cannot commit its entry #{1} without a majority.", node, index);
  if (shown.fate() === "replaced") return t("Node {0} has replaced its entry #{1} with that of the new leader.", node, index);
  return t("An entry counts when a majority of the nodes has it.");
}

/** Ends the last sale, and removes its story. */
export function clear() {
  story.abort();
  shown.stuck = undefined;
  say(find("#log-story"), "");
}

export function start() {
  const sales = new Map([[find("#one-buyer"), oneBuyer], [find("#isolate-leader"), isolateLeader]]);
  for (const [button, sell] of sales) {
    onPress(button, async () => {
      for (const each of sales.keys()) enable(each, false);
      shown.moveOn();
      say(find("#log-story"), "");
      story = new AbortController();
      const { signal } = story;
      await sell((sentence) => signal.aborted || find("#log-story").append(`${sentence} `), signal);
      for (const each of sales.keys()) enable(each, true);
    });
  }
  askers.start();
  cluster.share(() => (find("#log").hidden ? [] : silent), draw);
  whileShown(find("#log"), REFRESH_MS, refresh);
}
