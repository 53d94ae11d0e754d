// en: The calls of the shop. Write `await` before each one. You do not need to change this file.
// es: Las llamadas de la tienda. Escribe `await` antes de cada una. No necesitas cambiar este archivo.
import { syncBuiltinESMExports } from "node:module";
import { connect } from "node:net";
import { basename } from "node:path";
import timers from "node:timers";
import promisedTimers from "node:timers/promises";

if (!process.env.SHOP_URL) {
  console.error(`Run it with / Ejecútalo con: last-ticket exercise N -- node ${basename(process.argv[1] ?? "")}`);
  process.exit(1);
}

const SHOP = new URL(process.env.SHOP_URL);
export const BUYER = process.env.BUYER ?? "";
export const PURCHASE = process.env.PURCHASE ?? "";
export const EVENTS = (process.env.EVENTS ?? "").split(" ");

/**
 * en: Reads the stock. With a token, the shop refuses writes with a lower token from now on.
 * es: Lee el inventario. Con un token, la tienda rechaza desde ahora las escrituras con un token menor.
 * @param {{ event?: string, token?: number }} [options]
 * @returns {Promise<{ seats: number, version: number }>}
 */
export function read(options = {}) {
  return call("GET", "stock", named(options), ({ seats, version }) => ({ seats, version }));
}

/**
 * en: Stores the number of free seats and sells one ticket. Returns whether the shop accepted the write.
 * en: It refuses a token that is lower than one it has seen, and a version that is not the current one.
 * es: Guarda el número de asientos libres y vende un boleto. Devuelve si la tienda aceptó la escritura.
 * es: Rechaza un token menor que otro que ya vio, y una versión que no es la actual.
 * @param {number} seats
 * @param {{ event?: string, token?: number, version?: number, tickets?: number }} [options]
 * @returns {Promise<boolean>}
 */
export function write(seats, options = {}) {
  if (arguments.length > 2) throw new TypeError(NOT_NAMED);
  return call("POST", "stock", { seats, ...named(options) }, (reply) => "ok" in reply);
}

/**
 * en: Waits for the lock, and returns its fencing token.
 * es: Espera el bloqueo y devuelve su fencing token.
 * @param {...string} names
 * @returns {Promise<number>}
 */
export function lock(...names) {
  return call("POST", "lock", { name: names }, (reply) => reply.token);
}

/**
 * en: Returns the token, or null if the lock is busy.
 * es: Devuelve el token, o null si el bloqueo está ocupado.
 * @param {...string} names
 * @returns {Promise<number | null>}
 */
export function tryLock(...names) {
  return call("POST", "lock", { name: names, wait: false }, (reply) => reply.token ?? null);
}

/**
 * en: Returns whether this copy holds the lock at this moment.
 * es: Devuelve si esta copia tiene el bloqueo en este momento.
 * @param {string} name
 * @returns {Promise<boolean>}
 */
export function holds(name) {
  return call("GET", "lock", { name }, (reply) => Boolean(reply.held));
}

/**
 * en: Releases the lock. Does nothing if it has expired.
 * es: Libera el bloqueo. No hace nada si ya caducó.
 * @param {...string} names
 * @returns {Promise<void>}
 */
export function unlock(...names) {
  return call("POST", "unlock", { name: names }, () => undefined);
}

/**
 * en: Returns whether a payment is recorded for this purchase.
 * es: Devuelve si hay un pago registrado para esta compra.
 * @returns {Promise<boolean>}
 */
export function isPaid() {
  return call("GET", "payment", {}, (reply) => Boolean(reply.paid));
}

/**
 * en: Records the payment, and returns whether the record is new.
 * es: Registra el pago y devuelve si el registro es nuevo.
 * @returns {Promise<boolean>}
 */
export function recordPayment() {
  return call("POST", "payment", {}, (reply) => Boolean(reply.created));
}

