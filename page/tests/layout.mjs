// Finds text that is cut off, touches other text, or is hard to read.

import assert from "node:assert/strict";
import axe from "axe-core";
import { PHONE, PROJECTOR } from "./browser.mjs";

const SIZES = [{ width: 1024, height: 768 }, { width: 1920, height: 1080 }, PHONE, PROJECTOR];

/** Checks the page in these sizes, and leaves it in the last one. */
export async function checkLayout(page, name, sizes = SIZES) {
  const faults = [];
  for (const size of sizes) {
    await page.setViewportSize(size);
    // Ordinary Chromium enlarges the window before the page, which zoom.js can mistake for a zoom. The event
    // that corrects this would only come with the next frame.
    await page.evaluate(() => dispatchEvent(new Event("resize")));
    for (const find of [findFaults, findFaultsOfPictures]) {
      faults.push(...(await page.evaluate(find)).map((fault) => `${size.width}: ${fault}`));
    }
    if (process.env.SCREENSHOTS) {
      await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${size.width}.png`, fullPage: true });
    }
  }
  assert.deepEqual([...new Set(faults)], [], `${name}: ${[...new Set(faults)].join("\n")}`);
}

/** Fails if axe-core finds a serious or critical barrier. */
export async function checkAccessibility(page) {
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
  // A screen reader gets a picture's description, and not its hundreds of shapes.
  const { violations } = await page.evaluate(() =>
    window.axe.run({ exclude: [".picture[role=img] > *"] }, { resultTypes: ["violations"] }),
  );
  const serious = violations.filter(({ impact }) => ["serious", "critical"].includes(impact));
  assert.deepEqual(
    serious.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join(" ")}`),
    [],
  );
}

/**
 * Runs in the page. A text of a picture must stay inside the picture and inside the box behind it, and touch
 * no other text.
 */
export function findFaultsOfPictures() {
  const faults = [];
  const overlap = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
  const isInside = (a, b) =>
    a.left >= b.left - 1 && a.right <= b.right + 1 && a.top >= b.top - 1 && a.bottom <= b.bottom + 1;
  for (const picture of [...document.querySelectorAll("svg.picture")].filter((svg) =>
    svg.checkVisibility(),
  )) {
    const [boxes, lines] = [[], []];
    for (const element of picture.querySelectorAll("rect, text")) {
      const { left, right, top, bottom, height } = element.getBoundingClientRect();
      if (element.tagName === "rect") boxes.push({ left, right, top, bottom });
      if (!element.textContent.trim()) continue;
      const line = {
        words: element.textContent,
        left,
        right,
        top: top + 0.2 * height,
        bottom: bottom - 0.2 * height,
      };
      const frames = [picture.getBoundingClientRect(), boxes.findLast((box) => overlap(line, box))];
      if (frames.some((frame) => frame && !isInside(line, frame))) faults.push(`"${line.words}" is cut off`);
      for (const other of lines.filter((other) => overlap(line, other))) {
        faults.push(`"${line.words}" touches "${other.words}"`);
      }
      lines.push(line);
    }
  }
  return faults;
}

/** Runs in the page. */
function findFaults() {
  const [faults, lines, root] = [[], [], document.documentElement];
  if (root.scrollWidth > innerWidth || (innerWidth >= 1024 && root.scrollHeight > innerHeight)) {
    faults.push("the page must be scrolled");
  }

  const part = (c) => (c <= 10 ? c / 3294 : ((c / 255 + 0.055) / 1.055) ** 2.4);
  const light = (color) =>
    [0.2126, 0.7152, 0.0722].reduce(
      (sum, weight, at) => sum + weight * part(color.match(/[\d.]+/g)[at]),
      0.05,
    );
  // Other backgrounds than "rgb(…)" are transparent, or nearly.
  const boxOf = (element) =>
    getComputedStyle(element).backgroundColor.startsWith("rgb(") ? element : boxOf(element.parentElement);

  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const { data, parentElement: element } = texts.currentNode;
    // Older scores and answers scroll.
    if (
      !data.trim() ||
      !element.checkVisibility() ||
      element.closest(".sr, svg, option, #responses li + li, #score-rows tr:nth-child(n + 4)")
    ) {
      continue;
    }
    const [style, box, range] = [getComputedStyle(element), boxOf(element), new Range()];
    const [ink, paper, size] = [
      light(style.color),
      light(getComputedStyle(box).backgroundColor),
      parseFloat(style.fontSize),
    ];
    if (Math.max(ink, paper) / Math.min(ink, paper) < 4.5) faults.push(`"${data}" is faint`);
    if (size < innerWidth / 100) faults.push(`"${data}" is small`);
    range.selectNode(texts.currentNode);
    for (const { left, right, y, height } of range.getClientRects()) {
      // The letters fill only the middle of their line.
      const line = {
        data,
        element,
        left,
        right,
        top: y + height / 2 - 0.4 * size,
        bottom: y + height / 2 + 0.4 * size,
      };
      // The list of audits scrolls.
      const list = element.closest("#audited")?.getBoundingClientRect();
      if (list && (line.top < list.top || line.bottom > list.bottom)) continue;
      for (const frame of [box, element.closest(".card") ?? box].map((outer) =>
        outer.getBoundingClientRect(),
      )) {
        if (
          left < frame.left - 1 ||
          right > frame.right + 1 ||
          line.top < frame.top ||
          line.bottom > frame.bottom
        ) {
          faults.push(`"${data}" is cut off`);
        }
      }
      // On a phone, the footer lies above the page.
      if (innerWidth >= 1024 || !element.closest("footer")) lines.push(line);
    }
  }
  lines.forEach((a, at) => {
    for (const b of lines.slice(at + 1)) {
      const isOneText = a.element.contains(b.element) || b.element.contains(a.element);
      const gap = a.element.matches("dd") ? 12 : 2;
      if (
        !isOneText &&
        a.left < b.right + gap &&
        b.left < a.right + gap &&
        a.top < b.bottom &&
        b.top < a.bottom
      ) {
        faults.push(`"${a.data}" touches "${b.data}"`);
      }
    }
  });
  return faults;
}
