// en: The calls of the shop. Write `await` before each one. You do not need to change this file.
// es: Las llamadas de la tienda. Escribe `await` antes de cada una. No necesitas cambiar este archivo.
import { syncBuiltinESMExports } from "node:module";
import { connect } from "node:net";
import { basename } from "node:path";
import timers from "node:timers";
import promisedTimers from "node:timers/promises";

if (!process.env.SHOP_URL) {
  console.error(
    `Run it with / Ejecútalo con: last-ticket exercise N -- node ${basename(process.argv[1] ?? "")}`,
  );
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
  console.error(`${basename(callerOf(unfinished.origin))}: ${NOT_AWAITED}`);
  process.exitCode = 1;
});

/**
 * en: Returns the file and the line of your call, which the judge shows if the call is wrong.
 * es: Devuelve el archivo y la línea de tu llamada, que el juez muestra si la llamada es incorrecta.
 * @param {Error} [origin]
 */
function callerOf(origin) {
  const frames = origin?.stack?.split("\n").slice(1);
  const caller = frames?.find((line) => !line.includes(import.meta.url));
  const [, scheme, place = "?"] = caller?.match(/(file:\/\/)?(\/.+:\d+):\d+\)?$/) ?? [];
  return scheme ? decodeURIComponent(place) : place;
}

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
    return (result ??= send(method, path, body)
      .finally(() => (unfinished = undefined))
      .then(resultOf));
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
  const paused = `Paused-Ms: ${Math.floor(real.now() - repliedAt)}`;
  const socket = connect(Number(SHOP.port), SHOP.hostname).setEncoding("utf8");
  const headers = `${paused}\r\nSlept-Ms: ${sleptMs}\r\nContent-Length: ${Buffer.byteLength(body)}`;
  const caller = `Called-At: ${callerOf(unfinished?.origin)}`;
  socket.write(`${method} ${SHOP.pathname}/${path} HTTP/1.0\r\n${headers}\r\n${caller}\r\n\r\n${body}`);
  let reply = "";
  for await (const part of socket) reply += part;
  nowMs += Number(reply.match(/elapsed-ms: (\d+)/)?.[1] ?? 0);
  repliedAt = real.now();
  if (seed && reply.includes('"error"')) Math.random = seededRandom;
  setImmediate(fireDueTimer);
  return JSON.parse(reply.slice(reply.indexOf("\r\n\r\n")));
}

// en: The rest gives your program the judge's clock. Replies and sleeps move it forward at once.
// es: El resto da a tu programa el reloj del juez. Las respuestas y las esperas lo adelantan al instante.

const real = { setTimeout, clearTimeout, now: performance.now.bind(performance) };
let repliedAt = real.now();
let nowMs = Number(process.env.SHOP_CLOCK_MS ?? 0);
let sleptMs = 0;
let isSkipping = false;
let seed = Number(process.env.SHOP_SEED ?? 0);
/** @type {Map<NodeJS.Timeout, { dueMs: number, action: () => void }>} */
const pending = new Map();
const inSequence = () => [...pending].sort(([, a], [, b]) => a.dueMs - b.dueMs);

// en: From the first failed call on, each run gets the same random pauses.
// es: Desde la primera llamada fallida, cada ejecución recibe las mismas pausas aleatorias.
function seededRandom() {
  seed = (seed * 48271) % 2147483647;
  return seed / 2147483647;
}

function fireDueTimer() {
  const [next] = inSequence();
  if (!next || next[1].dueMs > nowMs) return;
  clearTimer(next[0]);
  setImmediate(fireDueTimer);
  next[1].action();
}

// en: Runs when the program waits for nothing but timers. Moves the clock to the next one.
// es: Se ejecuta cuando el programa solo espera temporizadores. Adelanta el reloj hasta el siguiente.
async function skipWait() {
  const timer = inSequence().find(([handle]) => handle.hasRef())?.[1];
  if (!timer) return;
  const ms = Math.max(timer.dueMs - nowMs, 0);
  sleptMs += ms;
  isSkipping = true;
  await send("POST", `sleep/${ms}`, "");
  isSkipping = false;
  timer.dueMs = Math.min(timer.dueMs, nowMs);
}

