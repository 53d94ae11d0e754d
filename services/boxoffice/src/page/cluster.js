// Shows the lock cluster: its nodes, holders and waiting clients.

import { byId, make, say } from "./dom.js";
import { isolation } from "./faults.js";
import * as live from "./live.js";
import { hideUnavailable } from "./strategies.js";
import { t } from "./words.js";

const HEALTH = { up: ["good", "up"], unready: ["unsure", "not ready"], down: ["bad", "down"] };
const cards = new Map();

/** Whether enough nodes are connected to grant a lock. */
export const hasMajority = ({ connected, voters }) => 2 * connected > voters;

/** Returns the CSS class of a node, and its role in words. */
export function roleOf(status, cluster) {
  if (!status) return ["down", t("no answer")];
  if (status.role !== "leader") return ["", t(status.role)];
  if (status.id !== cluster.leader) return ["down", t("old leader")];
  return hasMajority(cluster) ? ["leader", t("leader")] : ["down", t("lone leader")];
}

/** Shows the nodes and services, and their summary in the line of states. */
function showTopology({ services, cluster }) {
  const { leader, term, nodes } = cluster;
  nodes.forEach((node, at) => showNode(node, node.status?.id ?? at + 1, cluster));
  byId("services").replaceChildren(...services.map(serviceLine));
  const all = services.flatMap((service) => service.instances);
  const up = all.filter((instance) => instance.health === "up").length;
  // Without a majority, the list of locks cannot be read and is out of date.
  byId("locks").hidden = !hasMajority(cluster);
  if (!hasMajority(cluster)) chip("leader", "bad", t("no majority: {0} of {1}", cluster.connected, cluster.voters));
  else chip("leader", leader ? "good" : "bad", leader ? t("node {0} leads in term {1}", leader, term) : t("electing a leader…"));
  chip("instances", up === all.length ? "good" : "unsure", t("{0} of {1} instances ready", up, all.length));
}

// The cards stay, and only their texts change: a button that is replaced loses clicks and the focus.
function showNode({ status, hosted_by: host }, id, cluster) {
  if (!cards.has(id)) {
    const [place, role, details] = [make("small", { class: "host" }), make("span"), make("small")];
    const card = make("li", {}, make("strong", {}, t("Node {0}", id)), place, role, details, isolation(id));
    cards.set(id, { card, place, role, details });
    byId("nodes").append(card);
  }
  const { card, place, role, details } = cards.get(id);
  const [look, words] = roleOf(status, cluster);
  card.className = look;
  if (host) say(place, host === "last-ticket" ? t("with all services") : t("inside {0}", host));
  else say(place, status ? t("in its own process") : "–");
  say(role, words);
  say(details, status ? `${t("term {0}", status.term)} · ${t("{0} waiting", status.waiters)}` : "–");
}

function serviceLine({ name, instances }) {
  const lamps = instances.map(({ health, url, detail }) => {
    const [look, words] = HEALTH[health];
    const title = `${url} ${detail ?? ""}`.trim();
    return make("span", { class: `lamp ${look}`, title }, health === "up" ? "●" : "○", make("span", { class: "sr" }, words));
  });
  return make("li", {}, name, ...lamps);
}

/** Shows each lock with its holder and its queue. */
function showLocks(locks) {
  const lines = locks.map(({ name, holder, waiters, waiters_total: waiting }) => {
    const first = holder ? `${holder.label} · ${t("token {0}", holder.fencing_token)}` : t("no holder yet");
    const queue = make("div", { class: "queue" }, make("span", { class: holder ? "person holder" : "person" }, first));
    queue.append(...waiters.map((waiter) => make("span", { class: "person" }, waiter.label)));
    if (waiting > waiters.length) queue.append(make("span", { class: "more" }, t("and {0} more", waiting - waiters.length)));
    return make("li", {}, make("span", { class: "name" }, name), make("span", { class: "aside" }, ` ${t("{0} waiting", waiting)}`), queue);
  });
  byId("locks").replaceChildren(...(lines.length ? lines : [make("li", { class: "empty" }, t("No lock is held."))]));
}

/** Shows or updates a short state. */
function chip(name, look, words) {
  let item = byId(`chip-${name}`);
  if (!item) {
    item = make("li", { id: `chip-${name}` });
    byId("chips").append(item);
  }
  item.className = look;
  say(item, words);
}

/** Receives live updates: calls the function in `handlers` with the name of each message. */
export function listen(handlers) {
  for (const [name, show] of Object.entries({ topology: showTopology, locks: showLocks, ...handlers })) live.on(name, show);
  live.on("open", hideUnavailable);
  live.on("open", () => chip("stream", "good", t("live")));
  live.on("error", () => chip("stream", "bad", t("reconnecting…")));
  live.start();
}
