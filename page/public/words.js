// Translates the page. The code and the HTML contain the English texts; the files imported here have the Spanish ones.

import PHONE from "./phone/spanish.js";
import RACE from "./pictures/spanish/race.js";
import RAFT from "./pictures/spanish/raft.js";
import SALE from "./pictures/spanish/sale.js";
import { sentenceFor } from "./rejections.js";
import { PROBLEMS } from "./spanish/problems.js";
import REJECTIONS from "./spanish/rejections.js";
import SHARED from "./spanish/shared.js";
import { browserStorage } from "./storage.js";
import TALK from "./talk/spanish.js";

export const SPANISH = { ...SHARED, ...REJECTIONS, ...RACE, ...RAFT, ...SALE, ...PHONE, ...TALK };

const chosen = new URLSearchParams(location.search).get("lang");
if (chosen) browserStorage.setItem("lang", chosen);
const isSpanish = (chosen ?? browserStorage.getItem("lang") ?? navigator.language).startsWith("es");
export const LANGUAGE = isSpanish ? "es" : "en";

/** Returns the text in the language of the page, with the values in place of {0}, {1} and so on. */
export function t(text, ...values) {
  return ((isSpanish && SPANISH[text]) || text).replace(/\{(\d)\}/g, (_, at) => values[at]);
}

/** Returns a sentence of the server if the page is in English, as the server is. */
export const ifEnglish = (sentence) => (isSpanish ? undefined : sentence);

/** Explains the error with this name. `problem` is the server's document about it, if there is one. */
export function explain(name, status, problem) {
  const sentence = sentenceFor(name, problem);
  if (typeof sentence === "string") return t(sentence, problem?.limit);
  if (isSpanish && typeof PROBLEMS[name] === "string") return PROBLEMS[name];
  return ifEnglish(problem?.detail ?? problem?.title) ?? t("The server has answered with the error {0}.", name || status);
}

/** Translates the HTML, and prepares the link to the other language. */
export function translate() {
  document.documentElement.lang = LANGUAGE;
  document.title = t(document.title);
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const text = texts.currentNode.data.trim();
    if (text) texts.currentNode.data = texts.currentNode.data.replace(text, () => t(text));
  }
  for (const element of document.querySelectorAll("[aria-label]")) element.setAttribute("aria-label", t(element.getAttribute("aria-label")));
  for (const field of document.querySelectorAll("input[placeholder]")) field.placeholder = t(field.placeholder);
  for (const field of document.querySelectorAll("input[value]")) field.defaultValue = t(field.defaultValue);
  const other = document.getElementById("language");
  if (!other) return;
  other.lang = isSpanish ? "en" : "es";
  other.textContent = other.lang.toUpperCase();
  other.title = isSpanish ? "English" : "Español";
  other.href = `?lang=${other.lang}`;
  other.addEventListener("click", () => {
    const address = new URL(location.href);
    address.searchParams.set("lang", other.lang);
    other.href = address;
  });
}

const NAMES = `Ana Ben Carla Dan Eva Finn Gina Hugo Ines Jan Kira Leo Mia Nico Olga Paul Rosa Sam Tina Uma Vera Will Xenia
  Yuri Zoe Abel Bea Ciro Dora Emil Flor Gael Hana Ivan Juna Karl Lia Max Nora Omar`.split(/\s+/);

/** Returns the name of a buyer. The buyers of a round have numbers (`burst-17-…`), and get names that people can read. */
export function nameOf(buyer) {
  const number = /^burst-(\d+)-[\da-f]{12}$/.exec(buyer)?.[1];
  if (!number) return buyer;
  const again = Math.floor(number / NAMES.length);
  return NAMES[number % NAMES.length] + (again ? ` ${initials(again)}` : "");
}

/** Returns A. to Z., then A.A. and so on. A number behind a name would look like a count. */
const initials = (n) => (n ? `${initials(Math.floor((n - 1) / 26))}${String.fromCharCode(65 + ((n - 1) % 26))}.` : "");
