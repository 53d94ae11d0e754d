// Keeps a connection to `/v1/stream`. This file is also the shared worker that does so for all tabs.
//
// Some proxies forward a response only when it is complete, or when their buffer is full. So if the stream is
// silent, the page also asks for a short stream, which ends after half a second. If that one arrives first,
// the page continues with short streams.

const MESSAGES = ["alive", "topology", "locks", "lab", "cleared", "scene", "round", "sales", "audience"];
const RETRY_MS = 1000;
/** The server sends `alive` once per second. After this time without it, the page tries a short stream. */
const LATE_MS = 1500;
/** After this time without `alive`, the page's data counts as old. */
const SILENT_MS = 3000;
/** A paused shop continues on the same connection. One that the network has lost must be replaced. */
const DEAD_MS = 15_000;

/** @typedef {{ name: string, data?: string }} Message */

class Connection {
  /** @type {EventSource | undefined} */
  #short;
  #endless;
  /** @type {number[]} */
  #timers = [];
  /**
   * The last data of each message. Each short stream repeats the whole state.
   * @type {Map<string, string | undefined>}
   */
  #delivered = new Map();
  #isOpen = false;

  /**
   * @param {string} page
   * @param {(message: Message) => void} deliver
   */
  constructor(page, deliver) {
    this.page = page;
    this.deliver = deliver;
    this.#endless = this.#listen(
      "",
      () => this.#fail(),
      (message) => {
        if (message.name === "alive") this.#short?.close();
        this.#receive(message);
      },
    );
    this.#watch();
  }

  close() {
    for (const timer of this.#timers) clearTimeout(timer);
    this.#endless.close();
    this.#short?.close();
  }

  /** @type {(query: string, onEnd: () => void, onMessage: (message: Message) => void) => EventSource} */
  #listen(query, onEnd, onMessage) {
    const source = new EventSource(`/v1/stream?page=${this.page}${query}`);
    for (const name of MESSAGES) source.addEventListener(name, ({ data }) => onMessage({ name, data }));
    source.addEventListener("error", onEnd);
    return source;
  }

  #readShortStream() {
    /** @type {Message[]} */
    const messages = [];
    const onEnd = () => {
      if (!messages.length) return this.#fail();
      this.#endless.close();
      this.#readShortStream();
      for (const message of messages) {
        if (this.#delivered.get(message.name) !== message.data) this.#receive(message);
      }
    };
    this.#short?.close();
    this.#short = this.#listen("&end_after=500ms", onEnd, (message) => messages.push(message));
  }

  /** @param {Message} message */
  #receive(message) {
    if (!this.#isOpen) this.#report(true);
    if (message.name === "alive") this.#watch();
    this.#delivered.set(message.name, message.data);
    this.deliver(message);
  }

  #watch() {
    for (const timer of this.#timers) clearTimeout(timer);
    this.#timers = [
      setTimeout(() => this.#endless.readyState !== EventSource.CLOSED && this.#readShortStream(), LATE_MS),
      setTimeout(() => this.#report(false), SILENT_MS),
      setTimeout(() => connect(this.page, this.deliver), DEAD_MS),
    ];
  }

  /** The browser would not reconnect after a response such as 503. */
  #fail() {
    this.close();
    this.#timers = [setTimeout(() => connect(this.page, this.deliver), RETRY_MS)];
    this.#report(false);
  }

  /** @param {boolean} isOpen */
  #report(isOpen) {
    this.#isOpen = isOpen;
    this.deliver({ name: isOpen ? "open" : "error" });
  }
}

/** @type {Connection | undefined} */
let connection;

/**
 * Opens a new connection in place of the old one. The server begins with its whole state.
 * @param {string} page
 * @param {(message: Message) => void} deliver also gets "open" when messages begin to arrive, and "error"
 *   when they have stopped
 */
export function connect(page, deliver) {
  disconnect();
  connection = new Connection(page, deliver);
}

export function disconnect() {
  connection?.close();
}

if ("onconnect" in self) {
  const tabs = new BroadcastChannel(self.name);
  self.addEventListener("connect", () => connect(self.name, (message) => tabs.postMessage(message)));
}
