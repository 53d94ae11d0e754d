// The page for the phones in the room. It reads the shop, and shows one thing at a time.
//
// That is the newest of three: the poll, the vote on a scene, and the sale to the room. What was replaced
// once does not come back. All times are the shop's, so a phone's own clock may be wrong.
//
// This file and all that it imports must run on iOS 15.0. page/tests/devices.test.mjs lists what is missing
// there.
//
// benchmarks/phones makes the same requests at the same intervals. Change both together.

import { say } from "../dom.js";
import { find, whileShown } from "../view.js";
import { t, translate } from "../words.js";
import { awaitedResult, fromPoll, fromScene, marksAt, score, sendAnswer } from "./answers.js";
import { PHONE, read, recall, remember } from "./device.js";
import { Purchase } from "./purchase.js";
import { showQuestion } from "./question.js";
import { showSale } from "./sale.js";
import { showScreen, sign } from "./screen.js";

const POLL_EVERY_MS = 1000;
const OTHERS_EVERY_MS = 2000;

let phones = 0;
/** The shop's time at the last reading of the room. */
let now = NaN;
/** @type {import("./answers.js").Question | undefined} */
let poll;
/** @type {import("./answers.js").Question | undefined} */
let vote;
/** @type {{ room: import("./sale.js").Room, purchase: Purchase, since: number } | undefined} */
let sale;
/**
 * Why the last reading has failed: empty if it has not, missing before the first.
 * @type {{ audience?: string, room?: string }}
 */
const failures = {};

/** @type {() => number} */
const newestShown = () => recall("newest shown") ?? 0;

/** @type {<T extends { since: number }>(thing: T | undefined) => T | undefined} */
const unlessReplaced = (thing) => (thing && thing.since >= newestShown() ? thing : undefined);

const currentQuestion = () => unlessReplaced(poll) ?? unlessReplaced(vote);

async function readAudience() {
  // The result may have come and gone while this phone's screen was locked.
  const awaited = awaitedResult();
  const query = awaited ? `&answered=${encodeURIComponent(awaited)}` : "";
  const { ok, body, words } = await read(`/v1/audience?phone=${PHONE}${query}`);
  failures.audience = words;
  if (!ok) return show();
  if (body.result) score(body.result);
  phones = body.phones;
  poll = body.poll ? fromPoll(body.poll) : undefined;
  show();
  const question = currentQuestion();
  if (question) sendAnswer(question, show);
}

async function readScene() {
  const { ok, body } = await read("/v1/scene");
  // The scenes of the talk have no vote, because they answer its polls.
  if (ok) vote = body.scene?.has_vote ? fromScene(body.scene) : undefined;
  show();
}

async function readRoom() {
  const { ok, body: room, words } = await read("/v1/room");
  failures.room = words;
  if (!ok) return show();
  now = Date.parse(room.read_at);
  const since = Date.parse(room.event?.created_at);
  // After a restart, the box office cannot tell whether its last sale has ended. So only the phones that were
  // still in that sale continue it.
  const isOver = since < Date.parse(room.cleared_at) && room.event.id !== recall("sale");
  if (room.event && !isOver) {
    const purchase =
      sale && sale.room.event.id === room.event.id
        ? sale.purchase
        : new Purchase(room.event.id, show, readRoom);
    sale = { room, purchase, since };
  } else sale = undefined;
  remember("sale", sale?.room.event.id ?? null);
  await unlessReplaced(sale)?.purchase.refresh(room.event.available > 0);
  show();
}

function show() {
  if (failures.audience === undefined) return;
  const newest = Math.max(...[poll, vote, sale].map((thing) => thing?.since ?? 0));
  if (newest > newestShown()) remember("newest shown", newest);
  const asked = currentQuestion();
  const offered = unlessReplaced(sale);
  // A question needs only the box office.
  const failure = failures.audience || (!asked && (failures.room || offered?.purchase.failure)) || "";
  say(find("#notice"), failure);
  if (asked) showQuestion(asked, show);
  else if (offered) showSale(offered.room, offered.purchase, !failure);
  else if (failures.room !== undefined) showLobby();
}

function showLobby() {
  say(find("#lobby h1"), t(failures.audience ? "Connecting…" : "You have joined"));
  say(find("#phones"), failures.audience ? "" : t("Phones in the room: {0}", phones));
  const marks = marksAt(now);
  say(
    find("#total"),
    marks.length ? t("Your score: {0} of {1}", marks.filter(Boolean).length, marks.length) : "",
  );
  showScreen("lobby");
}

translate();
// The talk would take a guest out of the game, and ask for the presenter's token.
find("#back").hidden = location.hash !== "#from-talk";
find("#lobby .emblem").append(sign("ticket"));
// Separate loops, so that a slow inventory delays no question.
whileShown(document.body, POLL_EVERY_MS, readAudience);
whileShown(document.body, OTHERS_EVERY_MS, readScene);
whileShown(document.body, OTHERS_EVERY_MS, readRoom);
