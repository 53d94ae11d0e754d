// Starts the talk, and connects its player with the keys, the address, the shop's stream and the window with
// the notes.

import { followInvitation } from "../invitation.js";
import { disconnect } from "../stream.js";
import { find, joinDoubleClicks, onPress } from "../view.js";
import { translate } from "../words.js";
import { fillsScreen, followZoom } from "../zoom.js";
import { BEATS } from "./beats/index.js";
import { PAGE, listen, setPage } from "./feed.js";
import { onKey } from "./keys.js";
import { Player } from "./player.js";
import { showRace } from "./race.js";
import { INTERRUPTED } from "./shop.js";
import { drawSlide, drawStandby } from "./slide.js";
import * as tabs from "./tabs.js";

/** @typedef {import("./keys.js").Command} Command */

/** A link such as /#money leads to that view of "Explore". */
const VIEWS = /^#(seats|money|log|steps|lab|scores|timeline|cluster|faults|phones)$/;
/** This link leads to the step at which the talk was last shown, in whichever tab. */
const CONTINUE = "#continue";

const notes = new BroadcastChannel("talk");
/** @type {Player | undefined} Only the presenting tab has one. */
let player;
let kept = tabs.readOwn();
let isListening = false;
/** The beat that the address names. */
let linked = "";
/** @type {string | undefined} The last message about a lab. */
let lab;

const linkedBeat = () => BEATS.findIndex(({ id }) => `#${id}` === location.hash);

function redraw() {
  if (!player) return;
  kept.visit = player.visit;
  // The timer keeps running on the title, to which a presenter may return for its QR code.
  if (player.visit.at) kept.startedAt ??= Date.now();
  tabs.save(PAGE, kept);
  if (linked !== player.beat.id) history.replaceState(null, "", `#${(linked = player.beat.id)}`);
  // A page that fills the whole screen is on a projector, and there the presenter explains.
  const explains = kept.explains ?? !fillsScreen();
  find("#explanation").hidden = !explains;
  find("#explain").ariaPressed = String(explains);
  notes.postMessage({ slide: drawSlide(player), startedAt: kept.startedAt });
}

function followLink() {
  if (VIEWS.test(location.hash)) return location.replace(`/explore${location.search}${location.hash}`);
  linked = "";
  player?.open(linkedBeat());
  // The link may have been the presenter's.
  player?.connect();
}

/** @type {(name: string, value: any) => void} */
function receive(name, value) {
  if (!player) return;
  if (name === "open") player.connect();
  if (name === "cleared" || (name === "scene" && !value.scene)) player.check();
  if (name === "alive") player.reread();
  if (name === "lab") {
    const isNew = value && lab !== undefined && lab !== JSON.stringify(value);
    lab = JSON.stringify(value);
    // A lab that starts in a terminal takes over the projector, unless the talk has begun.
    if (isNew && !player.visit.at) location.assign(`/explore${location.search}#lab`);
  }
  if (["open", "error", "alive", "audience", "sales"].includes(name)) redraw();
}

/** @param {boolean} explains */
function explain(explains) {
  kept.explains = explains;
  redraw();
}

function enterFullScreen() {
  // The browser refuses if the key was pressed in the window with the notes.
  document.documentElement.requestFullscreen?.().catch(() => {});
}

/** @param {Command} command */
function obey(command) {
  if (command === "start") enterFullScreen();
  const black = find("#black");
  if (!player) {
    if (command === "next") takeOver();
  } else if (command === "black" || !black.hidden) {
    // The key that ends the black screen takes no step, because the room has not seen the slide.
    black.hidden = !black.hidden;
    redraw();
  } else if (command !== "start" && command !== "other") {
    if (command === "repeat" && !player.visit.at) kept.startedAt = undefined;
    player[command]();
  }
}

function connectControls() {
  onKey(obey);
  joinDoubleClicks();
  notes.addEventListener("message", (/** @type {MessageEvent<{ command?: Command }>} */ { data }) => {
    // If the presenting tab was closed, a key in the notes lets this tab take over.
    if (data.command && (player || !tabs.isTaken())) obey(data.command);
    adjustStream();
  });
  find("#key").addEventListener("click", () => obey("next"));
  onPress(find("#show-race"), () => player?.leaveWith(showRace));
  find("#black").addEventListener("click", () => obey("black"));
  find("#sign-in").addEventListener("click", () => player?.connect(true));
  find("#explain").addEventListener("click", () => explain(Boolean(find("#explanation").hidden)));
  find("#full-screen").addEventListener("click", () => {
    if (document.fullscreenElement) document.exitFullscreen();
    else enterFullScreen();
  });
  find("#open-notes").addEventListener("click", () => {
    open("/notes", "notes", "width=1024,height=576");
    explain(false);
  });
  addEventListener("hashchange", followLink);
  addEventListener("resize", redraw);
}

/** A browser has only six connections to one server. So a hidden tab keeps one only during a beat. */
function adjustStream() {
  const isNeeded = Boolean(player && (!document.hidden || player.visit.usesStage || player.visit.isMoving));
  if (isNeeded && !isListening) listen(receive);
  if (!isNeeded) disconnect();
  isListening = isNeeded;
}

/** @param {number} at the beat to show */
function present(at) {
  tabs.claim(standBy);
  linked = "";
  lab = undefined;
  player = new Player(redraw);
  if (kept.visit) player.visit = kept.visit;
  if (player.visit.isMoving) Object.assign(player.visit, { isMoving: false, trouble: INTERRUPTED });
  // After a reload or a visit to "Explore", the beat continues where it was. `open` ends what the kept visit
  // has left behind.
  if (kept.visit?.at === at) redraw();
  else player.open(at);
  adjustStream();
}

function takeOver() {
  const record = tabs.readRecord();
  if (record) {
    // Under the same name, the shop keeps the beat's poll, faults and waiting requests.
    setPage(record.page);
    kept = record.kept;
  }
  present(kept.visit?.at ?? 0);
}

function stopPresenting() {
  player?.stop();
  player = undefined;
  adjustStream();
}

function standBy() {
  stopPresenting();
  history.replaceState(null, "", CONTINUE);
  drawStandby();
}

/** The browser keeps a page that the user has left, with its connection. */
function leave() {
  if (!player) return;
  stopPresenting();
  tabs.release();
  notes.postMessage({});
}

function start() {
  translate();
  followZoom();
  if (tabs.isTaken()) standBy();
  else if (location.hash === CONTINUE && kept.visit) takeOver();
  else present(Math.max(0, linkedBeat()));
  connectControls();
  document.addEventListener("visibilitychange", adjustStream);
  addEventListener("pagehide", leave);
  addEventListener("pageshow", (event) => event.persisted && location.reload());
  followInvitation(redraw);
}

if (VIEWS.test(location.hash)) followLink();
else start();
