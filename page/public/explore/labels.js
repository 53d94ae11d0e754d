// Names what an experiment ran, and with which protection.
//
// The box office forgets its rounds and scenes, so their settings are stored at the end of the event's name,
// as in "Round 1 raft 4f2a: double-click seats=raft charges=none keys=stable".

import { LOCK_ALONE } from "../strategies.js";
import { STRATEGIES } from "../strategy-list.js";
import { t } from "../words.js";

/**
 * @typedef {"seats" | "checkout" | "billing" | "keys"} Part what a protection applies to
 * @typedef {{ title: string, tests: Part, canPause?: boolean }} Scenario
 * @typedef {Scenario & { settings?: Partial<Record<Part, string>> }} Experiment
 */

/** @type {Record<string, Scenario | undefined>} */
const SCENARIOS = {
  "sale": { title: "Many buyers", tests: "seats" },
  "double-click": { title: "Double clicks", tests: "checkout" },
  "delivered-twice": { title: "Payments sent twice", tests: "billing" },
  "lost-reply": { title: "Lost bank reply", tests: "keys" },
  "paused-holder": { title: "Expired lock", tests: "seats", canPause: true },
  "sell-twice": { title: "Step by step", tests: "seats", canPause: true },
  "pay-twice": { title: "Step by step", tests: "checkout", canPause: true },
  "purchase": { title: "One purchase", tests: "seats" },
  "leader-fails": { title: "Leader failure", tests: "seats" },
  "raft-log": { title: "Raft log", tests: "seats" },
  "speed": { title: "Speed test", tests: "seats" },
  "mutex": { title: "Mutex", tests: "seats" },
  "no-quorum": { title: "No quorum", tests: "seats" },
  "slow-work": { title: "Slow work", tests: "seats" },
  "crash": { title: "Crash of checkout", tests: "checkout" },
};
/** @type {Record<Part, Record<string, string | undefined>>} */
const PROTECTIONS = {
  seats: { none: t("no seat lock"), [LOCK_ALONE]: t("seat lock alone"), raft: t("seat lock and check") },
  checkout: {
    none: t("no checkout lock"),
    process: t("only a local mutex in checkout"),
    [LOCK_ALONE]: t("checkout lock alone"),
    raft: t("checkout lock and check"),
    unique: t("unique constraint"),
  },
  billing: {
    none: t("no billing lock"),
    process: t("only a local mutex in billing"),
    [LOCK_ALONE]: t("billing lock alone"),
    raft: t("billing lock and check"),
    unique: t("unique constraint"),
  },
  keys: { fresh: t("fresh payment keys"), stable: t("stable payment key") },
};

/** @type {(name: string) => Experiment | undefined} Names from before 0.12 have no settings. */
export function parseName(name) {
  const [, id = "", seats, charges, keys] = /: (\S+) seats=(\S+) charges=(\S+) keys=(\S+)$/.exec(name) ?? [];
  const scenario = SCENARIOS[id];
  return scenario && { ...scenario, settings: { seats, checkout: charges, billing: charges, keys } };
}

/**
 * Names the protections that should have prevented the report's damage, or else the one under test. They can
 * differ: in a scene about the seat lock, a fresh payment key can charge twice.
 * @type {(experiment: Experiment, report?: Record<string, any>) => string}
 */
export function labelOf({ title, tests, canPause, settings = {} }, report) {
  const damaged = report ? damagedParts(report, tests) : [];
  const protections = (damaged.length ? damaged : [tests]).flatMap((part) => {
    const name = settings[part];
    if (!name) return [];
    if (canPause && damaged.length && name === LOCK_ALONE) {
      return t("no fencing token to stop a paused holder");
    }
    return PROTECTIONS[part][name] ?? t(STRATEGIES.find((it) => it.name === name)?.label ?? name);
  });
  return protections.length ? `${t(title)} (${protections.join(", ")})` : t(title);
}

/** @type {(report: Record<string, any>, tested: Part) => Part[]} */
function damagedParts({ invariants, double_charged: extra, charged_by_retries: byRetries }, tested) {
  /** @type {Part[]} */
  const parts = [];
  if (invariants.I1?.verdict === "fail" || invariants.I2?.verdict === "fail") parts.push("seats");
  if (extra > byRetries) parts.push(tested === "billing" ? "billing" : "checkout");
  if (byRetries) parts.push("keys");
  return parts;
}
