// What all views have in common: elements, and work that runs only while a view is shown.

/**
 * Returns an element that the HTML must have.
 * @param {string} selector
 * @param {ParentNode} [parent]
 * @returns {HTMLElement}
 */
export function find(selector, parent = document) {
  const element = parent.querySelector(selector);
  if (element instanceof HTMLElement) return element;
  throw new Error(`the page has no ${selector}`);
}

/**
 * Marks a button as usable or not. Unlike `disabled`, this keeps the focus of the keyboard on it.
 * @param {HTMLElement} button
 * @param {boolean} isEnabled
 */
export function enable(button, isEnabled) {
  button.setAttribute("aria-disabled", String(!isEnabled));
}

/**
 * @param {HTMLElement} button
 * @param {() => void} action is called if the button is usable
 */
export function onPress(button, action) {
  button.addEventListener("click", () => button.getAttribute("aria-disabled") === "true" || action());
}

/** Longer than the delay after which a held key begins to repeat. */
const REPEAT_MS = 1000;

/**
 * Lets a double click count as one click. Its second half would undo the first, or would press the control
 * that has appeared under the pointer. A button with `data-each-click` gets both.
 *
 * A button with `data-once` creates something with each press. So a whole series that begins on it counts as
 * one press: also a triple click, or Enter pressed twice.
 */
export function joinDoubleClicks() {
  /** @type {Element | null} The control on which the current series has begun. */
  let first = null;
  let lastAt = 0;
  addEventListener("input", () => (first = null), true);
  addEventListener(
    "click",
    (event) => {
      const { target, detail: clicks, timeStamp } = event;
      const control = target instanceof Element ? target.closest("a, button, summary, .check") : null;
      // The browser counts only the clicks of a pointer.
      const isRepeat = clicks ? clicks > 1 : control === first && timeStamp - lastAt < REPEAT_MS;
      lastAt = timeStamp;
      if (!isRepeat) first = control;
      const isSecondHalf = clicks === 2 && control && !control.hasAttribute("data-each-click");
      if (!isSecondHalf && !(isRepeat && first?.hasAttribute("data-once"))) return;
      event.preventDefault();
      event.stopPropagation();
    },
    true,
  );
}

/** @param {number} rem so that larger text counts as a narrower window */
export const isNarrowerThan = (rem) =>
  innerWidth < rem * parseFloat(getComputedStyle(document.documentElement).fontSize);

/**
 * Copies of what `fill` has put into each element. A browser that translates the page changes the originals.
 * @type {WeakMap<HTMLElement, Node[]>}
 */
const filled = new WeakMap();

/** @type {(parent: HTMLElement, children: Node[]) => boolean} */
export function isFilledWith(parent, children) {
  const last = filled.get(parent);
  return last?.length === children.length && children.every((child, at) => child.isEqualNode(last[at]));
}

/**
 * Replaces the children of an element, if the new ones differ from those of the last call. So other code must
 * not change these children.
 * @param {HTMLElement} parent
 * @param {Node[]} children
 */
export function fill(parent, children) {
  if (isFilledWith(parent, children)) return;
  filled.set(
    parent,
    children.map((child) => child.cloneNode(true)),
  );
  parent.replaceChildren(...children);
}

/** @param {number} ms */
export const sleep = (ms) => new Promise((wake) => setTimeout(wake, ms));

/**
 * Repeats `work` whenever the element is on the screen.
 * @param {HTMLElement} element
 * @param {number} pauseMs
 * @param {() => Promise<unknown>} work
 */
export async function whileShown(element, pauseMs, work) {
  for (;;) {
    // `reportError` needs iOS 15.4.
    if (!document.hidden && !element.closest("[hidden]")) {
      await work().catch(window.reportError ?? console.error);
    }
    await sleep(pauseMs);
  }
}
