// A restart makes the box office forget its rounds, although their sales stay in the databases. An empty half
// must then not suggest that nothing has happened.

import { ask } from "../api.js";
import { t } from "../words.js";
import { experimentOf } from "./catalog.js";

let hasForgotten = false;

/** Finds out whether an experiment is older than the box office. Call it only if the stage was never cleared. */
export async function findForgotten() {
  const [room, list] = await Promise.all([ask("GET", "/v1/room"), ask("GET", "/v1/events")]);
  if (!room.ok || !list.ok) return;
  const startedAt = Date.parse(room.body.cleared_at);
  /** @type {import("./catalog.js").Event[]} */
  const events = list.body.events;
  hasForgotten = events.some((event) => experimentOf(event) && Date.parse(event.created_at) < startedAt);
}

/** Call it when the stage is cleared, which empties it on purpose. */
export function dropForgotten() {
  hasForgotten = false;
}

/** Returns what stands below a half without a round. */
export const describeEmpty = () => (hasForgotten ? t("Runs from before the restart are in “Audit”.") : "");
