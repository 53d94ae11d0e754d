// The lock cluster: its members, their connections, and the last entries of each member's log.
//
// Three members stand in a triangle. Other clusters, and narrow screens, get a list. Raft's messages are not
// recorded, so an envelope stands for a copy that a follower has reported. `log/watch.js` makes the view.

import { t } from "../words.js";
import { arrow, box, disc, group, icon, line, moved, picture, shape, text, widthOf } from "./draw.js";
import { LOG_WIDTH, describeRow, drawLog, heightOf } from "./raft-log.js";

/**
 * @typedef {import("./raft-log.js").Row} Row
 * @typedef {{ id: number, role: string, term?: number, rows?: Row[] }} Member its role is one of `ROLES`, or
 *   empty if nothing is known
 *
 * @typedef {object} View
 * @property {number | null} leader null unless a leader has a majority
 * @property {number[]} isolated
 * @property {import("../verdicts.js").Majority} majority
 * @property {"none" | "unknown" | "stuck" | "replaced"} fate of the entry that the first member could not
 *   commit
 * @property {number} voters
 * @property {Member[]} members the first one stands at the top
 */

/** @type {Record<string, string>} */
const ROLES = {
  leader: "Leader",
  lone: "Lone leader",
  old: "Old leader",
  follower: "Follower",
  candidate: "Candidate",
  learner: "Learner",
  removed: "Removed",
  stopped: "Stopped",
  silent: "No answer",
};
/** @type {Member[]} */
const UNKNOWN = [1, 2, 3].map((id) => ({ id, role: "" }));
/** The centre of each member, and the corner of its log. */
const PLACES = [
  { x: 640, y: 222, log: [738, 164] },
  { x: 484, y: 506, log: [82, 430] },
  { x: 796, y: 506, log: [890, 430] },
];
const CUT_Y = 356;
const ENVELOPE_Y = 326;

/**
 * @param {View | undefined} view
 * @param {{ isNarrow?: boolean }} [screen]
 */
export function drawRaft(view, { isNarrow } = {}) {
  const members = view?.members ?? UNKNOWN;
  if (isNarrow || members.length !== 3) {
    return drawList(members, view, isNarrow ? 1 : Math.min(members.length, 3));
  }
  return picture(describe(view), [
    box(64, 126, 1152, 496, "outline thin edge", 20),
    view?.isolated.includes(members[0].id) && view.fate !== "replaced" && drawCut(),
    ...[
      [0, 1],
      [0, 2],
      [1, 2],
    ].map(([from, to]) => drawLink(from, to, view)),
    ...members.map((member, at) => drawMember(member, at, view)),
    view && moved(640, 432, drawMajority(view)),
  ]);
}

/** @type {(members: Member[], view: View | undefined, columns: number) => SVGElement} */
function drawList(members, view, columns) {
  const cellWidth = LOG_WIDTH + 24;
  const cellHeight = 84 + Math.max(44, ...members.map(({ rows = [] }) => heightOf(rows)));
  const width = columns * cellWidth + 24;
  const height = Math.ceil(members.length / columns) * cellHeight + 104;
  const cells = members.map((member, at) =>
    moved(
      24 + (at % columns) * cellWidth,
      100 + Math.floor(at / columns) * cellHeight,
      shape(
        "g",
        { "data-node": member.id, "data-role": member.role },
        shape("g", { transform: "translate(24 40) scale(0.5)" }, drawBadge(member, view)),
        text(60, 34, "t24 bold", titleOf(member, view)),
        text(60, 59, "t20 soft", captionOf(member, view)),
        moved(0, 72, drawLog(member.rows, countedOf(view))),
      ),
    ),
  );
  const card = box(2, 2, width - 4, height - 4, "outline thin edge", 20);
  return picture(
    describe(view),
    [card, view && moved(width / 2, 56, drawMajority(view)), ...cells],
    [0, 0, width, height],
  );
}

/** @type {(member: Member, at: number, view?: View) => SVGElement} */
function drawMember(member, at, view) {
  const {
    x,
    y,
    log: [logX, logY],
  } = PLACES[at];
  const title = titleOf(member, view);
  const caption = captionOf(member, view);
  const label = at
    ? [text(x, y + 73, "t24 bold middle", title), text(x, y + 99, "t20 soft middle", caption)]
    : [text(x - 68, y - 5, "t28 bold end", title), text(x - 68, y + 26, "t24 soft end", caption)];
  return shape(
    "g",
    { "data-node": member.id, "data-role": member.role },
    moved(x, y, drawBadge(member, view)),
    ...label,
    moved(
      logX,
      logY,
      text(0, -10, "t20 soft", t("its log")),
      drawLog(member.rows, countedOf(view), at === 0),
    ),
  );
}

/** @type {(member: Member, view?: View) => SVGElement} A member that believes that it leads has a crown. */
function drawBadge({ id, role }, view) {
  const isOut = view?.majority.out.includes(id);
  return group(
    "",
    disc(0, 0, 45, !view ? "outline dashed grey" : isOut ? "edge" : "gold"),
    icon("lock", 0, 0, 1.9, !view || isOut ? "soft" : "on-gold"),
    ["leader", "lone", "old"].includes(role) &&
      icon("crown", 0, -51, 0.85, role === "leader" ? "ink" : "grey"),
  );
}

