// Two halves side by side, which fill a slide.

import { moved, picture } from "./draw.js";

/** @type {(left: SVGElement, right: SVGElement) => SVGElement} */
export function drawPair(left, right) {
  const words = [left, right].flatMap((half) =>
    [...half.querySelectorAll(".title, .finding")].map((part) => part.textContent),
  );
  return picture(words.join(". "), [moved(64, 126, left), moved(652, 126, right)]);
}
