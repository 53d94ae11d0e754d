// What the screens of a phone have in common: only one is shown, and they use the icons of the pictures.

import { icon, shape } from "../pictures/shape.js";
import { find } from "../view.js";

/** The part of the plane that shows each icon: x, y, width and height. */
const FRAMES = {
  yes: "-20 -20 40 40",
  no: "-20 -20 40 40",
  ticket: "-48 -48 96 96",
  seat: "-75 -118 150 150",
  person: "-19 -44 38 44",
};
let shown = "";

/**
 * Shows one section of the page. If it or its subject is new, its heading gets the focus, so that a screen
 * reader reads it.
 * @param {"lobby" | "question" | "result" | "sale" | "ticket"} screen
 * @param {string} [subject] names the question or the sale
 * @param {string} [look] the colour of the page
 */
export function showScreen(screen, subject = "", look = "") {
  Object.assign(document.body.dataset, { screen, look });
  if (shown === `${screen} ${subject}`) return;
  shown = `${screen} ${subject}`;
  for (const section of document.querySelectorAll("section")) section.hidden = section.id !== screen;
  find(`#${screen} h1`).focus();
}

/** @type {(name: keyof typeof FRAMES) => SVGElement} An icon that stands beside words with the same meaning. */
export const sign = (name) =>
  shape("svg", { "class": name, "viewBox": FRAMES[name], "aria-hidden": "true" }, icon(name, 0, 0));
