// Keeps a connection to `/v1/stream`. This file is also the shared worker that does so for all tabs.

const MESSAGES = ["open", "error", "alive", "topology", "locks", "lab", "cleared", "scene", "round", "sales", "audience"];
const RETRY_MS = 1000;
/** The server sends `alive` once per second. After this time without it, the page's data counts as old. */
const SILENT_MS = 3000;
/** A paused shop continues on the same connection. One that the network has lost must be replaced. */
const DEAD_MS = 12_000;

/** @typedef {{ name: string, data?: string }} Message */

/** @type {EventSource | undefined} */
let source;
let retry = 0;
let watchdog = 0;

/**
 * Opens a new connection in place of the old one. The server begins with its whole state.
 * @param {string} page
 * @param {(message: Message) => void} deliver
 */
export function connect(page, deliver) {
  disconnect();
  source = new EventSource(`/v1/stream?page=${page}`);
  let isSilent = false;
  const watch = () => {
    clearTimeout(watchdog);
    clearTimeout(retry);
    watchdog = setTimeout(() => {
      isSilent = true;
      deliver({ name: "error" });
      retry = setTimeout(() => connect(page, deliver), DEAD_MS);
    }, SILENT_MS);
  };
  watch();
  source.addEventListener("alive", () => {
    if (isSilent) deliver({ name: "open" });
    isSilent = false;
    watch();
  });
  for (const name of MESSAGES) source.addEventListener(name, ({ data }) => deliver({ name, data }));
  source.addEventListener("error", () => {
    // The browser would not reconnect after an answer such as 503.
    disconnect();
    retry = setTimeout(() => connect(page, deliver), RETRY_MS);
  });
}

export function disconnect() {
  clearTimeout(watchdog);
  clearTimeout(retry);
  source?.close();
}

if ("onconnect" in self) {
  const tabs = new BroadcastChannel(self.name);
  self.addEventListener("connect", () => connect(self.name, (message) => tabs.postMessage(message)));
}
