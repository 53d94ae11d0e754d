// Keeps a connection to `/v1/stream`. This file is also the shared worker that does so for all tabs.

const MESSAGES = ["open", "error", "topology", "locks", "lab", "cleared", "scene", "round", "sales"];
const RETRY_MS = 1000;

/** @typedef {{ name: string, data?: string }} Message */

/** @type {EventSource | undefined} */
let source;
let retry = 0;

/**
 * Opens a new connection in place of the old one. The server begins with its whole state.
 * @param {string} page
 * @param {(message: Message) => void} deliver
 */
export function connect(page, deliver) {
  disconnect();
  source = new EventSource(`/v1/stream?page=${page}`);
  for (const name of MESSAGES) source.addEventListener(name, ({ data }) => deliver({ name, data }));
  source.addEventListener("error", () => {
    // The browser would not reconnect after an answer such as 503.
    disconnect();
    retry = setTimeout(() => connect(page, deliver), RETRY_MS);
  });
}

export function disconnect() {
  clearTimeout(retry);
  source?.close();
}

if ("onconnect" in self) {
  const tabs = new BroadcastChannel(self.name);
  self.addEventListener("connect", () => connect(self.name, (message) => tabs.postMessage(message)));
}
