// The workbench: all tools in detail. Buy with any card and strategy, see the locks, read the audit.

import * as audit from "./audit.js";
import { listen } from "./cluster.js";
import { switchTheme, refuseSeparators } from "./dom.js";
import * as faults from "./faults.js";
import * as sale from "./sale.js";
import { translate } from "./words.js";

let source = null;

function watch(eventId) {
  source?.close();
  source = listen(eventId ? `?event_id=${encodeURIComponent(eventId)}` : "", { stock: sale.showStock });
  audit.suggest(eventId);
}

translate();
switchTheme();
refuseSeparators();
audit.start();
await sale.start(watch);
faults.refresh();
const eventId = new URLSearchParams(location.search).get("event");
if (eventId && location.hash === "#audit") audit.read(eventId);
