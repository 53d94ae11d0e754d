// Shows events and their seats, and buys tickets.

import { STRATEGIES, ask, freshKey, slug } from "./api.js";
import { byId, digits, make, money, ms, say } from "./dom.js";
import { t } from "./words.js";

const ANSWERS_MAX = 40;
let key = freshKey();
let eventId = freshKey();
let keyUsed = false;
let watched = "";
let onWatch = () => {};

/** Connects the forms. `watch(id)` is called when the user selects an event. */
export async function start(watch) {
  onWatch = watch;
  for (const select of document.querySelectorAll("select.strategies")) {
    select.append(...STRATEGIES.map(([name, words]) => make("option", { value: name, selected: name === "raft" }, t(words))));
  }
  say(byId("key"), key);
  byId("events").addEventListener("change", (e) => choose(e.target.value));
  byId("create").addEventListener("submit", create);
  byId("create").addEventListener("input", () => byId("create").elements.price.setCustomValidity(""));
  byId("buy").addEventListener("submit", (e) => { e.preventDefault(); buy(1); });
  byId("buy-again").addEventListener("click", () => send(1));
  byId("buy-three").addEventListener("click", () => buy(3));
  byId("new-key").addEventListener("click", newKey);
  for (const field of ["buyer", "quantity", "card"]) {
    // A key belongs to one request, so a changed request needs a new key.
    byId("buy").elements[field].addEventListener("change", newKey);
  }
  await refresh();
  const remembered = new URLSearchParams(location.search).get("event");
  const known = [...byId("events").options].map((option) => option.value).filter(Boolean);
  choose(remembered && known.includes(remembered) ? remembered : (known[0] ?? ""));
  if (known.length === 0) byId("create-box").open = true;
}

/** Updates the list of events. */
export async function refresh() {
  const answer = await ask("GET", "/v1/events?limit=100");
  // Rounds create more events for repeated requests. Hide them.
  const events = (answer.body?.events ?? []).filter(({ id }) => !/^(storm|probe)-/.test(id));
  const options = events.map((event) => make("option", { value: event.id }, `${event.name} · ${event.capacity} ${t("seats")}`));
  const none = make("option", { value: "" }, t(answer.ok ? "No events yet. Create one." : answer.words));
  byId("events").replaceChildren(...(options.length ? options : [none]));
  if (watched) byId("events").value = watched;
  byId("audit-events").replaceChildren(...events.map((event) => make("option", { value: event.id }, event.name)));
}

function choose(id) {
  watched = id;
  byId("events").value = id;
  byId("stock").hidden = !id;
  const query = new URLSearchParams(location.search);
  if (id) query.set("event", id);
  history.replaceState(null, "", `?${query}${location.hash}`);
  onWatch(id);
}

async function create(submit) {
  submit.preventDefault();
  const form = submit.target.elements;
  const currency = form.currency.value;
  const price = readPrice(form.price.value, currency);
  form.price.setCustomValidity(price.refusal ?? "");
  if (!form.price.reportValidity()) return;
  const answer = await ask("POST", "/v1/events", {
    body: {
      id: eventId,
      name: form.name.value,
      capacity: Number(form.capacity.value),
      price: { amount_minor: price.minor, currency },
      ...(form.max_per_buyer.value ? { max_per_buyer: Number(form.max_per_buyer.value) } : {}),
    },
  });
  // Without a clear answer, the event may exist. Then the next try must use the same id.
  if (answer.status > 0 && answer.status < 500) eventId = freshKey();
  if (!answer.ok) {
    show(answer, "create the event");
    return;
  }
  byId("create-box").open = false;
  await refresh();
  choose(answer.body.id);
  newKey();
}

/**
 * Reads a price in English or Spanish notation: 1200.5, 1,200.50, 1.200,50 or 1 200,50.
 * @param {string} typed
 * @param {string} currency
 * @returns {{ minor?: number, refusal?: string }} the amount in minor units, or why there is none
 */
