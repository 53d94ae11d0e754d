// Makes things go wrong on purpose: switches for fault points of the services, and buttons that isolate a lock node.

import { ask } from "./api.js";
import { byId, make, say } from "./dom.js";
import { PAGE } from "./live.js";
import { succeeded } from "./explore/notice.js";
import { fill } from "./view.js";
import { t } from "./words.js";

const SWITCHES = [
  ["inventory.critical-section", "delay=100ms", "Slow purchases: each waits 0.1 s between reading and writing the stock. The race is easier to hit."],
  ["inventory.after-hold", "drop-reply", "Lost replies: inventory reserves the seat, but its reply is lost. Checkout sends the same request again."],
  ["gateway.before-charge", "delay=1s", "Slow bank: each payment takes one second longer. The seats stay reserved meanwhile."],
  ["lock.after-commit", "delay=100ms", "Slow lock cluster: each change of a lock takes 0.1 s longer."],
];
let armed = new Set();
/** The points at which every instance fails every time. */
let failing = new Set();
/** The points of the last reading. */
let points = [];
const listeners = [];
/** The changes that have ended, and those in progress. A reading that overlaps with one may be out of date. */
let changes = 0;
let changing = 0;

/** Creates the switches. */
export function start() {
  const line = ([point, effect, words]) => {
    const box = make("input", { type: "checkbox", value: point });
    box.addEventListener("change", async () => {
      // The next change waits for this one: two requests at the same time could arrive in the other order.
      box.disabled = true;
      await set(point, box.checked && { effect });
      box.disabled = false;
    });
    return make("li", {}, make("label", { class: "check" }, box, t(words)));
  };
  byId("switches").append(...SWITCHES.map(line));
}

/** Reads which faults are set. */
export async function refresh() {
  const before = changes;
  const { ok, body } = await ask("GET", "/v1/faults");
  if (!ok || changing || changes !== before) return;
  points = body.enabled ? body.points : [];
  // A rule with a scope is for one event: the sale to the room has one.
  armed = new Set(body.points.filter(({ rule }) => rule && !rule.scope).map(({ point }) => point));
  const fails = ({ rule, armed, instances }) => rule?.effect.startsWith("error") && rule.percent === 100 && !rule.scope && armed === instances;
  failing = new Set(body.points.filter(fails).map(({ point }) => point));
  for (const listener of listeners) listener();
  for (const box of document.querySelectorAll("#switches input")) {
    box.checked = armed.has(box.value);
    box.disabled = !body.enabled;
  }
  for (const button of document.querySelectorAll("button.isolation")) showIsolation(button);
  byId("no-faults").hidden = body.enabled;
  const names = switchedOn().map((box) => t(SWITCHES.find(([point]) => point === box.value)[2]).split(":")[0]);
  fill(byId("active-faults"), names.length ? [make("a", { href: "#faults" }, t("Active faults: {0}", names.join(", ")))] : []);
}

/** Returns the switches that are on. */
const switchedOn = () => [...document.querySelectorAll("#switches :checked")];

/** Sets a fault at a point until the page is closed, or removes it if there is no rule. Returns whether that worked. */
export async function set(point, rule) {
  changing++;
  const answer = await (rule ? ask("PUT", `/v1/faults/${point}?page=${PAGE}`, { body: rule }) : ask("DELETE", `/v1/faults/${point}`));
  changing--;
  changes++;
  if (answer.ok) {
    failing[rule?.effect?.startsWith("error") ? "add" : "delete"](point);
    for (const listener of listeners) listener();
  }
  // Later, so that the caller's next request comes first.
  setTimeout(refresh);
  return succeeded(answer);
}

/** Returns the ids of the isolated lock nodes. */
export const isolated = () => [...failing].filter((point) => point.startsWith("raft.peer/")).map((point) => Number(point.split("/")[1]));

/** Returns a point as it was last read, or nothing if the shop does not offer it. */
export const stateOf = (name) => points.find(({ point }) => point === name);

/** Calls `listener` whenever the faults may have changed. */
export const onChange = (listener) => listeners.push(listener);

/** Creates the button that isolates a lock node from the other nodes, and reconnects it. */
export function isolation(node) {
  const button = make("button", { type: "button", class: "isolation", value: `raft.peer/${node}` });
  button.addEventListener("click", () => set(button.value, !armed.has(button.value) && { effect: "error=503" }));
  showIsolation(button);
  return button;
}

function showIsolation(button) {
  say(button, t(armed.has(button.value) ? "Reconnect" : "Isolate"));
  button.classList.toggle("primary", armed.has(button.value));
}
