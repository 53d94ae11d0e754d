// The programs of timed.py, in JavaScript.
import { setTimeout as sleep } from "node:timers/promises";
import * as shop from "./shop.mjs";

async function retry(attempt, pause, limit, amount) {
  const clock = { monotonic: () => performance.now(), wall: Date.now }[limit];
  const start = clock?.();
  for (let tries = 1, delay = 100; !(await attempt()); tries++, delay *= 2) {
    if ((limit === "tries" && tries === Number(amount)) || (clock && clock() - start > amount * 1000)) return false;
    const ms = { fixed: 2000, growing: delay, capped: Math.min(delay, 30000), jitter: delay * Math.random() }[pause];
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
    const stamp = { number: period, hash: ((period * 48271) % 2147483647) + 1e12, date: new Date().toDateString() }[form];
    return `${shop.PURCHASE}-${stamp}`;
  };
  while (!(await shop.charge({ key: key() })));
  await shop.recordPayment();
}

await { charges, waits, stamps }[process.argv[2]](...process.argv.slice(3));
