// Shows the hall or the card statements in an element of "Explore". Unlike a slide, this element changes its
// shape: with the window, and when a panel opens. The picture is drawn again in the new shape, so that its
// words stay large.

import { picture } from "../pictures/draw.js";
import { HALF, describeHalf } from "../pictures/half.js";

/** Room for the line of the frame. */
const EDGE = 2;

/**
 * Returns the function that draws the picture again. While its view is hidden, nothing is drawn.
 * @param {HTMLElement} element
 * @param {number} heightMin in a lower element, the whole picture becomes smaller
 * @param {(size: import("../pictures/half.js").Size) => SVGElement} draw
 * @returns {() => void}
 */
export function easel(element, heightMin, draw) {
  const show = () => {
    const scale = Math.min(element.clientWidth / HALF.width, element.clientHeight / heightMin);
    if (!scale) return element.replaceChildren();
    const width = element.clientWidth / scale;
    const height = element.clientHeight / scale;
    const half = draw({ width, height });
    element.replaceChildren(
      picture(describeHalf(half), [half], [-EDGE, -EDGE, width + 2 * EDGE, height + 2 * EDGE]),
    );
  };
  new ResizeObserver(show).observe(element);
  return show;
}
