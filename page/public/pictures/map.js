// The map of the shop: its three services, their instances, and where the nodes of the lock cluster run.
// A small copy in the corner of a slide says which part the slide is about.

import { t } from "../words.js";
import { arrow, audited, box, disc, group, icon, line, moved, picture, text, widthOf } from "./draw.js";

/**
 * @typedef {"checkout" | "inventory" | "billing" | "cluster"} Place
 * @typedef {{
 *   services: { name: string, instances: { health: string }[] }[],
 *   cluster: { nodes: { hosted_by?: string }[] },
 * }} Topology
 * @typedef {{ eventId: string, sold: number, charged: number, ms: number }} Bought a purchase that has ended,
 *   with its audit
 */

const SERVICES = [
  { name: "checkout", title: "Checkout", task: "takes the order", rows: "orders", x: 248 },
  { name: "inventory", title: "Inventory", task: "counts the seats", rows: "seats", x: 514 },
  { name: "billing", title: "Billing", task: "charges the card", rows: "payments", x: 780 },
];
const TOP = 226;
const WIDTH = 252;
/** The centres of the two instances for which a service has room, from its left edge. */
const INSTANCES = [67, 185];

/** @type {(topology?: Topology, bought?: Bought) => SVGElement} */
export function drawMap(topology, bought) {
  const hosts = topology?.cluster.nodes.map((node) => node.hosted_by) ?? [];
  // The name of a pod can have a prefix, as in shop-inventory-1.
  const isEmbedded =
    hosts.length === SERVICES.length &&
    SERVICES.every(({ name }) => hosts.some((host) => host?.endsWith(`${name}-1`)));
  const instancesOf = (/** @type {string} */ service) =>
    topology?.services.find(({ name }) => name === service)?.instances.length ?? 0;
  return picture(SERVICES.map(({ title, task }) => `${t(title)} ${t(task)}.`).join(" "), [
    ...SERVICES.map((service) => drawService(service, instancesOf(service.name))),
    topology && drawCluster(hosts, isEmbedded),
    text(64, 152, "t24 bold", t("One buyer, no lock")),
    icon("ana", 108, 384, 1.9),
    text(108, 422, "t28 bold middle ana", "Ana"),
    icon("card", 1160, 350, 1.05, "soft"),
    text(1160, 422, "t28 bold middle", t("Bank")),
    drawPurchase(bought),
  ]);
}

/** @type {(service: typeof SERVICES[0], instances: number) => SVGElement} */
const drawService = ({ title, task, rows, x }, instances) =>
  moved(
    x,
    TOP,
    box(0, 0, WIDTH, 292, "outline thin edge", 18),
    text(WIDTH / 2, 42, "t32 bold middle", t(title)),
    text(WIDTH / 2, 72, "t24 middle soft", t(task)),
    ...INSTANCES.slice(0, instances).map((centre, at) =>
      group(
        "",
        line(`M${WIDTH / 2} 130L${centre} 196`, "thin grey"),
        box(centre - 56, 182, 112, 99, "well", 12),
        text(
          centre,
          208,
          "t20 middle",
          at && instances > 2 ? t("{0} more", instances - 1) : t("instance {0}", at + 1),
        ),
        icon("server", centre, 245, 0.9, "grey"),
      ),
    ),
    icon("database", WIDTH / 2, 126, 1, "grey"),
    text(WIDTH / 2, 149, "t24 bold middle", t(rows)),
  );

/**
 * A node is drawn inside an instance only if it runs there.
 * @param {(string | undefined)[]} hosts
 * @param {boolean} isEmbedded
 */
function drawCluster(hosts, isEmbedded) {
  const [left, middle, right] = SERVICES.map(({ x }) => x + (isEmbedded ? INSTANCES[0] : WIDTH / 2));
  const top = TOP + (isEmbedded ? 245 : 296);
  const places = isEmbedded
    ? [left, middle, right]
    : hosts.map((_, at) => middle + 70 * (at - (hosts.length - 1) / 2));
  const where = hosts.includes("last-ticket")
    ? t("Here, all parts run in one process.")
    : isEmbedded
      ? t("They run inside the services.")
      : "";
  return group(
    "",
    line(`M${left} ${top}V536q0 22 22 22H${right - 22}q22 0 22-22V${top}M${middle} ${top}V558`, "thick gold"),
    ...places.map((x) => icon("member", x, isEmbedded ? top : 558, isEmbedded ? 1.2 : 1)),
    text(
      640,
      614,
      "cluster t24 middle ochre",
      `${t("One lock cluster with {0} members.", hosts.length)} ${where}`,
    ),
  );
}

/**
 * Draws the calls of a purchase: dotted until it has happened, and then as a replay.
 * @param {Bought} [bought]
 */
function drawPurchase(bought) {
  const [colour, stroke] = bought ? ["ana", "ana"] : ["soft", "grey dotted"];
  /** @type {(from: number, to: number, y: number, words: string) => SVGElement} */
  const call = (from, to, y, words) => {
    const width = widthOf(words, "t24 bold") + 32;
    return group(
      "",
      line(`M${from} ${TOP - 4}V${y + 20}q0-20 20-20H${to - 20}q20 0 20 20V${TOP - 6}`, stroke),
      line(`M${to - 10} ${TOP - 16}l10 11 10-11`, `${stroke} solid`),
      box(to - 30 - width, y - 19, width, 38, bought ? "ana" : "well", 19),
      text(to - 14 - width, y + 8, `t24 bold ${bought ? "white" : "soft"}`, words),
    );
  };
  /** @type {(x: number, field: "sold" | "charged", words: string) => SVGElement | undefined} */
  const result = (x, field, words) =>
    bought &&
    group(
      "good",
      disc(x, 466, 20, ""),
      icon("yes", x, 466, 1, "white"),
      audited(bought.eventId, field, text(x, 516, "t24 bold middle", t(words, bought[field]))),
    );
  return group(
    bought ? "replay" : "",
    group(
      "",
      arrow(164, 238, 350, stroke),
      text(196, 330, `t24 bold middle ${colour}`, t("Buy")),
      bought && text(1216, 148, "t20 end soft", t("Replay of a real purchase")),
      bought && text(1216, 174, "t20 end soft", t("It took {0} ms", Math.round(bought.ms))),
    ),
    call(390, 660, 188, `1. ${t("Hold a seat")}`),
    group("", call(340, 906, 144, `2. ${t("Charge the card")}`), arrow(1042, 1098, 350, stroke)),
    group("", result(108, "sold", "{0} ticket"), result(1160, "charged", "{0} charge")),
  );
}

/** @param {Place} place */
export function drawSmallMap(place) {
  const title = t(SERVICES.find(({ name }) => name === place)?.title ?? "Lock cluster");
  const signs = [
    icon("ticket", 0, 0, 0.5, "white"),
    icon("seat", 0, 12, 0.29, "white"),
    icon("card", 0, 0, 0.3, "white"),
  ];
  return picture(
    title,
    [
      text(105, 20, "t20 bold middle soft", title),
      icon("person", 12, 60, 0.5, "grey"),
      line("M53 60v12h104V60m-52 0v12", place === "cluster" ? "gold" : "thin edge"),
      ...SERVICES.map(({ name }, at) =>
        moved(
          53 + 52 * at,
          47,
          box(-22, -17, 44, 34, name === place ? "ink" : "edge", 7),
          name === place && signs[at],
        ),
      ),
      place === "cluster" && icon("member", 105, 67, 0.52),
      icon("card", 204, 48, 0.3, "grey"),
    ],
    [0, 0, 220, 80],
  );
}