function drawCut() {
  const words = t("Network cut");
  const width = widthOf(words, "t24 bold") + 44;
  const band = `M65 ${CUT_Y - 5}${"l23-11 23 11".repeat(25)}v21${"l-23-11-23 11".repeat(25)}z`;
  return group(
    "",
    shape("path", { d: band, class: "edge" }),
    box(82, CUT_Y - 21, width, 42, "ink", 21),
    text(82 + width / 2, CUT_Y + 8, "t24 bold white middle", words),
  );
}

/**
 * Draws the connection between the members at two places.
 * @type {(from: number, to: number, view?: View) => SVGElement}
 */
function drawLink(from, to, view) {
  const a = PLACES[from];
  const b = PLACES[to];
  const isLevel = a.y === b.y;
  // A sloping link ends beside the centre of the lower member, to leave room for a crown.
  const endX = isLevel ? b.x : b.x + 14 * Math.sign(a.x - b.x);
  const path = `M${a.x} ${a.y}L${endX} ${b.y}`;
  if (!view) return line(path, "dotted grey");
  const ends = [view.members[from], view.members[to]];
  const isCut = ends.some(({ id }) => view.majority.out.includes(id));
  const part = isLevel ? 0.5 : ((isCut ? CUT_Y : ENVELOPE_Y) - a.y) / (b.y - a.y);
  const x = a.x + part * (endX - a.x);
  const y = a.y + part * (b.y - a.y);
  if (isCut) {
    return shape(
      "g",
      { "data-link": "cut" },
      line(path, "dotted grey"),
      disc(x, y, 19, "ink"),
      icon("no", x, y, 1, "white"),
    );
  }
  const counted = countedOf(view);
  const sender = ends.findIndex(({ id }) => id === view.leader);
  const isCopied =
    sender >= 0 &&
    ends.every(({ rows }) =>
      rows?.some(({ index, state }) => index === counted?.index && state === "committed"),
    );
  const degrees = (Math.atan2(b.y - a.y, endX - a.x) * 180) / Math.PI + 180 * sender;
  // On the right, the first member's log leaves no room for a word.
  const label = isLevel
    ? text(0, 40, "t20 bold middle", t("a copy"))
    : to === 1 && text(-32, 7, "t20 bold end", t("a copy"));
  const envelope = group(
    "good",
    shape("g", { transform: `rotate(${degrees})` }, arrow(0, 46, 0, "thick")),
    icon("mail", 0, 0),
    label,
  );
  return shape("g", { "data-link": "open" }, line(path, "thick gold"), isCopied && moved(x, y, envelope));
}

/** @type {(view: View) => SVGElement} */
function drawMajority(view) {
  const { state, count } = view.majority;
  const [look, words] = {
    majority: ["good", countedOf(view)?.copies === count ? "copies: it counts" : "a majority"],
    electing: ["ochre", "electing a leader…"],
    lost: ["bad", "no majority"],
  }[state];
  return shape(
    "g",
    { "data-majority": state },
    text(0, 0, `t46 bold middle ${look}`, t("{0} of {1}", count, view.voters)),
    text(0, 29, `t20 bold middle ${look}`, t(words)),
  );
}

/**
 * Returns the focal point: the leader's newest grant, if a majority has reported it.
 * @type {(view?: View) => Row | undefined}
 */
function countedOf(view) {
  const row = view?.members
    .find(({ id }) => id === view.leader)
    ?.rows?.filter(({ kind }) => kind === "grant")
    .at(-1);
  return view && row && !row.folded && 2 * row.copies > view.voters ? row : undefined;
}

/** @type {(member: Member, view?: View) => boolean} */
const hasSteppedDown = (member, view) =>
  member === view?.members[0] && view.fate !== "none" && member.role === "follower";

/** @type {(member: Member, view?: View) => string} */
function titleOf(member, view) {
  if (!view) return t("Member");
  if (member.role === "leader" && member !== view.members[0]) return t("New leader");
  return t(ROLES[hasSteppedDown(member, view) ? "old" : member.role]);
}

/** @type {(member: Member, view?: View) => string} */
function captionOf(member, view) {
  if (!view) return "";
  if (view.isolated.includes(member.id)) return t("Member {0}, alone", member.id);
  return t(hasSteppedDown(member, view) ? "Member {0}, now a follower" : "Member {0}", member.id);
}

/** @type {(view?: View) => string} */
function describe(view) {
  if (!view) return t("The lock cluster has reported nothing.");
  const {
    majority: { state, count },
    voters,
    members,
  } = view;
  const verdict = {
    majority: "majority: {0} of {1}",
    electing: "electing a leader…",
    lost: "no majority: {0} of {1}",
  }[state];
  const logs = members.map((member) =>
    [captionOf(member, view), titleOf(member, view), ...(member.rows ?? []).map(describeRow)].join("; "),
  );
  return [t(verdict, count, voters), ...logs].join(". ");
}
