// Starts a shop with empty databases, and calls it as the presenter.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomInt, randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

export const WITHIN_MS = Number(process.env.WITHIN_MS ?? 60_000);
const PORTS = {
  "port": 1,
  "checkout-ports": 2,
  "inventory-ports": 2,
  "billing-ports": 2,
  "gateway-port": 1,
  "lock-client-ports": 3,
  "lock-peer-ports": 3,
};

/** Repeats `look` until it does not throw, and returns its result. */
export async function eventually(look) {
  for (const end = Date.now() + WITHIN_MS; ; await sleep(100)) {
    try {
      return await look();
    } catch (error) {
      if (Date.now() > end) throw error;
    }
  }
}

/** Runs `work` while a service waits between its read and its write, so that requests are sure to meet. */
export async function whileSlow(shop, service, delay, work) {
  const fault = `/v1/faults/${service}.critical-section`;
  await shop.call("PUT", fault, { effect: `delay=${delay}` });
  await work().finally(() => shop.call("DELETE", fault));
}

/**
 * Reserves 100 ports until this process ends, and returns the first. As with Rust's `free_ports`, the
 * process that listens on the first port owns the others. They are below the ports of outgoing connections.
 */
export async function reservePorts() {
  const first = 100 * randomInt(230, 320);
  return once(createServer().listen(first, "127.0.0.1").unref(), "listening").then(() => first, reservePorts);
}

for (const signal of ["SIGHUP", "SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

export class Shop {
  token = randomUUID();
  /** The instances of each service. */
  urls = {};

  /** Uses a shop that is running, and leaves it running. */
  static at = (url, token) => Object.assign(new Shop(), { url: new URL(url).origin, token });

  /** With `makesToken`, the shop gets no token. It then needs one only if it is open to the network. */
  static async start({ flags = [], makesToken = false } = {}) {
    const shop = Object.assign(new Shop(), { makesToken });
    let port = await reservePorts();
    shop.folder = mkdtempSync(join(tmpdir(), "page-test-"));
    shop.flags = [
      ...flags,
      "--data-dir",
      shop.folder,
      ...(process.env.PAGE_DIR ? ["--page-dir", process.env.PAGE_DIR] : []),
    ];
    for (const [flag, count] of Object.entries(PORTS)) {
      const ports = Array.from({ length: count }, () => ++port);
      shop.flags.push(`--${flag}`, ports.join());
      shop.urls[flag.replace(/-ports?$/, "")] = ports.map((port) => `http://127.0.0.1:${port}`);
    }
    shop.url = shop.urls.port[0];
    process.once("exit", () => {
      shop.program.kill("SIGKILL");
      rmSync(shop.folder, { recursive: true, force: true, maxRetries: 5 });
    });
    await shop.run();
    return shop;
  }

  /**
   * The environment has only the token: a variable such as DATABASE_URL would lead to another shop's data.
   */
  spawn(...args) {
    const env = { PRESENTER_TOKEN: this.makesToken ? undefined : this.token, RUST_LOG: "error" };
    // Linux shares the processor between sessions, and each browser has one. Without its own, a shop can miss
    // keep-alives.
    return spawn(process.env.LAST_TICKET, args, { env, detached: true, stdio: ["ignore", "pipe", "pipe"] });
  }

  async run() {
    this.program = this.spawn(...this.flags);
    this.ended = once(this.program, "close");
    this.output = "";
    const ready = new Promise((resolve) => {
      for (const stream of [this.program.stdout, this.program.stderr]) {
        stream.on("data", (data) => /ready http/.test((this.output += data)) && resolve(true));
      }
    });
    if ((await Promise.race([ready, this.ended, sleep(WITHIN_MS, false, { ref: false })])) === true) return;
    this.program.kill("SIGKILL");
    assert.fail(`the shop did not start: ${this.output}`);
  }

  async stop() {
    this.program?.kill();
    await this.ended;
  }

  async call(method, path, body, headers) {
    const response = await fetch(new URL(path, this.url), {
      method,
      headers: { "authorization": `Bearer ${this.token}`, "content-type": "application/json", ...headers },
      body: body && JSON.stringify(body),
    });
    const text = await response.text();
    assert(response.ok, `${method} ${path}: ${text}`);
    return text && JSON.parse(text);
  }

  get = (path) => this.call("GET", path);
  audit = (eventId) => this.get(`/v1/audit/${eventId}?wait=30s`);
  rounds = async () => (await this.get("/v1/rounds")).rounds;
  scene = async () => (await this.get("/v1/scene")).scene;
  newestEvent = async () => (await this.get("/v1/events?limit=1")).events[0].id;
  armed = async () =>
    (await this.get("/v1/faults")).points.filter(({ armed }) => armed).map(({ point }) => point);
  createEvent = (id, capacity, price = { amount_minor: 4900, currency: "EUR" }) =>
    this.call("POST", "/v1/events", { id, name: id, capacity, price });
  buy = (eventId, card = "card_ok", headers = {}) =>
    this.call(
      "POST",
      "/v1/purchases",
      { buyer: "Zoe", items: [{ event_id: eventId, quantity: 1 }], card },
      { "idempotency-key": randomUUID(), ...headers },
    );
}
