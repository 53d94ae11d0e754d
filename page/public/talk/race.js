// "Show me the race": the short way from the first slide to the two halls of "Explore".
//
// The slide starts the rounds, and "Explore" only shows them. So no link and no reload can start a round.

import { LOCK_ALONE, forSeats } from "../strategies.js";
import { LANGUAGE } from "../words.js";
import { commandOf } from "./keys.js";
import { isTaken } from "./tabs.js";

const TELL_NOTES_MS = 1000;

/** @param {import("./shop.js").Shop} shop */
export async function showRace(shop) {
  // A fault that is left over would change the result.
  await shop.call("DELETE", "/v1/stage");
  await shop.startRound({ strategy: "none", then: forSeats(LOCK_ALONE), capacity: 10, buyers: 100 });
  if (!shop.isLeft) location.assign(`/explore${location.search}#race`);
}

/**
 * Runs in "Explore". While it shows the result, the keys of the talk start the tour, return to the title
 * or blank the screen, there and in the window with the notes.
 * @param {() => void} saveResult
 */
export function offerTour(saveResult) {
  const notes = new BroadcastChannel("talk");
  const isOffered = () => location.hash === "#race";
  const tellNotes = () => isTaken() || notes.postMessage({ offersTour: isOffered(), language: LANGUAGE });
  /** @param {import("./keys.js").Command} [command] */
  const obey = (command) => {
    if (!isOffered() || !command) return false;
    const { classList } = document.documentElement;
    // As on a slide, the key that ends the black screen takes no step.
    if (command === "black" || classList.contains("black")) {
      classList.toggle("black");
      return true;
    }
    if (!["next", "skip", "back"].includes(command)) return false;
    saveResult();
    location.assign(`/${location.search}#${command === "back" ? "opening" : "purchase"}`);
    return true;
  };
  addEventListener("keydown", (event) => {
    // Shift with an arrow key selects text.
    if (isOffered() && !event.shiftKey && !event.repeat && obey(commandOf(event))) event.preventDefault();
  });
  // While another tab presents, the keys in the notes are meant for that tab.
  notes.addEventListener("message", ({ data }) => isTaken() || obey(data.command));
  addEventListener("click", () => document.documentElement.classList.remove("black"));
  addEventListener("hashchange", tellNotes);
  // The notes may be opened or reloaded later.
  const timer = setInterval(() => isOffered() && tellNotes(), TELL_NOTES_MS);
  // After Back, a kept page would obey the keys that it has missed.
  addEventListener("pagehide", () => {
    clearInterval(timer);
    notes.close();
  });
  tellNotes();
}
