// Shows the lock cluster: its nodes, holders and waiting clients.

import { byId, make, say } from "./dom.js";
import * as faults from "./faults.js";
import * as live from "./live.js";
import { dismiss, shopHasAnswered } from "./explore/notice.js";
import { icon, picture } from "./pictures/draw.js";
import { hideUnavailable } from "./strategies.js";
import { judgeCluster } from "./verdicts.js";
import { fill } from "./view.js";
import { ifEnglish, t } from "./words.js";

const HEALTH = { up: ["good", "up"], unready: ["unsure", "not ready"], down: ["bad", "down"] };
/** A service with more instances has no room for a lamp for each. */
const LAMPS_MAX = 8;
const cards = new Map();
let topology;
let isLive = false;
let wasWell = false;
/** Returns the nodes that another view has found silent. */
let silent = () => [];
let onChange = () => {};
let wasQuorumLost = false;
let onQuorumChange = () => {};

/** Returns the lock cluster and the verdict on it, which all views share. Returns nothing while the stream is lost. */
export function current() {
  if (!isLive || !topology) return undefined;
  return { cluster: topology.cluster, majority: judgeCluster(topology.cluster, [...faults.isolated(), ...silent()]) };
}

/** Lets a view add the nodes that do not answer it, and calls `draw` whenever the verdict may have changed. */
export function share(silentNodes, draw) {
  [silent, onChange] = [silentNodes, draw];
}

/** Whether the lock cluster is known to have no quorum. An election or a lost stream does not count. */
export const isQuorumLost = () => current()?.majority.state === "lost";

/** Calls `draw` whenever `isQuorumLost` has a new answer. */
export function followQuorum(draw) {
  onQuorumChange = draw;
}

/** Returns the CSS class of a node, and its role in words. */
function roleOf(status, { cluster, majority }) {
  if (!status) return ["down", t("no answer")];
  if (status.role !== "leader") return [majority.out.includes(status.id) ? "down" : "", t(status.role)];
  if (status.id !== cluster.leader) return ["down", t("old leader")];
  return majority.state === "majority" ? ["leader", t("leader")] : ["down", t("lone leader")];
}

/** Returns the colour of the verdict, and the verdict in words. */
export function describeMajority({ cluster, majority: { state, count } }) {
  if (state === "electing") return ["unsure", t("electing a leader…")];
  return state === "lost" ? ["bad", t("no majority: {0} of {1}", count, cluster.voters)] : ["good", t("majority: {0} of {1}", count, cluster.voters)];
}

/** Shows the nodes and services, and their summary in the line of states. */
export function show() {
  onChange();
  if (wasQuorumLost !== isQuorumLost()) onQuorumChange();
  wasQuorumLost = isQuorumLost();
  const now = current();
  if (!now) return;
  const { services, cluster: { leader, term, nodes } } = topology;
  nodes.forEach((node, at) => showNode(node, node.status?.id ?? at + 1, now));
  fill(byId("services"), services.map(serviceLine));
  const all = services.flatMap((service) => service.instances);
  const up = all.filter((instance) => instance.health === "up").length;
  const [look, words] = describeMajority(now);
  // Without a majority, the list of locks cannot be read and is out of date.
  byId("locks").hidden = look !== "good";
  byId("locks-unknown").hidden = look === "good";
  chip("leader", look, look === "good" ? t("member {0} leads in term {1}", leader, term) : words);
  const isWell = look === "good" && up > 0 && up === all.length && services.every(({ instances }) => instances.length > 0);
  chip("instances", isWell ? "good" : "unsure", t("{0} of {1} instances ready", up, all.length));
  if (isWell && !wasWell) dismiss("outage");
  wasWell = isWell;
}

// The cards stay, and only their texts change: a button that is replaced loses clicks and the focus.
function showNode({ status, hosted_by: host }, id, now) {
  if (!cards.has(id)) {
    const [place, role, details] = [make("small", { class: "host" }), make("span"), make("small")];
    const drawing = picture(t("Member"), [icon("crown", 0, -27, 0.8, "crown"), icon("member", 0, 0)], [-26, -52, 52, 78]);
    const card = make("li", {}, drawing, make("strong", {}, t("Member {0}", id)), place, role, details, faults.isolation(id));
    cards.set(id, { card, place, role, details });
    byId("nodes").append(card);
  }
  const { card, place, role, details } = cards.get(id);
  const [look, words] = roleOf(status, now);
  card.className = look;
  if (host) say(place, host === "last-ticket" ? t("with all services") : t("inside {0}", host));
  else say(place, status ? t("in its own process") : "–");
  say(role, words);
  say(details, status ? `${t("term {0}", status.term)} · ${t("{0} waiting", status.waiters)}` : "–");
}

function serviceLine({ name, instances, detail: whyNone }) {
  const lampOf = ({ health, url, instance, detail }) => lamp(health, `${instance ?? ""} ${url} ${ifEnglish(detail) ?? ""}`.trim());
  const lamps = instances.length > LAMPS_MAX ? countedLamps(instances) : instances.map(lampOf);
  if (!lamps.length) lamps.push(make("span", { class: "lamp bad", title: ifEnglish(whyNone) ?? "" }, t("no instance")));
  return make("li", {}, name, ...lamps);
}

/** Returns one lamp for each health, with the number of its instances. */
function countedLamps(instances) {
  return Object.keys(HEALTH).flatMap((health) => {
    const names = instances.filter((it) => it.health === health).map(({ instance, url }) => instance ?? url);
    return names.length ? [lamp(health, names.join(", "), `${names.length} × `)] : [];
  });
}

function lamp(health, title, count = "") {
  const [look, words] = HEALTH[health];
  return make("span", { class: `lamp ${look}`, title }, count + (health === "up" ? "●" : "○"), make("span", { class: "sr" }, t(words)));
}

/** Shows each lock with its holder and its queue. */
function showLocks(locks) {
  const lines = locks.map(({ name, holder, waiters, waiters_total: waiting }) => {
    const first = holder ? `${holder.label} · ${t("token {0}", holder.fencing_token)}` : t("no holder yet");
    const queue = make("div", { class: "queue" }, make("span", { class: holder ? "person holder" : "person" }, first));
    queue.append(...waiters.map((waiter) => make("span", { class: "person" }, waiter.label)));
    if (waiting > waiters.length) queue.append(make("span", { class: "more" }, t("and {0} more", waiting - waiters.length)));
    const [kind, id] = name.split(/(?<=\/)(.*)/s);
    return make("li", {}, make("span", { class: "name" }, kind, make("span", { class: "id" }, id)), make("span", { class: "aside" }, ` ${t("{0} waiting", waiting)}`), queue);
  });
  fill(byId("locks"), lines.length ? lines : [make("li", { class: "empty" }, t("No lock is held."))]);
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
  for (const [name, show] of Object.entries({ locks: showLocks, ...handlers })) live.on(name, show);
  live.on("topology", (newer) => {
    topology = newer;
    show();
  });
  live.on("open", () => {
    chip("stream", "good", t("live"));
    dismiss();
    hideUnavailable();
    faults.refresh();
  });
  live.on("alive", () => {
    shopHasAnswered();
    isLive = true;
    show();
  });
  live.on("error", () => {
    chip("stream", "bad", t("reconnecting…"));
    isLive = false;
    show();
  });
  faults.onChange(show);
  live.start();
}
