// Shows events and their seats, and buys tickets.

import { ask, freshKey, slug } from "./api.js";
import { DIGITS } from "./currencies.js";
import { byId, make, ms, say } from "./dom.js";
import * as events from "./events.js";
import { money, readPrice } from "./price.js";
import { STRATEGIES } from "./strategy-list.js";
import { ifEnglish, t } from "./words.js";

const ANSWERS_MAX = 40;
let key = freshKey();
let eventId = freshKey();
let keyUsed = false;
let watched = "";

/** Connects the forms. `watch(id)` is called when the user selects an event. */
export async function start(watch) {
  const currencies = byId("create").elements.currency;
  currencies.append(...Object.keys(DIGITS).map((code) => make("option", { selected: code === "EUR" }, code)));
  for (const select of document.querySelectorAll("select.strategies")) {
    select.append(...STRATEGIES.map(({ name, label }) => make("option", { value: name, selected: name === "raft" }, t(label))));
  }
  say(byId("key"), key);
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
  await events.start((id) => {
    watched = id;
    byId("stock").hidden = true;
    watch(id);
  });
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
      resell_cancelled: form.resell_cancelled.checked,
    },
  });
  // Without a clear answer, the event may exist. Then the next try must use the same id.
  if (answer.status > 0 && answer.status < 500) eventId = freshKey();
  if (!answer.ok) {
    show(answer, t("Create the event"));
    return;
  }
  byId("create-box").open = false;
  events.open(answer.body);
  newKey();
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
    show({ ok: false, status: 0, ms: 0, words: t("Create an event first.") }, t("Buy"));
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
  const label = `${t("purchase key {0}", key.slice(0, 6))}… · ${form.strategy.value}`;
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
  const words = answer.status === 0 ? t("no answer") : `${answer.status} ${ifEnglish(name) || (answer.status === 201 ? t("sold") : "")}`;
  list.prepend(
    make("li", { class: kind },
      make("span", { class: "status", title: name }, words),
      make("span", { class: "when" }, label),
      answer.replayed ? make("span", { class: "tag" }, t("replayed")) : make("span", { class: "when" }, ms(answer.ms)),
      make("span", { class: "detail" }, sentence(answer)),
    ),
  );
  while (list.children.length > ANSWERS_MAX) list.lastElementChild.remove();
}

function sentence(answer) {
  const { body, servedBy } = answer;
  // The list keeps its answers, so this one must stay true when the shop is back.
  if (answer.status === 0 && answer.ms) return t("The result is not known. Send the same request again.");
  if (!answer.ok) return answer.words;
  if (answer.status === 202) return t("Not finished yet. The shop continues. Send it again with the same purchase key to see the result.");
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
  byId("stock-bar").setAttribute("aria-label", t("{0} sold, {1} on hold, {2} available, {3} oversold, of {4} seats", sold, held, available, oversold, capacity));
}