/** @type {(action: (...given: unknown[]) => void, ms?: number, ...given: unknown[]) => NodeJS.Timeout} */
function startTimer(action, ms = 0, ...given) {
  const length = Math.ceil(Math.min(Math.max(Number(ms) || 0, 1), 1e12));
  // en: While the program waits for other work, such as a file, the timer runs in real time.
  // es: Mientras el programa espera otro trabajo, como un archivo, el temporizador corre en tiempo real.
  const handle = real
    .setTimeout(
      () => {
        if (unfinished || isSkipping) return void restart();
        nowMs = Math.max(nowMs, pending.get(handle)?.dueMs ?? 0);
        fireDueTimer();
      },
      Math.min(length, 2 ** 31 - 1),
    )
    .unref();
  const restart = handle.refresh.bind(handle);
  const schedule = () =>
    pending.set(handle, { dueMs: nowMs + length, action: () => action.apply(handle, given) });
  let hasRef = true;
  schedule();
  return Object.assign(handle, {
    hasRef: () => hasRef,
    ref: () => ((hasRef = true), handle),
    unref: () => ((hasRef = false), handle),
    refresh: () => (schedule(), restart()),
    close: () => (clearTimer(handle), handle),
  });
}

/** @param {NodeJS.Timeout} handle */
function clearTimer(handle) {
  for (const known of pending.keys()) {
    if (known === handle || Number(known) === Number(handle)) pending.delete(known);
  }
  real.clearTimeout(handle);
}

/**
 * @type {(
 *   ms?: number,
 *   value?: unknown,
 *   options?: { signal?: AbortSignal, ref?: boolean },
 * ) => Promise<unknown>}
 */
function sleep(ms, value, { signal, ref = true } = {}) {
  return new Promise((resolve, reject) => {
    const abort = () => {
      clearTimer(handle);
      const error = new Error("The operation was aborted", { cause: signal?.reason });
      reject(Object.assign(error, { name: "AbortError", code: "ABORT_ERR" }));
    };
    const handle = startTimer(() => {
      signal?.removeEventListener("abort", abort);
      resolve(value);
    }, ms);
    if (!ref) handle.unref();
    if (signal?.aborted) abort();
    else signal?.addEventListener("abort", abort);
  });
}

function replaceClock() {
  const startMs = nowMs;
  // en: Each reading takes a millisecond, so that a loop which only watches the clock ends.
  // es: Cada lectura tarda un milisegundo, para que termine un bucle que solo mira el reloj.
  const read = () => ++nowMs;
  Date.now = read;
  globalThis.Date = new Proxy(Date, {
    construct: (date, given, kind) => Reflect.construct(date, given.length ? given : [read()], kind),
    apply: () => String(new Date()),
  });
  const format = Object.getOwnPropertyDescriptor(Intl.DateTimeFormat.prototype, "format")?.get;
  Object.defineProperty(Intl.DateTimeFormat.prototype, "format", {
    get() {
      return (date = read()) => format?.call(this)(date);
    },
  });
  performance.now = () => read() - startMs;
  process.uptime = () => performance.now() / 1000;
  const hrtime = ([seconds, nanos] = [0, 0]) => {
    const ms = read() - seconds * 1000 - nanos / 1e6;
    return [Math.floor(ms / 1000), (ms % 1000) * 1e6];
  };
  Object.assign(process, { hrtime: Object.assign(hrtime, { bigint: () => BigInt(read()) * 1000000n }) });

  Object.assign(startTimer, { [Symbol.for("nodejs.util.promisify.custom")]: sleep });
  const replacements = { setTimeout: startTimer, clearTimeout: clearTimer, clearInterval: clearTimer };
  for (const owner of [globalThis, timers]) Object.assign(owner, replacements);
  Object.assign(promisedTimers, { setTimeout: sleep });
  promisedTimers.scheduler.wait = async (ms, options) => void (await sleep(ms, undefined, options));
  process.on("beforeExit", skipWait);
  AbortSignal.timeout = (ms) => {
    const controller = new AbortController();
    startTimer(() => controller.abort(new DOMException("timeout", "TimeoutError")), ms).unref();
    return controller.signal;
  };
  syncBuiltinESMExports();
}

if (nowMs) replaceClock();
