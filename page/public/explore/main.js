// "Explore": the page behind the talk. Starts the views, and shows the one that the address names.

// First, because the views translate some of their words while they load.
import "./spanish.js";

import { refuseSeparators, switchTheme } from "../dom.js";
import * as faults from "../faults.js";
import * as seats from "../stage.js";
import { find, joinDoubleClicks, whileShown } from "../view.js";
import { translate } from "../words.js";
import { followZoom } from "../zoom.js";
import * as audit from "./audit.js";
import * as buy from "./buy.js";
import * as distance from "./distance.js";
import * as events from "./events.js";
import { explainRefusals } from "./forms.js";
import * as log from "./log.js";
import * as money from "./money.js";
import * as steps from "./steps.js";

const FAULTS_REFRESH_MS = 2000;

function showView() {
  const { hash } = location;
  for (const menu of ["#views", "#tabs"]) {
    const links = [...find(menu).querySelectorAll("a")];
    const chosen = links.find((link) => link.hash === hash) ?? (menu === "#views" && links[0]);
    for (const link of links) {
      find(link.hash).hidden = link !== chosen;
      link.ariaCurrent = String(link === chosen);
    }
  }
  // "Show me the race" leads to the view "Seats" without its controls.
  document.body.classList.toggle("result-only", hash === "#race");
  // The view "Locks" is the panel "Lock cluster" in full size.
  find(hash === "#lock" ? "#lock .halves" : "#cluster").append(find("#members"), find("#queues"));
  faults.refresh();
  seats.showPanel();
  if (hash === "#sale" || hash === "#audit") events.refresh();
  audit.followView(hash);
}

/** Enlarged text has no room in two columns. */
function reflowWhenZoomed() {
  const styles = /** @type {HTMLLinkElement} */ (find("#narrow"));
  const smallWindows = styles.media;
  followZoom((zoom) => {
    styles.media = zoom > 1 ? "all" : smallWindows;
  });
}

translate();
switchTheme();
reflowWhenZoomed();
refuseSeparators();
joinDoubleClicks();
explainRefusals();
for (const part of [faults, distance, money, log, steps, events, buy, audit, seats]) part.start();
// The footer shows the shop's faults in every view. Any browser can set one, and the stream does not tell.
whileShown(document.body, FAULTS_REFRESH_MS, faults.refresh);
find(".skip").addEventListener("click", () => find("main").focus());
addEventListener("hashchange", showView);
showView();
