// Fits words of unknown length into a given room: titles in two languages, and the names that buyers have
// typed.

import { t } from "../words.js";
import { text, widthOf } from "./draw.js";

/** The sizes of `pictures.css`, the largest first. */
const SIZES = [32, 28, 24, 20];
const LINE_HEIGHT = 1.2;
const letters = new Intl.Segmenter();

/**
 * Cuts the words only if they are wider than `width`.
 * @type {(words: string, width: number, look: string) => string}
 */
export function shorten(words, width, look) {
  if (widthOf(words, look) <= width) return words;
  let start = "";
  for (const { segment } of letters.segment(words)) {
    if (widthOf(`${start}${segment}…`, look) > width) break;
    start += segment;
  }
  return `${start}…`;
}

/**
 * One line, as large as fits.
 * @type {(x: number, y: number, width: number, largest: number, look: string, words: string) => SVGElement}
 */
export function fitted(x, y, width, largest, look, words) {
  const size = SIZES.find((size) => size <= largest && widthOf(words, `t${size} ${look}`) <= width) ?? 20;
  return text(x, y, `t${size} ${look}`, shorten(words, width, `t${size} ${look}`));
}

/**
 * Lists names to the right of (0, 0), as large as fits. If the smallest size is too large, the list ends with
 * "and 3 more".
 * @param {string[]} names
 * @param {{ width: number, height: number, largest: number }} room
 * @param {string} look
 * @returns {SVGElement[]}
 */
export function listNames(names, { width, height, largest }, look) {
  /** @type {(count: number, size: number) => string[]} */
  const linesOf = (count, size) => {
    const listed = names.slice(0, count).map((name, at) => (at < count - 1 ? `${name},` : name));
    return wrap(
      count < names.length ? [...listed, t("and {0} more", names.length - count)] : listed,
      width,
      `t${size} ${look}`,
    );
  };
  /** @type {(size: number) => number} */
  const linesMax = (size) => Math.max(1, Math.floor(height / (size * LINE_HEIGHT)));
  /** @type {(lines: string[], size: number) => boolean} */
  const fits = (lines, size) =>
    lines.length <= linesMax(size) && lines.every((line) => widthOf(line, `t${size} ${look}`) <= width);

  const size = SIZES.find((size) => size <= largest && fits(linesOf(names.length, size), size)) ?? 20;
  let count = names.length;
  if (linesOf(count, size).length > linesMax(size)) {
    count = 1;
    while (count < names.length && linesOf(count + 1, size).length <= linesMax(size)) count++;
  }
  const lines = linesOf(count, size);
  lines.push(lines.splice(Math.min(lines.length, linesMax(size)) - 1).join(" "));
  const sized = `t${size} ${look}`;
  return lines.map((line, at) =>
    text(
      0,
      size * (0.35 + LINE_HEIGHT * (at - (lines.length - 1) / 2)),
      sized,
      `${shorten(line, width, sized)} `,
    ),
  );
}

/**
 * A name stays in one line, if a line is wide enough for it.
 * @type {(names: string[], width: number, look: string) => string[]}
 */
function wrap(names, width, look) {
  /** @type {string[]} */
  const lines = [];
  for (const part of names.flatMap((name) => (widthOf(name, look) <= width ? name : name.split(" ")))) {
    const fits = lines.length > 0 && widthOf(`${lines.at(-1)} ${part}`, look) <= width;
    lines.push(fits ? `${lines.pop()} ${part}` : part);
  }
  return lines;
}
