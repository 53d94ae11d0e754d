// Draws the hall and the card statements for sales that a real race makes only by chance, and checks what
// they say.

import assert from "node:assert/strict";

/**
 * Returns a finished sale in which each seat, from the first one on, has this number of buyers, or buyers
 * with these names.
 */
function hall(capacity, seats, look, more) {
  const sales = seats.flatMap((buyers, seat) =>
    (Array.isArray(buyers) ? buyers : Array(buyers).fill(`burst-${seat}-0123456789ab`)).map((buyer) => ({
      buyer,
      tickets: 1,
      available_read: capacity - seat,
    })),
  );
  return {
    eventId: Array.isArray(seats[0]) ? "room-none-1" : "round",
    capacity,
    sales,
    sold: sales.length,
    look,
    ...more,
  };
}

function cards(counts, look, doubleCharged) {
  const statements = counts?.map((count, at) => ({
    buyer: `burst-${at}-0123456789ab`,
    charges: Array(count).fill({ amount_minor: 4900, currency: "EUR" }),
  }));
  return { eventId: "round", buyers: 16, statements, look, doubleCharged };
}

const times = (count, value) => Array(count).fill(value);
const NAMES = [
  "María Fernanda",
  "Maximilian",
  "<b>Ana",
  "Ben",
  "Oluwaseun Adeyemi",
  "Guadalupe",
  "Li",
  "Christopher",
  "Zoe",
  "Jean-Baptiste",
];

/** The data, and the English words of its picture. */
const CASES = [
  [hall(10, [3, 14, 24, 32, 27], "bad"), /^90 tickets too many 100 3× 14× 24× 32× 27×$/],
  [hall(10, times(10, 1), "good", { soldOut: 90 }), /^One ticket per seat 10 90 are told “sold out”$/],
  [hall(10, [100], "bad"), /100 100× 100 buyers got the same seat$/],
  [hall(10, [64, 35], "bad"), /64× 35× Up to 64 buyers got the same seat$/],
  [hall(1, [100], "bad"), /^99 tickets too many/],
  [hall(10, [2, 2, 1, 2, 2, 2, 2, 1, 2, 2], "bad", { soldOut: 82 }), /^8 tickets too many 18 82 are told/],
  [hall(10, [9, 4, 12, 20, 1, 7, 30, 17], "bad"), /7× 30× 17×$/],
  [hall(10, [1, 2], "", { sold: undefined }), /^1 seat has several buyers 3 2×$/],
  [hall(10, [2000], "bad"), /^1990 tickets too many 2000 2000× /],
  [hall(1, [1], "good", { soldOut: 1999 }), /1999 are told/],
  [hall(1000, times(1000, 1), "good", { soldOut: 1000 }), /^One ticket per seat 1000/],
  [hall(1000, times(100, 20), "bad"), /^1000 tickets too many 2000 2000 must share a seat$/],
  [hall(40, [1, 120, 33, 2, 1, 1, 8], "bad"), /163 must share/],
  [hall(10, [], "unsure"), /^\? The result is unknown 0$/],
  [hall(10, [1], "unsure", { sold: undefined }), /^\? The result is unknown \?( \?){9}$/],
  [hall(10, [12], "unsure", { sold: undefined }), /^A promise is broken \? 12×( \?){9}$/],
  [
    hall(10, [0, 0, 30], "bad", { sold: 100 }),
    /^90 tickets too many 100 70 sold, seat not known \? \? 30× \?/,
  ],
  [
    hall(30, [], "bad", { sales: times(20, { buyer: "Ana", tickets: 1 }), sold: 20 }),
    /^A promise is broken 20 20 sold, seat not known( \?){30}$/,
  ],
  [
    hall(2, [], "bad", { sales: times(3, { buyer: "Ana", tickets: 1 }), sold: 3, isSafe: true }),
    /^1 ticket too many 3 1 sold, seat not known$/,
  ],
  [hall(10, [1, 1, 1], "good", { sold: 2 }), /^One ticket per seat 3$/],
  [hall(10, [], "good", { sold: 10 }), /^One ticket per seat 10$/],
  [
    hall(
      10,
      NAMES.map((name) => [name]),
      "good",
    ),
    new RegExp(NAMES.join(" ")),
  ],
  [hall(10, [NAMES.slice(0, 7), NAMES.slice(7, 9), [NAMES[9]]], "bad"), new RegExp(NAMES.join(".*"))],
  [hall(1, [NAMES.slice(0, 2)], "bad"), /^1 ticket too many 2 2× María Fernanda, Maximilian$/],
  [hall(1, [times(20, NAMES).flat()], "bad"), /200× María Fernanda, .* and 1\d\d more$/],
  [hall(1, [["W".repeat(128)]], "good", { soldOut: 18 }), /W{12,}…$/],
  [{ capacity: 10 }, /^Not run yet \?$/],
  [
    cards([2, 1, 2, 2, 1, ...times(11, 2)], "bad", 14),
    /^14 of 16 cards charged twice 14 Ana €49.00 €49.00 Ben €49.00 Carla/,
  ],
  [cards(times(16, 1), "good", 0), /^No card is charged twice 0 Ana €49.00 Ben/],
  [cards([1], "unsure", 0), /^\? The result is unknown \? Ana €49.00 Ben no charge/],
  [cards(undefined, "bad", 3), /Ana \? Ben \?/],
];

/** Replaces the content of the page. */
export async function checkHalves(page, language) {
  const drawn = await page.evaluate(drawAll, JSON.stringify(CASES.map(([data]) => data)));
  if (process.env.SCREENSHOTS) {
    await page.screenshot({ path: `${process.env.SCREENSHOTS}/halves-${language}.png`, fullPage: true });
  }
  drawn.forEach(({ words, faults, isGreen }, at) => {
    const [{ look }, expected] = CASES[at];
    if (language === "en") assert.match(words, expected);
    assert.deepEqual(
      [faults, isGreen, words.includes("…")],
      [[], look === "good", expected.source.includes("…")],
      `${words}: ${faults}`,
    );
  });
}

/** Runs in the page. */
async function drawAll(cases) {
  const modules = await Promise.all(
    ["draw", "hall", "cards"].map((name) => import(`/assets/pictures/${name}.js`)),
  );
  const { picture, drawHall, drawCards } = Object.assign({}, ...modules);
  for (const child of document.body.children) child.hidden = true;
  document.body.className = "";
  return JSON.parse(cases).map((data) => {
    const half = (data.buyers ? drawCards : drawHall)({ title: "Last Ticket", ...data });
    const svg = document.body.appendChild(picture("", [half], [-8, -8, 580, 506]));
    Object.assign(svg.style, { display: "inline", width: "33%", height: "auto" });
    const { width, height } = half.getBBox();
    const faults = width > 564 || height > 490 ? ["the picture leaves its frame"] : [];
    const parts = [...half.querySelectorAll(".seat, .pile, .standing > g, text:not(.seat *, .standing *)")];
    const boxes = parts.map((part) => part.getBoundingClientRect());
    boxes.forEach((a, at) =>
      boxes.slice(at + 1).forEach((b) => {
        const touches = a.left < b.right && b.left < a.right && a.top + 2 < b.bottom && b.top + 2 < a.bottom;
        if (touches) faults.push(`${parts[at].classList} touches another part`);
      }),
    );
    const words = [...half.querySelectorAll("text:not(.title)")].map((text) => text.textContent).join(" ");
    return {
      words: words.replace(/\s+/g, " ").trim(),
      faults,
      isGreen: Boolean(half.querySelector(".good, .good-pale")),
    };
  });
}
