// The programs of timed.py, in JavaScript.
import { pbkdf2 } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import * as shop from "./shop.mjs";

async function retry(attempt, pause, limit, amount) {
  const clock = { monotonic: () => performance.now(), wall: Date.now }[limit];
  const start = clock?.();
  for (let tries = 1, delay = 100; !(await attempt()); tries++, delay *= 2) {
    if ((limit === "tries" && tries === Number(amount)) || (clock && clock() - start > amount * 1000)) {
      return false;
    }
    const ms = { fixed: 2000, growing: delay, capped: Math.min(delay, 30000), jitter: delay * Math.random() }[
      pause
    ];
    await (tries % 2 ? sleep(ms) : new Promise((resolve) => setTimeout(resolve, ms)));
  }
  return true;
}

async function charges(then, ...backoff) {
  await shop.lock(shop.PURCHASE);
  // A timer must not end a call that is in progress.
  const charge = () => Promise.race([shop.charge({ key: shop.PURCHASE }), sleep(5000, false)]);
  let answered = await retry(charge, ...backoff);
  if (!answered && then === "charges") answered = await shop.charge({ key: "another key" });
  if (answered || then === "continues") await shop.recordPayment();
  await shop.unlock(shop.PURCHASE);
}

async function waits(then, ...backoff) {
  if (!(await retry(() => shop.tryLock(shop.PURCHASE), ...backoff)) && then !== "continues") return;
  if (!(await shop.isPaid())) {
    await shop.charge();
    await shop.recordPayment();
  }
  await shop.unlock(shop.PURCHASE);
}

async function stamps(form, seconds) {
  const key = () => {
    const period = Math.floor(Date.now() / 1000 / seconds);
    const local = form === "local" && new Intl.DateTimeFormat("en").format();
    const stamp = {
      number: period,
      hash: ((period * 48271) % 2147483647) + 1e12,
      date: new Date().toDateString(),
      local,
    }[form];
    return `${shop.PURCHASE}-${stamp}`;
  };
  while (!(await shop.charge({ key: key() })));
  await shop.recordPayment();
}

async function renews() {
  const start = Date.now();
  for (let tries = 0; tries < 6; tries++) {
    if (await shop.charge(Date.now() - start < 30000 ? { key: shop.PURCHASE } : {})) {
      return shop.recordPayment();
    }
    await sleep(10000);
  }
}

async function works() {
  const watchdog = setTimeout(() => process.exit(1), 600000);
  await promisify(pbkdf2)("work", "outside the shop", 1000, 8, "sha256");
  await shop.charge({ key: shop.PURCHASE });
  await shop.recordPayment();
  clearTimeout(watchdog);
}

async function aborts() {
  const signal = AbortSignal.timeout(30000);
  try {
    while (!(await shop.charge({ key: shop.PURCHASE }))) await sleep(1000, null, { signal });
  } catch {
    await shop.charge();
  }
  await shop.recordPayment();
}

await { charges, waits, stamps, renews, works, aborts }[process.argv[2]](...process.argv.slice(3));
