// The small drawings. Each is a list of paths, with a look if the path needs its own.
// People, the seat and the crown stand on the point (0, 0). The others have their centre there.

/** @type {(x: number, y: number, r: number) => string} */
const circle = (x, y, r) => `M${x - r} ${y}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0z`;

/** @type {(x: number, y: number, width: number, height: number, r: number) => string} */
const rounded = (x, y, width, height, r) =>
  `M${x + r} ${y}h${width - 2 * r}q${r} 0 ${r} ${r}v${height - 2 * r}q0 ${r} ${-r} ${r}H${x + r}q${-r} 0 ${-r} ${-r}V${y + r}q0 ${-r} ${r} ${-r}z`;

const BODY = "M-17 0v-5c0-21 34-21 34 0v5z";
const HEAD = circle(0, -33, 10);
const LOCK = rounded(-11, -4, 22, 17, 4);
const SHACKLE = "M-6-3v-4a6 6 0 0 1 12 0v4";

export const ICONS = {
  person: [[BODY + HEAD]],
  ana: [[BODY + HEAD + circle(-8, -44, 5.5), "ana"]],
  ben: [[`${BODY}M-10-33a10 10 0 0 0 20 0zM10-34.4a10 10 0 0 0-19.4-3.6H-16a1.8 1.8 0 0 0 0 3.6z`, "ben"]],
  seat: [
    [rounded(-29, -82, 58, 60, 18), "dim"],
    [
      `${rounded(-41, -46, 13, 38, 6)}${rounded(28, -46, 13, 38, 6)}${rounded(-26, -28, 52, 18, 7)}M-37-12h6V0h-6zM31-12h6V0h-6z`,
    ],
  ],
  lock: [[LOCK], [SHACKLE, "stroke"]],
  member: [
    [circle(0, 0, 24), "gold"],
    [LOCK, "on-gold"],
    [SHACKLE, "stroke on-gold"],
  ],
  yes: [["M-9 1l6 6 12-14", "stroke"]],
  no: [["M-7-7l14 14m0-14l-14 14", "stroke"]],
  key: [[`${circle(-9, 0, 6)}M-3 0h18v7m-7-7v5`, "stroke"]],
  mail: [[rounded(-21, -15, 42, 30, 5)], ["M-13-7L0 3l13-10", "stroke thin white"]],
  crown: [["M-22 0l-4-26 15 11 11-17 11 17 15-11-4 26z"]],
  database: [["M-80-20v44c0 16 160 16 160 0v-44c0-16-160-16-160 0c0 16 160 16 160 0", "outline thin"]],
  card: [["M-48-18v-4q0-10 10-10h76q10 0 10 10v4zM-48-6h96v28q0 10-10 10h-76q-10 0-10-10zM-36 13v7h30v-7z"]],
  ticket: [["M-30-18h60v12a6 6 0 0 0 0 12v12h-60V6a6 6 0 0 0 0-12zM9-13v6h3v-6zM9-3v6h3v-6zM9 7v6h3V7z"]],
  server: [
    [rounded(-24, -20, 48, 17, 5) + rounded(-24, 3, 48, 17, 5)],
    ["M14-11.5v0m0 23v0", "stroke thick white"],
  ],
};
