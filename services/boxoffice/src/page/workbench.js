// The workbench: all tools in detail. Buy with any card and strategy, see the locks, read the audit.

import { ask } from "./api.js";
import * as audit from "./audit.js";
import { listen } from "./cluster.js";
import { switchTheme, refuseSeparators } from "./dom.js";
import * as faults from "./faults.js";
import * as sale from "./sale.js";
import { whileShown } from "./view.js";
import { translate } from "./words.js";

const STOCK_REFRESH_MS = 400;
const FAULTS_REFRESH_MS = 2000;
let watched = "";

// The stream is shared by all tabs, so it cannot have the stock of this tab's event.
async function readStock() {
  const answer = watched && (await ask("GET", `/v1/events/${watched}`));
  if (answer.ok) sale.showStock(answer.body);
}

function watch(eventId) {
  watched = eventId;
  readStock();
  audit.suggest(eventId);
}

translate();
switchTheme();
refuseSeparators();
audit.start();
await sale.start(watch);
listen({});
whileShown(document.body, STOCK_REFRESH_MS, readStock);
whileShown(document.body, FAULTS_REFRESH_MS, faults.refresh);
const eventId = new URLSearchParams(location.search).get("event");
if (eventId && location.hash === "#audit") audit.read(eventId);
