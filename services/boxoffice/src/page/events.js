// The workbench's menu of events. It grows page by page. The event that the address names is read by its id, however old it is.

import { ask } from "./api.js";
import { make, say } from "./dom.js";
import { sayWhy } from "./notice.js";
import { find, whileShown } from "./view.js";
import { t } from "./words.js";

/** @typedef {{ id: string, name: string, capacity: number, created_at: string }} Event */

const RETRY_MS = 2000;
const menu = /** @type {HTMLSelectElement} */ (find("#events"));
/** @type {Map<string, Event>} */
const events = new Map();
/** @type {string | undefined} Where the next page begins. */
let next;
let chosen = "";
/** @type {(id: string) => void} */
let onChoose = () => {};

/**
 * Opens the event of the address, or else the newest one.
 * @param {(id: string) => void} watch is called with each event that is chosen
 */
export async function start(watch) {
  onChoose = watch;
  menu.addEventListener("change", () => choose(menu.value));
  find("#older-events").addEventListener("click", () => readPage(next));
  let isDone = await openFirst();
  whileShown(document.body, RETRY_MS, async () => { isDone ||= await openFirst(); });
}

/**
 * Adds an event to the menu, and chooses it.
 * @param {Event} event
 */
export function open(event) {
  events.set(event.id, event);
  choose(event.id);
}

/** Returns `false` if the shop could not answer, so that another try may help. */
async function openFirst() {
  if (!(await readPage())) return false;
  if (chosen) return true;
  const linked = new URLSearchParams(location.search).get("event");
  if (!linked) {
    if (events.size) choose([...events.keys()][0]);
    else find("#create-box").toggleAttribute("open", true);
    return true;
  }
  const { ok, status, body, words } = await ask("GET", `/v1/events/${encodeURIComponent(linked)}`);
  const isUnknown = status >= 400 && status < 500;
  if (ok) open(body);
  else sayWhy(find("#event-notice"), { status, words: isUnknown ? t("This shop has no event {0}. Choose another one.", linked) : words });
  return ok || isUnknown;
}

/** @param {string} [after] */
async function readPage(after) {
  const { ok, status, body, words } = await ask("GET", after ? `/v1/events?after=${after}` : "/v1/events");
  sayWhy(find("#event-notice"), { status, words });
  if (!ok) return false;
  // Rounds create more events for repeated requests. Hide them.
  for (const event of body.events) if (!/^(storm|probe)-/.test(event.id)) events.set(event.id, event);
  next = body.next;
  draw();
  return true;
}

/** @param {string} id */
function choose(id) {
  chosen = id;
  const query = new URLSearchParams(location.search);
  query.set("event", id);
  history.replaceState(null, "", `?${query}${location.hash}`);
  say(find("#event-notice"), "");
  draw();
  onChoose(id);
}

function draw() {
  const all = [...events.values()].sort((a, b) => Date.parse(b.created_at) - Date.parse(a.created_at));
  const none = chosen ? [] : [make("option", { value: "" }, t(all.length || next ? "Choose an event" : "No events yet. Create one."))];
  menu.replaceChildren(...none, ...all.map((event) => make("option", { value: event.id }, `${titleOf(event)} · ${event.capacity} ${t("seats")}`)));
  menu.value = chosen;
  find("#audit-events").replaceChildren(...all.map((event) => make("option", { value: event.id }, titleOf(event))));
  find("#older-events").hidden = !next;
}

/**
 * Translates the names that the shop has chosen. Those of users stay as they are.
 * @param {Event} event
 * @returns {string}
 */
function titleOf({ id, name }) {
  if (id.startsWith("scene-") && name === "Step by step") return t(name);
  return /^round\d/.test(id) ? name.replace(/^Round/, t("Round")) : name;
}
