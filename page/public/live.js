// Live updates from the box office.
//
// A browser has only six connections to one server. If each tab kept one for its stream, the buttons of six
// tabs would have none. So all tabs share one stream, which ends with the last tab. The box office then
// removes this page's faults and scene.

import { freshKey } from "./api.js";
import { browserStorage } from "./storage.js";
import { connect, disconnect } from "./stream.js";

/** The name of this browser's page, for `?page=`. */
export const PAGE = browserStorage.getItem("page") ?? freshKey();
browserStorage.setItem("page", PAGE);

/** @type {[string, (data: any) => void][]} */
const handlers = [];

/**
 * Calls `handler` for each message of this name. After a reconnection, messages come again.
 * @param {string} name
 * @param {(data: any) => void} handler
 */
export function on(name, handler) {
  handlers.push([name, handler]);
}

/** Whether messages have stopped arriving, so that the page may be missing sales. */
export let isLost = false;

/** @param {import("./stream.js").Message} message */
function deliver({ name, data }) {
  isLost = name === "error";
  const value = data && JSON.parse(data);
  for (const [wanted, handler] of handlers) if (wanted === name) handler(value);
}

/** Starts to receive messages. */
export function start() {
  if ("SharedWorker" in window) {
    const channel = new BroadcastChannel(PAGE);
    channel.addEventListener("message", ({ data }) => deliver(data));
    // After Back, a kept page would get the messages that it has missed, and act on them before its reload.
    addEventListener("pagehide", () => channel.close());
    new SharedWorker("/assets/stream.js", { type: "module", name: PAGE }).addEventListener("error", () =>
      connect(PAGE, deliver),
    );
  } else connect(PAGE, deliver);
  // The browser keeps a page that the user has left, with its connection.
  addEventListener("pagehide", disconnect);
  addEventListener("pageshow", (event) => event.persisted && location.reload());
}
