// The shapes from which all pictures are made. A picture is a function from the shop's data to an SVG
// element.
//
// Coordinates are those of a slide of 1280 × 720. A `look` is a list of classes from `pictures.css`, such as
// "t28 bold ana". Words are always inserted as text, because any buyer can choose a name.

import { icon, shape } from "./shape.js";

export { icon, shape };

/** @typedef {import("./shape.js").Child} Child */

/** The part of a slide between its question and its lesson: x, y, width and height. */
const MIDDLE = [56, 120, 1168, 510];
const FONT = '"Ticket Sans", Arial, sans-serif';
const ruler = /** @type {CanvasRenderingContext2D} */ (document.createElement("canvas").getContext("2d"));

// Words can be measured only when their font is there. Without it, the browser uses another one.
await Promise.allSettled([400, 700].map((weight) => document.fonts.load(`${weight} 20px ${FONT}`)));

/**
 * Creates a whole picture.
 * @param {string} description what a screen reader says in place of the picture
 * @param {Child[]} children
 * @param {number[]} [frame] x, y, width and height
 */
export const picture = (description, children, frame = MIDDLE) =>
  shape(
    "svg",
    { "class": "picture", "viewBox": frame.join(" "), "role": "img", "aria-label": description },
    ...children,
  );

/** @type {(x: number, y: number, ...children: Child[]) => SVGElement} Moves its children by x and y. */
export const moved = (x, y, ...children) => shape("g", { transform: `translate(${x} ${y})` }, ...children);

/** @type {(look: string, ...children: Child[]) => SVGElement} */
export const group = (look, ...children) => shape("g", { class: look }, ...children);

/**
 * @type {(x: number, y: number, width: number, height: number, look: string, radius?: number) => SVGElement}
 */
export const box = (x, y, width, height, look, radius = 14) =>
  shape("rect", { x, y, width, height, rx: radius, class: look });

/** @type {(x: number, y: number, radius: number, look: string) => SVGElement} */
export const disc = (x, y, radius, look) => shape("circle", { cx: x, cy: y, r: radius, class: look });

/** @type {(path: string, look: string) => SVGElement} */
export const line = (path, look) => shape("path", { d: path, class: `stroke ${look}` });

/** @type {(from: number, to: number, y: number, look: string) => SVGElement} A horizontal arrow. */
export function arrow(from, to, y, look) {
  const back = 11 * Math.sign(from - to);
  return group(
    "",
    line(`M${from} ${y}H${to}`, look),
    line(`M${to + back} ${y - 10}L${to} ${y}l${back} 10`, `${look} solid`),
  );
}

/**
 * One line of text; y is its baseline.
 * @type {(x: number, y: number, look: string, ...words: Child[]) => SVGElement}
 */
export const text = (x, y, look, ...words) => shape("text", { x, y, class: look }, ...words);

/** @type {(look: string) => number} */
const sizeOf = (look) => Number(/\bt(\d+)\b/.exec(look)?.[1] ?? 24);

/** @type {(words: string, look: string) => number} */
export function widthOf(words, look) {
  ruler.font = `${look.includes("bold") ? 700 : 400} ${sizeOf(look)}px ${FONT}`;
  return ruler.measureText(words).width;
}

/**
 * Text in as many lines as it needs.
 * @type {(x: number, y: number, width: number, look: string, words: string) => SVGElement}
 */
export function paragraph(x, y, width, look, words) {
  /** @type {string[]} */
  const lines = [];
  for (const word of words.split(" ")) {
    const fits = lines.length > 0 && widthOf(`${lines.at(-1)} ${word}`, look) <= width;
    lines.push(fits ? `${lines.pop()} ${word}` : word);
  }
  return group("", ...lines.map((words, at) => text(x, y + at * 1.2 * sizeOf(look), look, `${words} `)));
}

/**
 * Marks the element that shows a number of the audit. The browser tests compare each marked element with the
 * audit.
 * @param {string} eventId
 * @param {string} field of `GET /v1/audit/{event_id}`, such as "sold"
 * @param {SVGElement} element its first number is the field's value
 */
export function audited(eventId, field, element) {
  Object.assign(element.dataset, { event: eventId, audit: field });
  return element;
}