/**
 * en: Charges the card, but only once for each key. Returns whether a reply came.
 * en: Without a reply, the card may or may not be charged.
 * es: Cobra a la tarjeta, pero solo una vez por clave. Devuelve si llegó una respuesta.
 * es: Sin respuesta, puede que se haya cobrado o puede que no.
 * @param {{ key?: string }} [options]
 * @returns {Promise<boolean>}
 */
export function charge(options = {}) {
  return call("POST", "charge", named(options), (reply) => "ok" in reply);
}

// en: The next part sends the calls, and finds errors that JavaScript would hide.
// es: La parte siguiente envía las llamadas y detecta errores que JavaScript ocultaría.

const NOT_NAMED = `
 en: put the options into one object, as in write(0, { token }), read({ event }) or charge({ key })
 es: pon las opciones en un solo objeto, como write(0, { token }), read({ event }) o charge({ key })
`.trim();
const IS_PROMISE = `
 en: a value in this call is a promise. Write "await" before the async function that returns it.
 es: un valor de esta llamada es una promesa. Escribe "await" antes de la función async que lo devuelve.
`.trim();
const NOT_AWAITED = `
 en: this call needs "await". Wait for each call before the next: no Promise.all, map or forEach.
 en: If it has "await", look at the function around it: the call of that function needs "await" too.
 es: a esta llamada le falta "await". Espera cada llamada antes de la siguiente: sin Promise.all, map ni forEach.
 es: Si ya tiene "await", mira la función que la contiene: la llamada a esa función también lo necesita.
`.trim();

/**
 * en: The call that has no reply yet.
 * es: La llamada que aún no tiene respuesta.
 * @type {{ origin: Error, isAwaited: boolean } | undefined}
 */
let unfinished;

process.on("exit", () => {
  if (!unfinished || unfinished.isAwaited) return;
  const caller = unfinished.origin.stack?.split("\n").slice(1).find((line) => !line.includes(import.meta.url));
  console.error(`${caller?.match(/([^/]+:\d+):\d+\)?$/)?.[1] ?? "?"}: ${NOT_AWAITED}`);
  process.exitCode = 1;
});

/** @param {object} options */
function named(options) {
  if (options?.constructor !== Object) throw new TypeError(NOT_NAMED);
  return options;
}

/**
 * en: Returns a promise that sends its request only when the program waits for it.
 * es: Devuelve una promesa que solo envía su petición cuando el programa la espera.
 * @template T
 * @param {string} method
 * @param {string} path
 * @param {object} parameters
 * @param {(reply: Record<string, number>) => T} resultOf
 * @returns {Promise<T>}
 */
function call(method, path, parameters, resultOf) {
  if (unfinished) {
    unfinished.isAwaited = false;
    process.exit(1);
  }
  if (String(Object.values(parameters)).includes("[object Promise]")) throw new TypeError(IS_PROMISE);
  const current = { origin: new Error(), isAwaited: false };
  unfinished = current;
  const body = JSON.stringify(parameters, (_, value) => (Number.isNaN(value) ? "NaN" : value));
  /** @type {Promise<T> | undefined} */
  let result;
  const start = () => {
    current.isAwaited = true;
    return (result ??= send(method, path, body).finally(() => (unfinished = undefined)).then(resultOf));
  };
  return {
    then: (onResult, onError) => start().then(onResult, onError),
    catch: (onError) => start().catch(onError),
    finally: (onEnd) => start().finally(onEnd),
    [Symbol.toStringTag]: "Promise",
  };
}

/**
 * en: Sends one HTTP request. The judge starts the program many times, and a plain socket loads fastest.
 * es: Envía una petición HTTP. El juez inicia el programa muchas veces, y un socket carga más rápido.
 * @param {string} method
 * @param {string} path
 * @param {string} body
 * @returns {Promise<Record<string, number>>}
 */
