// The time line of a race: one row per buyer. A buyer waits for the lock, reads how many seats are free, and writes one less.
// A line joins buyers who read the same number: they got the same seat.

import { make } from "./dom.js";
import { shape, widthOf } from "./pictures/draw.js";
import { shorten } from "./pictures/fit.js";
import { nameOf, t } from "./words.js";

const ROW = 18;
/** The room between a name and its row, for the number that was read. */
const GAP = 46;
const SLOW_MS = 12_000;

/** Selects as many sales as there are rows: from the first number on that was read twice. */
function select(sales, rows) {
  const ordered = sales.filter((sale) => sale.read_us).sort((a, b) => a.read_us - b.read_us);
  const numbers = ordered.map((sale) => sale.available_read);
  const first = numbers.findIndex((number, at) => number != null && numbers.indexOf(number, at + 1) > 0);
  return ordered.slice(Math.max(0, Math.min(first, ordered.length - rows)), Math.max(first, 0) + rows);
}

/** Draws the time line of these sales. */
export function draw(box, sales) {
  // The drawing grows with the text of the page.
  const scale = parseFloat(getComputedStyle(box).fontSize) / 16;
  const [width, height] = [box.clientWidth / scale, box.clientHeight / scale];
  const rows = select([...sales], Math.floor((height - ROW) / ROW));
  if (!rows.length) {
    box.replaceChildren(make("p", { class: "empty" }, t("Send the buyers to see their race.")));
    return;
  }
  const from = Math.min(...rows.map((sale) => sale.read_us - sale.waited_us));
  const to = Math.max(...rows.map((sale) => sale.written_us ?? sale.read_us));
  const labels = rows.map((sale) => shorten(nameOf(sale.buyer), width / 3, "t14"));
  const left = GAP + Math.max(...labels.map((label) => widthOf(label, "t14")));
  const x = (at) => left + ((at - from) / (to - from || 1)) * (width - left - 10);
  const names = shape("g", {});
  const race = shape("g", { class: "race" });
  const lastRead = new Map();
  rows.forEach((sale, at) => {
    const y = (at + 0.5) * ROW;
    const [asked, read, written] = [sale.read_us - sale.waited_us, sale.read_us, sale.written_us].map(x);
    // `atomic` writes without the number that it has read.
    const before = sale.available_read != null && lastRead.get(sale.available_read);
    lastRead.set(sale.available_read, { x: read, y });
    names.append(shape("text", { x: 0, y: y + 5 }, labels[at]));
    race.append(
      shape("rect", { class: "wait", x: asked, y: y - 2, width: read - asked, height: 4 }),
      // If inventory's reply was lost, nothing says when the write ended.
      shape("rect", { class: "write", x: read, y: y - 6, width: sale.written_us ? Math.max(written - read, 2) : 0, height: 12 }),
      shape("text", { class: "number", x: read - 8, y: y + 5 }, String(sale.available_read ?? "")),
      shape("circle", { cx: read, cy: y, r: 5, ...(before && { class: "same" }) }),
    );
    if (before) race.append(shape("line", { class: "same", x1: before.x, y1: before.y, x2: read, y2: y }));
  });
  const end = shape("text", { class: "end", x: width - 10, y: height - 5 }, `${((to - from) / 1000).toFixed(1)} ms`);
  box.replaceChildren(shape("svg", { viewBox: `0 0 ${width} ${height}`, role: "img", "aria-label": t("Time line") }, names, race, end));
}

/** Shows a time line again, slowly. */
export function playSlowly(box) {
  const hidden = { clipPath: "inset(-9px 100% -9px -9px)" };
  box.querySelector(".race")?.animate([hidden, { clipPath: "inset(-9px -9px -9px -9px)" }], SLOW_MS);
}
