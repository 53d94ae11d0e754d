// The requests of one beat. When the presenter leaves the beat, its next request throws, and so its move
// ends.

import { ask, freshKey, slug } from "../api.js";
import { settingsOf } from "../strategies.js";
import { isComplete, verdictOf } from "../verdicts.js";
import { sleep } from "../view.js";
import { PAGE } from "./feed.js";

/**
 * @typedef {Record<"capacity" | "sold" | "oversold" | "charged" | "double_charged", number>} Counts
 * @typedef {Counts & {
 *   event_id: string,
 *   verdict: string,
 *   purchases: Record<string, number>,
 *   invariants: Record<string, { verdict: string }>,
 * }} Audit
 */

const REQUEST_MS = 20_000;
const WAIT_MS = 45_000;
const PAUSE_MS = 150;

export const INTERRUPTED = "This part was interrupted: by a restart, by another tab, or by a long wait.";
/** A visit keeps its trouble, so this sentence must still be true when the shop is back. */
export const DISCONNECTED = "The connection to the shop was lost during this step.";

/** Something did not happen as the beat needs it. The slide shows the message in place of the lesson. */
export class Trouble extends Error {
  /** The name of the shop's error, if it has responded with one. */
  slug = "";
}

/**
 * Ends the move unless the shop has done what the next frame says.
 * @param {unknown} isTrue
 * @param {string} [otherwise] in English
 * @returns {asserts isTrue}
 */
export function expect(
  isTrue,
  otherwise = "The shop did something else than this part of the talk describes.",
) {
  if (!isTrue) throw new Trouble(otherwise);
}

export class Shop {
  isLeft = false;

  /** @param {() => void} redraw is called while a move waits, so that the picture follows the shop */
  constructor(redraw) {
    this.redraw = redraw;
  }

  /**
   * Sends a request, and returns the body of its response.
   * @param {string} method
   * @param {string} path
   * @param {object} [body]
   * @param {Record<string, string>} [headers]
   * @returns {Promise<any>}
   */
  async call(method, path, body, headers) {
    expect(!this.isLeft);
    const response = await ask(method, path, { body, headers, timeoutMs: REQUEST_MS, mayPrompt: false });
    expect(response.status, DISCONNECTED);
    if (!response.ok) throw Object.assign(new Trouble(response.words), { slug: slug(response) });
    return response.body;
  }

  /**
   * Repeats `look` until it has a result.
   * @template T
   * @param {() => Promise<T | false | null | undefined>} look
   * @param {string} [otherwise] what the slide says if there is none after 45 seconds
   * @returns {Promise<T>}
   */
  async until(look, otherwise = "The shop took too long, so the result is unknown.") {
    for (const end = performance.now() + WAIT_MS; ; await sleep(PAUSE_MS)) {
      const result = await look();
      this.redraw();
      if (result) return result;
      expect(!this.isLeft && performance.now() < end, otherwise);
    }
  }

  /**
   * Creates an event whose name tells "Audit" what ran.
   * @param {string} scenario
   * @param {number} capacity
   * @param {Record<string, string>} headers of the purchases that will follow
   */
  createSale(scenario, capacity, headers) {
    return this.createEvent(capacity, `talk-${freshKey()}`, `Last Ticket: ${settingsOf(scenario, headers)}`);
  }

  /**
   * @param {number} capacity
   * @param {string} id
   */
  async createEvent(capacity, id, name = "Last Ticket") {
    await this.call("POST", "/v1/events", {
      id,
      name,
      capacity,
      price: { amount_minor: 4900, currency: "EUR" },
    });
    return id;
  }

  /**
   * Starts a round as soon as no other one is running.
   * @param {object} request
   * @returns {Promise<{ id: string, event_id: string }>}
   */
  startRound(request) {
    const start = () => this.call("POST", "/v1/rounds", { ...request, retry_storm: false, probe: false });
    return this.until(() =>
      start().catch((error) => error.slug !== "round-running" && Promise.reject(error)),
    );
  }

  /**
   * Buys one ticket, and waits until the purchase has ended.
   * @param {string} buyer
   * @param {string} eventId
   * @param {Record<string, string>} headers
   * @returns {Promise<{ timings: { total_ms: number } }>}
   */
  async buy(buyer, eventId, headers, card = "card_ok") {
    const order = { buyer, items: [{ event_id: eventId, quantity: 1 }], card };
    let purchase = await this.call("POST", "/v1/purchases", order, {
      "idempotency-key": freshKey(),
      ...headers,
    });
    await this.until(async () => {
      if (purchase.status === "pending") purchase = await this.call("GET", `/v1/purchases/${purchase.id}`);
      return purchase.status !== "pending";
    });
    expect(purchase.status === "completed");
    return purchase;
  }

  /**
   * Returns the audit of an event, as soon as nothing in it is unknown.
   * @param {string} eventId
   */
  audit(eventId) {
    return this.until(async () => {
      /** @type {Audit} */
      const audit = await this.call("GET", `/v1/audit/${eventId}?wait=1s`);
      return isComplete(audit) && audit;
    });
  }

  /**
   * Returns the verdict on the experiment that has this audit.
   * @param {Audit} audit
   */
  async verdict(audit) {
    /** @type {{ experiments: import("../verdicts.js").Experiment[] }} */
    const { experiments } = await this.call("GET", "/v1/experiments");
    return verdictOf(
      audit,
      experiments.find((it) => it.event_id === audit.event_id),
    );
  }

  /**
   * Sets a fault, which ends with the beat or with this tab.
   * @param {string} point
   * @param {{ effect: string, scope?: string }} rule
   */
  arm(point, rule) {
    return this.call("PUT", `/v1/faults/${point}?page=${PAGE}`, rule);
  }

  /** @param {string} point */
  async expectArmed(point) {
    /** @type {{ points: { point: string, armed: number }[] }} */
    const { points } = await this.call("GET", "/v1/faults");
    expect(
      points.some((found) => found.point === point && found.armed),
      INTERRUPTED,
    );
  }
}
