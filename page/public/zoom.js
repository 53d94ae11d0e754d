// Lets the browser's zoom enlarge the talk and "Explore".
//
// These pages fit their text to the window, which undoes the zoom. So their styles multiply it back in, as
// `--zoom`. Browsers do not report the zoom, and `devicePixelRatio` also changes when a window moves to a
// projector. But a zoomed page has fewer pixels than its window, and that gives an estimate.

import { tabStorage } from "./storage.js";

/** Room for borders and toolbars. It is generous, because a slide must not scroll without a zoom. */
const FRAME = { width: 40, height: 200 };
const ROUNDING_PX = 6;
/** Firefox rounds `devicePixelRatio`: at 160 %, it is 1.579. */
const RATIO_ERROR = 0.05;
/** A browser may report the window's new size later than the event "resize". */
const EVERY_MS = 500;

/** @type {() => { width: number, height: number }} Returns the size of the window without the zoom. */
function measureWindow() {
  const now = { width: outerWidth, height: outerHeight, ratio: devicePixelRatio };
  // Firefox applies the zoom to this size, too. So the first size counts, until the window is really resized.
  /** @type {typeof now | null} */
  const first = JSON.parse(tabStorage.getItem("window") ?? "null");
  if (first && first.ratio >= 1) {
    const zoom = now.ratio / first.ratio;
    const growth = [(now.width * zoom) / first.width, (now.height * zoom) / first.height];
    if (growth.every((factor) => Math.abs(factor - 1) < RATIO_ERROR)) return first;
  }
  tabStorage.setItem("window", JSON.stringify(now));
  return now;
}

/** Returns a little less than the zoom, such as 1.8 for 200 %, and at least 1. */
function estimateZoom() {
  const { width, height } = measureWindow();
  const { clientWidth, clientHeight } = document.documentElement;
  const across = (width - FRAME.width) / clientWidth;
  const down = (height - FRAME.height) / clientHeight;
  // A side panel takes room in only one direction.
  return Math.max(1, Math.min(across, down));
}

/** @param {(zoom: number) => void} [onChange] is called when `--zoom` has a new value */
export function followZoom(onChange) {
  let applied = 1;
  const apply = () => {
    const zoom = estimateZoom();
    if (zoom === applied) return;
    applied = zoom;
    document.documentElement.style.setProperty("--zoom", String(zoom));
    onChange?.(zoom);
  };
  addEventListener("resize", apply);
  setInterval(apply, EVERY_MS);
  apply();
}

/** Says whether the page has the whole screen, also after F11. A zoom changes its size, but not its shape. */
export function fillsScreen() {
  const scaledHeight = (innerHeight * screen.width) / innerWidth;
  const hasShape = Math.abs(scaledHeight - screen.height) <= ROUNDING_PX;
  return Boolean(document.fullscreenElement) || (hasShape && outerWidth >= screen.width - FRAME.width);
}
