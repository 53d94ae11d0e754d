// What one phone remembers across reloads, and how it calls the shop over a network that loses requests.

import { ask, freshKey, slug } from "../api.js";
import { browserStorage } from "../storage.js";

/** @typedef {Awaited<ReturnType<typeof ask>>} Reply */

export const TIMEOUT_MS = 5000;

/** The random name under which this phone joins and answers. */
export const PHONE = browserStorage.getItem("voter") ?? freshKey();
browserStorage.setItem("voter", PHONE);

/** @type {(name: string) => any} Returns null if nothing is stored. */
export const recall = (name) => JSON.parse(browserStorage.getItem(name) ?? "null");

/** @type {(name: string, value: unknown) => void} */
export const remember = (name, value) => browserStorage.setItem(name, JSON.stringify(value));

/** @type {(path: string) => Promise<Reply>} */
export const read = (path) => ask("GET", path, { timeoutMs: TIMEOUT_MS });

/**
 * Whether the shop has neither accepted nor finally refused a request. An error without a slug comes from the
 * network or a proxy, and says nothing about an earlier attempt whose reply was lost.
 * @type {(reply: Reply) => boolean}
 */
export const needsRetry = (reply) =>
  !reply.ok && (!slug(reply) || [408, 429].includes(reply.status) || reply.status >= 500);
