// The workbench: all tools in detail. Buy with any card and strategy, see the locks, read the audit.

import { ask } from "./api.js";
import * as audit from "./audit.js";
import { listen } from "./cluster.js";
import { switchTheme, refuseSeparators } from "./dom.js";
import * as faults from "./faults.js";
import { explainRefusals } from "./forms.js";
import * as sale from "./sale.js";
import { find, whileShown } from "./view.js";
import { translate } from "./words.js";

const STOCK_REFRESH_MS = 400;
const STOCK_TIMEOUT_MS = 3000;
const FAULTS_REFRESH_MS = 2000;
let watched = "";

// The stream is shared by all tabs, so it cannot have the stock of this tab's event.
async function readStock() {
  if (!watched) return;
  // An audit that arrives later may be newer than this stock.
  const report = audit.current();
  const { ok, body } = await ask("GET", `/v1/events/${watched}`, { timeoutMs: STOCK_TIMEOUT_MS });
  if (ok) {
    sale.showStock(body);
    audit.compare(report, body);
  } else find("#stock").hidden = true;
}

function watch(eventId) {
  watched = eventId;
  readStock();
  audit.suggest(eventId);
}

translate();
switchTheme();
refuseSeparators();
explainRefusals();
audit.start();
await sale.start(watch);
listen({});
whileShown(document.body, STOCK_REFRESH_MS, readStock);
whileShown(document.body, FAULTS_REFRESH_MS, faults.refresh);
const eventId = new URLSearchParams(location.search).get("event");
if (eventId && location.hash === "#audit") audit.read(eventId);
