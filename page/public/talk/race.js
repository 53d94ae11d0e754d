// "Show me the race": the short way from the first slide to the two halls of "Explore".
//
// The slide starts the rounds, and "Explore" only shows them. So no link and no reload can start a round.

import { LOCK_ALONE, forSeats } from "../strategies.js";

/** @param {import("./shop.js").Shop} shop */
export async function showRace(shop) {
  // A fault that is left over would change the result.
  await shop.call("DELETE", "/v1/stage");
  await shop.startRound({ strategy: "none", then: forSeats(LOCK_ALONE), capacity: 10, buyers: 100 });
  if (!shop.isLeft) location.assign(`/explore${location.search}#race`);
}
