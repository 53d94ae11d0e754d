// Helpers to build the page. They insert all values as text, never as HTML, because any buyer can choose a name.

import { browserStorage } from "./storage.js";
import { nodeOf } from "./verbatim.js";
import { fill } from "./view.js";
import { t } from "./words.js";

export const byId = (id) => document.getElementById(id);

/** Creates an element with attributes and children. */
export function make(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value === true) element.setAttribute(name, "");
    else if (value !== false && value != null) element.setAttribute(name, value);
  }
  // An option can contain only plain text.
  const mark = (child) => (typeof child === "string" && tag !== "option" ? nodeOf(child) : child);
  element.append(...children.filter((child) => child != null).map(mark));
  return element;
}

/** Creates a term with its value, for a `dl`. */
export const figure = (term, value, attributes = {}) =>
  make("div", attributes, make("dt", {}, term), make("dd", {}, String(value)));

/** Sets the text of an element. Does nothing if it is the same, so that screen readers do not read it again. */
export function say(element, text) {
  fill(element, text ? [nodeOf(text)] : []);
}

/** Returns the CSS class of a verdict. */
export const look = (verdict) =>
  ({ pass: "good", fail: "bad", unknown: "unsure", "race reproduced": "bad", "race not reproduced": "plain" })[verdict] ?? "plain";

/** Formats milliseconds. */
export const ms = (value) => (value >= 1000 ? `${(value / 1000).toFixed(1)} s` : `${Math.round(value)} ms`);

/** Makes all number fields refuse "1.000", which a browser reads as 1. */
export function refuseSeparators() {
  for (const field of document.querySelectorAll("input[type=number]")) {
    const refusal = t("Write a whole number without separators, such as 1000.");
    field.addEventListener("input", () => field.setCustomValidity(field.value.includes(".") ? refusal : ""));
  }
}

/** Prepares the button that switches between light and dark. */
export function switchTheme() {
  const root = document.documentElement;
  const saved = browserStorage.getItem("theme");
  if (saved) root.dataset.theme = saved;
  byId("theme").addEventListener("click", () => {
    const dark = root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
    root.dataset.theme = dark ? "light" : "dark";
    browserStorage.setItem("theme", root.dataset.theme);
  });
}
