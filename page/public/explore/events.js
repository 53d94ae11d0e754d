// The events of the views "Buy" and "Audit": their menu, which grows page by page, and the form for a new
// one. A link can name the first choice. That event is read by its id, however old it is. Without a
// link, the first choice has free seats, and belongs to no experiment.

import { ask, freshKey } from "../api.js";
import { DIGITS } from "../currencies.js";
import { make, say } from "../dom.js";
import { readPrice } from "../price.js";
import { fill, find, whileShown } from "../view.js";
import { t } from "../words.js";
import { EXAMPLE, experimentOf, isListed, readEvent, timeOf, titleOf } from "./catalog.js";
import { onSubmit, readName } from "./forms.js";
import { sayWhy } from "./notice.js";

/** @typedef {import("./catalog.js").Event} Event */

const RETRY_MS = 2000;
const NAME_BYTES_MAX = 200;
export const menu = /** @type {HTMLSelectElement} */ (find("#events"));
const nameField = /** @type {HTMLInputElement} */ (find("#create [name=name]"));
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
/** The id of the event that the user has chosen, or has bought from. The shop may have no such event. */
export let chosen = inAddress();

export function start() {
  menu.addEventListener("change", () => {
    keepChoice();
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

/** From now on, only the user changes the menu's event. */
export function keepChoice(id = menu.value) {
  chosen = id;
  writeAddress();
}

/**
 * Keeps the choice for a reload. The Back button changes only the view, because the purchase key belongs to
 * this event.
 */
function writeAddress() {
  const address = new URL(location.href);
  address.searchParams.set("event", chosen);
  history.replaceState(history.state, "", address);
}

/** Reads the newest events. Shows the event of the address, or else suggests one. */
export async function refresh() {
  mustRetry = !(await readPage());
  if (mustRetry || events.has(chosen)) return;
  const id = chosen || EXAMPLE.id;
  const { ok, status, body, words } = await readEvent(id);
  if (events.has(chosen)) return;
  if (ok) {
    events.set(id, body);
    draw();
    if (!menu.value) find("#create-box").setAttribute("open", "");
    return;
  }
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
  for (const event of body.events.filter(isListed)) events.set(event.id, event);
  // If the newest page joins the earlier ones, "Older events" continues behind those.
  if (after || !listed.has(body.events.at(-1)?.id)) next = body.next;
  for (const { id } of body.events) listed.add(id);
  draw();
  return true;
}

/** @param {Record<string, string>} fields */
async function create({ capacity, price, currency, max_per_buyer: limit, resell_cancelled: resells }) {
  const name = readName(nameField, NAME_BYTES_MAX);
  if (!name) return;
  const { minor, refusal = "" } = readPrice(price, currency);
  priceField.setCustomValidity(refusal);
  if (!priceField.reportValidity()) return;
  const rules = {
    capacity: Number(capacity),
    max_per_buyer: Number(limit) || undefined,
    resell_cancelled: Boolean(resells),
  };
  const response = await ask("POST", "/v1/events", {
    body: { id: newId, name, price: { amount_minor: minor, currency }, ...rules },
  });
  // Without a clear response, the event may exist. Then the next try must use the same id.
  if (response.status > 0 && response.status < 500) newId = freshKey();
  if (response.ok) choose(response.body);
  else sayWhy(find("#event-notice"), response);
}

/** @param {Event} event */
function choose(event) {
  events.set(event.id, event);
  draw(event.id);
  menu.dispatchEvent(new CustomEvent("change"));
}

function draw(id = chosen) {
  const all = [...events.values()].sort((a, b) => Date.parse(b.created_at) - Date.parse(a.created_at));
  const labels = labelsOf(all);
  const optionOf = (/** @type {Event} */ event) => make("option", { value: event.id }, labels.get(event));
  const onSale = all.filter((event) => !experimentOf(event));
  const experiments = all.filter(experimentOf).map(optionOf);
  const shown = id ? events.get(id) : onSale.find(({ available, oversold }) => available > 0 && !oversold);
  fill(menu, [
    ...(shown ? [] : [make("option", { value: "" }, t("Choose an event"))]),
    ...onSale.map(optionOf),
    ...(experiments.length ? [make("optgroup", { label: t("Events of experiments") }, ...experiments)] : []),
  ]);
  fill(find("#audit-events"), all.filter((event) => event !== EXAMPLE).map(optionOf));
  menu.value = shown?.id ?? "";
  find("#older-events").hidden = !next;
}

/**
 * Returns each event's label. Events with the same title get their creation time, and their id if that is
 * the same, too.
 * @type {(all: Event[]) => Map<Event, string>}
 */
function labelsOf(all) {
  const entries = all.map((event) => ({ event, title: titleOf(event), time: timeOf(event) }));
  return new Map(
    entries.map(({ event, title, time }) => {
      // The example has no creation time until its first purchase.
      const namesakes =
        event === EXAMPLE ? [] : entries.filter((it) => it.event !== event && it.title === title);
      const parts = [title, event.capacity === 1 ? t("1 seat") : t("{0} seats", event.capacity)];
      if (experimentOf(event) || namesakes.length) parts.push(time);
      if (namesakes.some((it) => it.time === time)) parts.push(event.id);
      return [event, parts.join(" · ")];
    }),
  );
}
