// Offers only the strategies for which this shop has a server.

import { ask } from "./api.js";

/** Hides the other strategies in all menus. */
export async function hideUnavailable() {
  const { ok, body } = await ask("GET", "/v1/strategies");
  if (!ok) return;
  for (const option of document.querySelectorAll("option")) {
    if (option.closest(".strategies")) option.hidden = option.disabled = !body.strategies.includes(option.value);
  }
}
