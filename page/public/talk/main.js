// Starts the talk, and connects its player with the keys, the address, the shop's stream and the window with the notes.

import { followInvitation } from "../invitation.js";
import { tabStorage } from "../storage.js";
import { disconnect } from "../stream.js";
import { find } from "../view.js";
import { translate } from "../words.js";
import { BEATS } from "./beats/index.js";
import { PAGE, listen } from "./feed.js";
import { onKey } from "./keys.js";
import { Player } from "./player.js";
import { drawSlide } from "./slide.js";

/** A link such as /#money leads to that view of "Explore". */
const VIEWS = /^#(seats|money|log|steps|lab|scores|timeline|cluster|faults|phones)$/;

const notes = new BroadcastChannel("talk");
const player = new Player(redraw);
/** @type {{ visit?: import("./player.js").Visit, startedAt?: number, explains?: boolean }} What outlasts a reload. */
const kept = JSON.parse(tabStorage.getItem("talk") ?? "{}");
/** The beat that the address names. */
let linked = "";
/** @type {string | undefined} The last message about a lab. */
let lab;

function redraw() {
  kept.visit = player.visit;
  kept.startedAt = player.visit.at ? (kept.startedAt ?? Date.now()) : undefined;
  tabStorage.setItem("talk", JSON.stringify(kept));
  if (linked !== player.beat.id) history.replaceState(null, "", `#${(linked = player.beat.id)}`);
  // A page that fills the whole screen is on a projector, and there the presenter explains.
  const explains = kept.explains ?? (!document.fullscreenElement && innerHeight < screen.height);
  find("#explanation").hidden = !explains;
  find("#explain").ariaPressed = String(explains);
  notes.postMessage({ from: PAGE, slide: drawSlide(player), startedAt: kept.startedAt });
}

function followLink() {
  if (VIEWS.test(location.hash)) return location.replace(`/explore${location.search}${location.hash}`);
  linked = "";
  player.open(BEATS.findIndex(({ id }) => `#${id}` === location.hash));
  // The link may have been the presenter's.
  player.connect();
}

/** @type {(name: string, value: any) => void} */
function receive(name, value) {
  if (name === "open") player.connect();
  if (name === "cleared" || (name === "scene" && !value.scene)) player.check();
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

function connectControls() {
  onKey((command) => player[command]());
  notes.addEventListener("message", (/** @type {MessageEvent<{ to?: string, command: import("./keys.js").Command }>} */ { data }) => {
    if (data.to === PAGE) player[data.command]();
  });
  find("#key").addEventListener("click", () => player.next());
  find("#sign-in").addEventListener("click", () => player.connect(true));
  find("#explain").addEventListener("click", () => explain(find("#explanation").hidden));
  find("#full-screen").addEventListener("click", () => (document.fullscreenElement ? document.exitFullscreen() : document.documentElement.requestFullscreen()));
  find("#open-notes").addEventListener("click", () => {
    open(`/notes#${PAGE}`, "notes", "width=1024,height=576");
    explain(false);
  });
  addEventListener("hashchange", followLink);
  addEventListener("resize", redraw);
}

function connectStream() {
  let isListening = false;
  // A browser has only six connections to one server. So a tab in the background keeps one only for a beat in progress.
  const adjust = () => {
    const isNeeded = !document.hidden || Boolean(player.visit.usesStage || player.visit.isMoving);
    if (isNeeded && !isListening) listen(receive);
    if (!isNeeded) disconnect();
    isListening = isNeeded;
  };
  document.addEventListener("visibilitychange", adjust);
  notes.addEventListener("message", adjust);
  // The browser keeps a page that the user has left, with its connection.
  addEventListener("pagehide", () => {
    document.removeEventListener("visibilitychange", adjust);
    disconnect();
    notes.postMessage({ from: PAGE });
  });
  addEventListener("pageshow", (event) => event.persisted && location.reload());
  adjust();
}

function start() {
  const at = Math.max(0, BEATS.findIndex(({ id }) => `#${id}` === location.hash));
  translate();
  if (kept.visit) player.visit = kept.visit;
  // After a reload or a visit to "Explore", the beat continues where it was, unless a move was interrupted.
  // `open` ends what the kept visit has left behind.
  if (kept.visit?.at === at && !kept.visit.isMoving) redraw();
  else player.open(at);
  connectControls();
  connectStream();
  followInvitation(redraw);
}

if (VIEWS.test(location.hash)) followLink();
else start();
