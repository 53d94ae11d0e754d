// The pictures of the first and the last slide.

import { t } from "../words.js";
import { box, group, icon, line, moved, picture, shape, text, widthOf } from "./draw.js";
import { fitted } from "./fit.js";

/** @typedef {import("../invitation.js").Invitation} Invitation */

const ADDRESS_WIDTH = 330;

/**
 * Draws Ana, Ben and the last seat, and the ticket with which phones join.
 * @param {Invitation} invitation
 * @param {number} phones how many have joined
 */
export function drawLobby(invitation, phones) {
  const words = t("One seat. Two buyers. The same instant.");
  const invites = invitation.isReachable;
  /** @type {(name: "ana" | "ben", x: number, words: string) => SVGElement} */
  const buyer = (name, x, words) =>
    moved(
      x,
      0,
      box(-78, 296, 156, 52, name, 26),
      shape("path", { d: "M-10 347l10 13 10-13z", class: name }),
      text(0, 332, "t28 bold middle white", t("Buy!")),
      icon(name, 0, 558, 3.6),
      text(0, 600, `t32 bold middle ${name}`, words),
    );
  return picture(`${words} ${t("Phones: {0}", phones)}`, [
    text(64, 178, "t32 bold soft", words),
    moved(
      invites ? 434 : 640,
      0,
      shape("path", { d: "M-44 216h88l126 346H-170z", class: "well dim" }),
      shape("ellipse", { cy: 562, rx: 170, ry: 30, class: "edge" }),
      icon("seat", 0, 568, 2.6),
      buyer("ana", -292, "Ana"),
      buyer("ben", 292, "Ben"),
    ),
    invites
      ? moved(856, 140, drawInvitation(invitation, phones))
      : text(1216, 176, "t20 end soft", t("Phones can play along: see docs/demo.md")),
  ]);
}

/** @type {(invitation: Invitation, phones: number) => SVGElement} */
function drawInvitation({ address, qrCode }, phones) {
  const lines = breakAddress(address);
  const size = 344 - 24 * lines.length;
  return group(
    "day",
    group(
      "ink",
      shape("path", {
        d: "M20 0h320q20 0 20 20v370a16 16 0 0 0 0 32v44q0 20-20 20H20q-20 0-20-20v-44a16 16 0 0 0 0-32V20q0-20 20-20z",
        class: "white",
      }),
      shape("image", { href: qrCode, x: 180 - size / 2, y: 46, width: size, height: size }),
      text(180, 48, "t32 bold middle", t("Play along")),
      group(
        "address",
        ...lines.map((words, at) =>
          fitted(180, 62 + size + 24 * at, ADDRESS_WIDTH, lines.length > 1 ? 20 : 24, "middle", words),
        ),
      ),
      line("M30 406h300", "thin grey dashed"),
      text(180, 462, "joined t46 bold middle", t("{0} joined", phones)),
    ),
  );
}

/**
 * The name of a tunnel needs several lines. They begin at a dot or a hyphen, if possible.
 * @type {(address: string) => string[]}
 */
function breakAddress(address) {
  const fits = (/** @type {string} */ words) => widthOf(words, "t20") <= ADDRESS_WIDTH;
  const lines = [""];
  for (const part of address.split(/(?=[.-])/).flatMap((part) => (fits(part) ? part : [...part]))) {
    lines.push(fits(lines.at(-1) + part) ? lines.pop() + part : part);
  }
  return lines;
}

/** @param {string[][]} rows three, with a heading and a sentence each */
export function drawList(rows) {
  return picture(
    rows.flat().join(" "),
    rows.map(([heading, sentence], at) =>
      moved(
        0,
        154 + 160 * at,
        box(64, 0, 1152, 144, "well", 20),
        text(116, 95, "t64 bold middle soft", String(at + 1)),
        text(172, 66, "t46 bold", heading),
        text(172, 110, "t28", sentence),
      ),
    ),
  );
}

/**
 * @param {string[][]} rows the protection that every shop needs, and two additions to it; each has a heading
 *   and two sentences
 */
export function drawAdvice(rows) {
  const icons = [
    icon("key", 1160, 44, 1.9),
    icon("server", 1160, 44, 1.3, "grey"),
    icon("member", 1160, 44, 1.3),
  ];
  return picture(
    rows.flat().join(" "),
    rows.map(([heading, first, second], at) =>
      moved(
        0,
        144 + 162 * at,
        box(64, 0, 1152, 152, at ? "stroke thin grey" : "well", 20),
        text(116, 99, "t64 bold middle soft", String(at + 1)),
        text(172, 54, "t46 bold", heading),
        text(172, 96, "t28", first),
        text(172, 132, "t28", second),
        icons[at],
      ),
    ),
  );
}