async function send(method, path, body) {
  const socket = connect(Number(SHOP.port), SHOP.hostname).setEncoding("utf8");
  const headers = `Slept-Ms: ${Math.round(sleptMs)}\r\nContent-Length: ${Buffer.byteLength(body)}`;
  socket.write(`${method} ${SHOP.pathname}/${path} HTTP/1.0\r\n${headers}\r\n\r\n${body}`);
  let reply = "";
  for await (const part of socket) reply += part;
  nowMs += Number(reply.match(/elapsed-ms: (\d+)/)?.[1] ?? 0);
  setImmediate(fireTimer);
  return JSON.parse(reply.slice(reply.indexOf("\r\n\r\n")));
}

// en: The rest gives your program the judge's clock. Replies move it forward, and a sleep returns at once.
// es: El resto da a tu programa el reloj del juez. Las respuestas lo adelantan, y una espera no tarda nada.

let nowMs = Number(process.env.SHOP_CLOCK_MS ?? 0);
let sleptMs = 0;
/** @type {Map<NodeJS.Timeout, { dueMs: number, action: () => void }>} */
const pending = new Map();

// en: Runs the next timer if it is due, or if the program waits for nothing else.
// es: Ejecuta el siguiente temporizador si ya venció, o si el programa no espera nada más.
function fireTimer() {
  const ready = [...pending].filter(([handle, { dueMs }]) => dueMs <= nowMs || (!unfinished && handle.hasRef()));
  const [next] = ready.sort(([, a], [, b]) => a.dueMs - b.dueMs);
  if (!next) return;
  const [handle, { dueMs, action }] = next;
  clearTimeout(handle);
  sleptMs += Math.max(dueMs - nowMs, 0);
  setImmediate(fireTimer);
  action();
}

function replaceClock() {
  const [real, startMs] = [{ setTimeout, clearTimeout }, nowMs];
  // en: Each reading takes a millisecond, so that a loop which only watches the clock ends.
  // es: Cada lectura tarda un milisegundo, para que termine un bucle que solo mira el reloj.
  const read = () => ++nowMs;
  Date.now = read;
  globalThis.Date = new Proxy(Date, {
    construct: (date, given, kind) => Reflect.construct(date, given.length ? given : [read()], kind),
    apply: () => String(new Date()),
  });
  performance.now = () => read() - startMs;
  process.uptime = () => performance.now() / 1000;
  const hrtime = ([seconds, nanos] = [0, 0]) => {
    const ms = read() - seconds * 1000 - nanos / 1e6;
    return [Math.floor(ms / 1000), (ms % 1000) * 1e6];
  };
  Object.assign(process, { hrtime: Object.assign(hrtime, { bigint: () => BigInt(read()) * 1000000n }) });

  /** @type {(action: (...given: unknown[]) => void, ms?: number, ...given: unknown[]) => NodeJS.Timeout} */
  const start = (action, ms = 0, ...given) => {
    const handle = real.setTimeout(() => {}, 2 ** 31 - 1);
    pending.set(handle, { dueMs: nowMs + Math.min(Number(ms) || 0, 1e12), action: () => action(...given) });
    setImmediate(fireTimer);
    return handle;
  };
  /** @param {NodeJS.Timeout} handle */
  const clear = (handle) => {
    pending.delete(handle);
    real.clearTimeout(handle);
  };
  /** @type {(ms?: number, value?: unknown) => Promise<unknown>} */
  const sleep = (ms, value) => new Promise((resolve) => start(resolve, ms, value));
  Object.assign(start, { [Symbol.for("nodejs.util.promisify.custom")]: sleep });
  for (const owner of [globalThis, timers]) Object.assign(owner, { setTimeout: start, clearTimeout: clear });
  Object.assign(promisedTimers, { setTimeout: sleep });
  AbortSignal.timeout = (ms) => {
    const controller = new AbortController();
    start(() => controller.abort(new DOMException("timeout", "TimeoutError")), ms).unref();
    return controller.signal;
  };
  syncBuiltinESMExports();
}

if (nowMs) replaceClock();
