// The presenter's second window: what to say, what the room sees, and the time.
// The presenting tab sends all of it.

import { say } from "../dom.js";
import { fill, find } from "../view.js";
import { LANGUAGE, t, translate } from "../words.js";
import { followZoom } from "../zoom.js";
import { onKey } from "./keys.js";

/**
 * @typedef {object} Message
 * @property {ReturnType<typeof import("./slide.js").drawSlide>} [slide] without it, the talk has left
 * @property {number} [startedAt]
 * @property {string} [language] of a page without a slide
 * @property {boolean} [offersTour] whether the screen shows the result of "Show me the race"
 */

const talks = new BroadcastChannel("talk");
/** @type {Message | undefined} */
let last;

/** @param {Message} message */
function show(message) {
  const { language = LANGUAGE } = message.slide ?? message;
  if (language !== LANGUAGE) {
    // Each further message would restart the navigation.
    talks.close();
    return location.replace(`?lang=${language}`);
  }
  if (message.offersTour) return showRace();
  if (!message.slide) {
    find("#key").hidden = true;
    return say(find("#line"), t("The talk is not on the screen."));
  }
  last = message;
  const { texts, picture } = message.slide;
  for (const [selector, words] of Object.entries(texts)) say(find(selector), words);
  find("#key").hidden = !texts["#key span"];
  fill(find("#preview"), [new DOMParser().parseFromString(picture, "image/svg+xml").documentElement]);
  showTime();
}

function showRace() {
  say(find("#question"), t("The race, without and with the lock"));
  say(
    find("#say"),
    t(
      "Both halls get the same buyers, all at the same moment. Each red figure has paid for a seat that another buyer also has. On the left, nothing protects the seats. On the right, a lock makes the buyers take turns. The tour explains why this matters.",
    ),
  );
  say(find("#line"), t("The result of “Show me the race”"));
  say(find("#key span"), t("Start the tour"));
  find("#key").hidden = false;
  for (const part of ["#position", "#preview", "#then", "#room"]) fill(find(part), []);
}

function showTime() {
  if (!last?.slide) return;
  const { from, to, all } = last.slide.minutes;
  const seconds = last.startedAt ? Math.floor((Date.now() - last.startedAt) / 1000) : 0;
  const [late, early] = [seconds / 60 - to, from - seconds / 60].map(Math.floor);
  say(find("#time"), `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")}`);
  say(
    find("#pace"),
    late > 0 ? t("{0} min late", late) : early > 0 ? t("{0} min early", early) : t("On time"),
  );
  say(find("#planned"), t("of {0}:00", all));
}

translate();
followZoom();
talks.addEventListener("message", ({ data }) => data.command || show(data));
onKey((command) => talks.postMessage({ command }));
find("#key").addEventListener("click", () => talks.postMessage({ command: "next" }));
setInterval(showTime, 500);
