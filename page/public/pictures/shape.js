// Creates SVG elements and icons. The phones need only these, and so they do not wait for the font, as
// `draw.js` does.

import { ICONS } from "./icons.js";

/**
 * @typedef {Node | string | false | null | undefined} Child a child that is `false` or missing is left out
 */

/**
 * @param {string} tag
 * @param {Record<string, string | number | undefined>} attributes
 * @param {Child[]} children
 * @returns {SVGElement}
 */
export function shape(tag, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== undefined) element.setAttribute(name, String(value));
  }
  if (element.matches(".code, .level, .address")) element.setAttribute("translate", "no");
  for (const child of children) if (child) element.append(child);
  return element;
}

/** @type {(name: keyof typeof ICONS, x: number, y: number, scale?: number, look?: string) => SVGElement} */
export const icon = (name, x, y, scale = 1, look = "") =>
  shape(
    "g",
    { transform: `translate(${x} ${y}) scale(${scale})`, class: look },
    ...ICONS[name].map(([d, part]) => shape("path", { d, class: part })),
  );
