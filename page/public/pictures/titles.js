// The pictures of the first and the last slide, and the invitation for phones.

import { make } from "../dom.js";
import { t } from "../words.js";
import { box, group, icon, line, moved, picture, shape, text, widthOf } from "./draw.js";
import { fitted } from "./fit.js";
import { HALF } from "./half.js";

/** @typedef {import("../invitation.js").Invitation} Invitation */

const ADDRESS_WIDTH = 330;
/** A narrower frame, so that the picture is larger on a phone. */
const WITHOUT_INVITATION = [250, 120, 780, 510];

/**
 * Draws Ana, Ben and the last seat, and the ticket with which phones join.
 * @param {Invitation} invitation
 * @param {number} phones how many have joined
 */
export function drawLobby(invitation, phones) {
  const words = t("One ticket. Two buyers. The same instant.");
  const invites = invitation.isReachable;
  const middle = invites ? 434 : 640;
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
  return picture(
    `${words} ${t("Phones: {0}", phones)}`,
    [
      text(middle, 178, "t32 bold middle soft", words),
      moved(
        middle,
        0,
        shape("path", { d: "M-44 216h88l126 346H-170z", class: "well dim" }),
        shape("ellipse", { cy: 562, rx: 170, ry: 30, class: "edge" }),
        icon("seat", 0, 568, 2.6),
        buyer("ana", -292, "Ana"),
        buyer("ben", 292, "Ben"),
      ),
      invites && moved(856, 140, drawInvitation(invitation, phones)),
    ],
    invites ? undefined : WITHOUT_INVITATION,
  );
}

/** @type {(invitation: Invitation, phones: number) => SVGElement} Fills one half of a light slide. */
export const drawInvitationHalf = (invitation, phones) =>
  group(
    "invitation",
    box(0, 0, HALF.width, HALF.height, "soft", 20),
    shape("g", { transform: "translate(117 18) scale(0.92)" }, drawInvitation(invitation, phones)),
  );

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

/**
 * Draws the cards of the last slide. They are HTML, so that a visitor can follow a link and copy a command.
 * @param {string[][]} rows three, with a heading and a sentence each
 * @returns {HTMLElement}
 */
export function drawNextSteps(rows) {
  /** @param {string[]} lines */
  const commands = (...lines) => lines.map((line) => make("code", { translate: "no" }, line));
  const ways = [
    [make("a", { href: `/explore${location.search}#steps` }, t("Open “Step by step”"))],
    commands("cargo run -- workshop", "docker compose run --rm workshop"),
    commands("cargo run --bin loadtest -- race --help", "docker compose run --rm loadtest race --help"),
  ];
  const cards = rows.map(([heading, sentence], at) =>
    make("li", {}, make("b", {}, heading), make("p", {}, sentence), make("div", {}, ...ways[at])),
  );
  return make("ul", { class: "next-steps" }, ...cards);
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
