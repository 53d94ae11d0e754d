// Offers only the strategies for which this shop has a server.

import { ask } from "./api.js";

/** @returns {Promise<string[] | undefined>} their names, if the shop answers */
export async function offeredStrategies() {
  const { ok, body } = await ask("GET", "/v1/strategies");
  return ok ? body.strategies : undefined;
}

/** Hides the other strategies in all menus. */
export async function hideUnavailable() {
  const offered = await offeredStrategies();
  if (!offered) return;
  for (const option of document.querySelectorAll("option")) {
    if (option.closest(".strategies")) option.hidden = option.disabled = !offered.includes(option.value);
  }
}
