// The events of the views "Buy" and "Audit": their menu, which grows page by page, and the form for a new
// one. A link can name the first choice. That event is read by its id, however old it is.

import { ask, freshKey } from "../api.js";
import { DIGITS } from "../currencies.js";
import { make, say } from "../dom.js";
import { readPrice } from "../price.js";
import { fill, find, whileShown } from "../view.js";
import { t } from "../words.js";
import { onSubmit } from "./forms.js";
import { sayWhy } from "./notice.js";

/** @typedef {{ id: string, name: string, capacity: number, created_at: string }} Event */

const RETRY_MS = 2000;
export const menu = /** @type {HTMLSelectElement} */ (find("#events"));
const priceField = /** @type {HTMLInputElement} */ (find("[name=price]"));
/** @type {Map<string, Event>} */
const events = new Map();
/** @type {string | undefined} Where the next page begins. */
let next;
/** @type {Set<string>} The ids of all pages so far. */
const listed = new Set();
let mustRetry = false;
let newId = freshKey();

const inAddress = () => new URLSearchParams(location.search).get("event") ?? "";
/** The id of the chosen event. The shop may have no such event. */
export let chosen = inAddress();

export function start() {
  menu.addEventListener("change", () => {
    chosen = menu.value;
    writeAddress();
    say(find("#event-notice"), "");
    find("#create-box").removeAttribute("open");
    draw();
  });
  addEventListener("popstate", () => {
    if (inAddress() === chosen) return;
    writeAddress();
    // Chromium sends no such event if the query has changed, too.
    dispatchEvent(new HashChangeEvent("hashchange"));
  });
  find("#older-events").addEventListener("click", () => readPage(next));
  find("[name=currency]").append(
    ...Object.keys(DIGITS).map((code) => make("option", { selected: code === "EUR" }, code)),
  );
  find("#create").addEventListener("input", () => priceField.setCustomValidity(""));
  onSubmit("#create", create);
  whileShown(document.body, RETRY_MS, async () => mustRetry && refresh());
}

/**
 * Keeps the choice for a reload. The Back button changes only the view, because the purchase key belongs to
 * this event.
 */
function writeAddress() {
  const address = new URL(location.href);
  address.searchParams.set("event", chosen);
  history.replaceState(null, "", address);
}

/** Reads the newest events. Chooses the event of the address, or else the newest one. */
export async function refresh() {
  mustRetry = !(await readPage());
  if (mustRetry || menu.value) return;
  const id = chosen || [...events.keys()][0];
  if (!id) return find("#create-box").setAttribute("open", "");
  const { ok, status, body, words } = await ask("GET", `/v1/events/${encodeURIComponent(id)}`);
  if (menu.value) return;
  if (ok) return choose(body);
  mustRetry = status === 0 || status >= 500;
  sayWhy(find("#event-notice"), {
    status,
    words: mustRetry ? words : t("This shop has no event {0}. Choose another one.", id),
  });
}

/** @param {string} [after] */
async function readPage(after) {
  const { ok, status, body, words } = await ask("GET", after ? `/v1/events?after=${after}` : "/v1/events");
  sayWhy(find("#event-notice"), { status, words });
  if (!ok) return false;
  // Rounds create more events for repeated requests. Hide them.
  for (const event of body.events) if (!/^(storm|probe)-/.test(event.id)) events.set(event.id, event);
  // If the newest page joins the earlier ones, "Older events" continues behind those.
  if (after || !listed.has(body.events.at(-1)?.id)) next = body.next;
  for (const { id } of body.events) listed.add(id);
  draw();
  return true;
}

/** @param {Record<string, string>} fields */
async function create({ name, capacity, price, currency, max_per_buyer: limit, resell_cancelled: resells }) {
  const { minor, refusal = "" } = readPrice(price, currency);
  priceField.setCustomValidity(refusal);
  if (!priceField.reportValidity()) return;
  const rules = {
    capacity: Number(capacity),
    max_per_buyer: Number(limit) || undefined,
    resell_cancelled: Boolean(resells),
  };
  const answer = await ask("POST", "/v1/events", {
    body: { id: newId, name, price: { amount_minor: minor, currency }, ...rules },
  });
  // Without a clear answer, the event may exist. Then the next try must use the same id.
  if (answer.status > 0 && answer.status < 500) newId = freshKey();
  if (answer.ok) choose(answer.body);
  else sayWhy(find("#event-notice"), answer);
}

/** @param {Event} event */
function choose(event) {
  events.set(event.id, event);
  draw(event.id);
  menu.dispatchEvent(new CustomEvent("change"));
}

function draw(id = chosen) {
  const all = [...events.values()].sort((a, b) => Date.parse(b.created_at) - Date.parse(a.created_at));
  const none = events.has(id)
    ? []
    : [
        make(
          "option",
          { value: "" },
          t(all.length || next ? "Choose an event" : "No events yet. Create one."),
        ),
      ];
  const options = () =>
    all.map((event) =>
      make("option", { value: event.id }, `${titleOf(event)} · ${event.capacity} ${t("seats")}`),
    );
  fill(menu, [...none, ...options()]);
  fill(find("#audit-events"), options());
  menu.value = events.has(id) ? id : "";
  find("#older-events").hidden = !next;
}

/**
 * Translates the names that the shop has chosen. Those of users stay as they are.
 * @type {(event: Event) => string}
 */
function titleOf({ id, name }) {
  if (id.startsWith("scene-") && name === "Step by step") return t(name);
  return /^round\d/.test(id) ? name.replace(/^Round/, t("Round")) : name;
}
