// Shows the lock cluster: its nodes, holders and waiting clients.

import { byId, make, say } from "./dom.js";
import { isolation } from "./faults.js";
import { t } from "./words.js";

const HEALTH = { up: ["good", "up"], unready: ["unsure", "not ready"], down: ["bad", "down"] };
const cards = new Map();

/** Shows the nodes and services, and their summary in the line of states. */
function showTopology({ services, cluster }) {
  const { leader, term, nodes } = cluster;
  nodes.forEach((node, at) => showNode(node, node.status?.id ?? at + 1, leader));
  byId("services").replaceChildren(...services.map(serviceLine));
  const all = services.flatMap((service) => service.instances);
  const up = all.filter((instance) => instance.health === "up").length;
  chip("leader", leader ? "good" : "bad", leader ? t("node {0} leads in term {1}", leader, term) : t("electing a leader…"));
  chip("instances", up === all.length ? "good" : "unsure", t("{0} of {1} instances up", up, all.length));
}

// The cards stay, and only their texts change: a button that is replaced loses clicks and the focus.
function showNode({ status, hosted_by: host }, id, leader) {
  if (!cards.has(id)) {
    const [place, role, details] = [make("small", { class: "host" }), make("span"), make("small")];
    const card = make("li", {}, make("strong", {}, t("Node {0}", id)), place, role, details, isolation(id));
    cards.set(id, { card, place, role, details });
    byId("nodes").append(card);
  }
  const { card, place, role, details } = cards.get(id);
  const leads = status && status.id === leader;
  const isDeposed = status?.role === "leader" && !leads;
  card.className = !status || isDeposed ? "down" : leads ? "leader" : "";
  if (host) say(place, host === "last-ticket" ? t("with all services") : t("inside {0}", host));
  else say(place, status ? t("in its own process") : "–");
  say(role, t(!status ? "no answer" : isDeposed ? "leader of an old term" : leads ? "leader" : status.role));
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

/** Receives live updates: calls the function in `handlers` with the name of each message. Returns the connection. */
export function listen(query, handlers) {
  const source = new EventSource(`/v1/stream${query}`);
  const all = { topology: showTopology, locks: showLocks, ...handlers };
  for (const [name, show] of Object.entries(all)) source.addEventListener(name, ({ data }) => show(JSON.parse(data)));
  // After an error, the browser reconnects by itself.
  source.addEventListener("open", () => chip("stream", "good", t("live")));
  source.addEventListener("error", () => chip("stream", "bad", t("reconnecting…")));
  // The browser keeps a page that the user has left, with its connection. It has only six connections to one server.
  addEventListener("pagehide", () => source.close());
  addEventListener("pageshow", (event) => event.persisted && location.reload());
  return source;
}
