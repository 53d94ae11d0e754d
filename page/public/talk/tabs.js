// Lets only one tab of a browser present, because two would interrupt each other's requests.
//
// The presenting tab keeps a record of the talk in the browser's storage. A tab that loads and finds a
// current record stands by. It can take over at any time, and continues from the record. No tab waits for
// another one, so this also works if that one has crashed or sleeps. Web Locks would need HTTPS.

import { browserStorage, tabStorage } from "../storage.js";

/**
 * @typedef {object} Kept what outlasts a reload, or a change of the tab
 * @property {import("./player.js").Visit} [visit]
 * @property {number} [startedAt]
 * @property {boolean} [explains]
 *
 * @typedef {{ page: string, kept: Kept, presentsUntil: number }} TalkRecord
 */

/** A browser that has crashed leaves its record behind. Tomorrow's talk must not stand by because of it. */
const CURRENT_MS = 10 * 60_000;
const claims = new BroadcastChannel("talk-claims");

/** @type {() => TalkRecord | null} */
export const readRecord = () => JSON.parse(browserStorage.getItem("talk-record") ?? "null");

/** @type {(record: TalkRecord) => void} */
const writeRecord = (record) => browserStorage.setItem("talk-record", JSON.stringify(record));

/** @type {() => Kept} Returns what this tab has saved before its reload. */
export const readOwn = () => JSON.parse(tabStorage.getItem("talk") ?? "{}");

export const isTaken = () => Date.now() < (readRecord()?.presentsUntil ?? 0);

/** @param {() => void} onLoss is called when another tab claims the talk */
export function claim(onLoss) {
  claims.onmessage = onLoss;
  claims.postMessage("claim");
}

/** @type {(page: string, kept: Kept) => void} */
export function save(page, kept) {
  tabStorage.setItem("talk", JSON.stringify(kept));
  writeRecord({ page, kept, presentsUntil: Date.now() + CURRENT_MS });
}

/** Lets the next tab that loads present. After a reload, that is this tab. */
export function release() {
  const record = readRecord();
  if (record) writeRecord({ ...record, presentsUntil: 0 });
}