function readPrice(typed, currency) {
  const text = typed.trim().replace(/\s/g, " ");
  const places = digits(currency);
  const plain = /^(?=.*\d)(?<whole>\d*)(?:[.,](?<fraction>\d*))?$/.exec(text);
  const grouped = /^(?<whole>[1-9]\d{0,2}([., '])\d{3}(?:\2\d{3})*)(?:(?!\2)[.,](?<fraction>\d*))?$/.exec(text);
  let reading = plain ?? grouped;
  if (!reading) return { refusal: t("Write the price as a number of 0 or more, such as 49.90.") };
  // 1,200 has two readings. One is chosen only if the language of the page and the currency agree on it.
  if (plain && grouped) {
    const hasDecimalSign = text.includes(document.documentElement.lang === "es" ? "," : ".");
    if (hasDecimalSign !== (places === 3)) {
      return { refusal: t("{0} can be read in two ways. If you mean {1}, write it like that.", text, text.replace(/\D/, "")) };
    }
    reading = hasDecimalSign ? plain : grouped;
  }
  const fraction = (reading.groups.fraction ?? "").replace(/0+$/, "");
  if (fraction.length > places) return { refusal: t("{0} has {1} decimal places.", currency, places) };
  const minor = Number(reading.groups.whole.replace(/\D/g, "") + fraction.padEnd(places, "0"));
  return Number.isSafeInteger(minor) ? { minor } : { refusal: t("This price is too high.") };
}

function newKey() {
  key = freshKey();
  keyUsed = false;
  say(byId("key"), key);
  byId("buy-again").disabled = true;
}

// Each purchase has its own key. Only “Send again” uses the old one.
function buy(times) {
  if (keyUsed) newKey();
  send(times);
}

async function send(times) {
  const form = byId("buy").elements;
  if (!watched) {
    show({ ok: false, status: 0, ms: 0, words: t("Create an event first.") }, "buy");
    return;
  }
  const order = {
    headers: { "idempotency-key": key, "lock-strategy": form.strategy.value },
    body: {
      buyer: form.buyer.value,
      items: [{ event_id: watched, quantity: Number(form.quantity.value) }],
      card: form.card.value,
    },
  };
  const label = `key ${key.slice(0, 6)}… · ${form.strategy.value}`;
  keyUsed = true;
  byId("buy-again").disabled = false;
  const sent = Array.from({ length: times }, () => ask("POST", "/v1/purchases", order).then((answer) => show(answer, label)));
  await Promise.all(sent);
}

function show(answer, label) {
  const list = byId("answers");
  list.querySelector(".empty")?.remove();
  const waiting = answer.status === 202 || answer.status === 503 || slug(answer) === "purchase-in-progress";
  const kind = answer.status === 201 ? "good" : waiting ? "unsure" : "bad";
  const name = slug(answer);
  const words = answer.status === 0 ? t("no answer") : `${answer.status} ${name || (answer.status === 201 ? t("sold") : "")}`;
  list.prepend(
    make("li", { class: kind },
      make("span", { class: "status" }, words),
      make("span", { class: "when" }, label),
      answer.replayed ? make("span", { class: "tag" }, "replayed") : make("span", { class: "when" }, ms(answer.ms)),
      make("span", { class: "detail" }, sentence(answer)),
    ),
  );
  while (list.children.length > ANSWERS_MAX) list.lastElementChild.remove();
}

function sentence(answer) {
  const { body, servedBy } = answer;
  if (!answer.ok) return t(answer.words);
  if (answer.status === 202) return t("Not finished yet. The shop continues. Send it again with the same key to see the result.");
  const tickets = body?.tickets?.length ?? 0;
  const wait = body?.timings ? `, ${t("{0} ms waiting for locks", body.timings.lock_wait_ms.toFixed(1))}` : "";
  const price = body?.amount ? `, ${money(body.amount)}` : "";
  return `${t("Tickets")}: ${tickets}${price}${wait}${servedBy ? ` · ${servedBy}` : ""}`;
}

/** Shows the seats of the selected event. */
export function showStock(event) {
  if (event.id !== watched) return;
  const { capacity, available, held, sold, oversold } = event;
  byId("stock").hidden = false;
  say(byId("stock-available"), String(Math.max(available, 0)));
  say(byId("stock-words"), `${t("of {0} left", capacity)} · ${money(event.price)}`);
  say(byId("stock-sold"), String(sold));
  say(byId("stock-held"), String(held));
  say(byId("stock-free"), String(available));
  say(byId("stock-oversold"), String(oversold));
  byId("stock-oversold").parentElement.classList.toggle("alarm", oversold > 0);
  const seats = Math.max(capacity, sold + held, 1);
  const widths = { sold: Math.min(sold, capacity), held, available: Math.max(available, 0), oversold };
  for (const [name, count] of Object.entries(widths)) {
    byId("stock-bar").querySelector(`.${name}`).style.width = `${(100 * count) / seats}%`;
  }
  byId("stock-bar").setAttribute("aria-label", `${sold} sold, ${held} on hold, ${available} available, ${oversold} oversold, of ${capacity} seats`);
}
