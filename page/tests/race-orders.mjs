// Plays every order of the steps of two requests against a small model of the shop, with the services' real
// statements. Each moment has the scene that the shop would report, and the true history of the database row.

import { readFileSync } from "node:fs";

const RUST = ["services/inventory/src/store/section.rs", "libs/guard/src/fence.rs"]
  .map((path) => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8"))
  .join();
const statement = (name) => new RegExp(`const ${name}: &str = "([^"]+)"`).exec(RUST)[1];
const STATEMENTS = {
  "sell-twice": {
    "none": "PLAIN",
    "raft-unfenced": "PLAIN",
    "raft": "FENCED",
    "database": "CONDITIONAL",
    "transaction": "PLAIN",
    "serializable": "PLAIN",
  },
  "pay-twice": {
    "none": "WRITE_UNCHECKED",
    "raft-unfenced": "WRITE_UNCHECKED",
    "raft": "WRITE_FENCED",
    "database": "WRITE_IF_FREE",
  },
};

/** Returns each moment of each order, under each challenge and protection. */
export function allMoments() {
  const moments = new Map();
  function visit(moment) {
    const key = JSON.stringify(moment);
    if (moments.has(key)) return;
    moments.set(key, moment);
    for (const action of [(it) => step(it, 0), (it) => step(it, 1), expire]) {
      const copy = JSON.parse(key);
      action(copy);
      visit(copy);
    }
  }
  for (const [challenge, protections] of Object.entries(STATEMENTS)) {
    for (const [protection, name] of Object.entries(protections)) {
      const column = {
        started: 0,
        steps: [],
        numbers: [],
        sql: null,
        next_sql: statement(name),
        keep_alive: "normal",
        answer: null,
      };
      const row =
        challenge === "sell-twice" ? { available: 1, version: 0, token: 0 } : { owner: null, token: 0 };
      const scene = {
        event_id: "gala",
        setup: { challenge, protection, payment_key: "stable" },
        columns: [column, column],
        row,
        result: null,
      };
      visit({ scene, history: [], holder: null, lastToken: 9998, count: 0 });
    }
  }
  return [...moments.values()];
}

function expire(moment) {
  const column = moment.scene.columns[moment.holder];
  if (!column) return;
  column.keep_alive = column.keep_alive === "normal" ? "stopped" : "expired";
  if (column.keep_alive === "expired") moment.holder = null;
}

function step(moment, at) {
  const column = moment.scene.columns[at];
  if (column.answer || column.keep_alive === "stopped") return;
  column.started = column.steps.length + 1;
  const report = [lock, read, write, end][column.steps.length](moment, at);
  if (!report) return;
  column.steps.push(report);
  column.numbers.push(++moment.count);
  moment.history.push({ column: at, step: report.step, row: { ...moment.scene.row }, holder: moment.holder });
}

function lock(moment, at) {
  if (!moment.scene.setup.protection.startsWith("raft")) return { step: "locked", token: null };
  if (moment.holder !== null) return undefined;
  moment.holder = at;
  return { step: "locked", token: ++moment.lastToken };
}

function read({ scene: { setup, columns, row } }, at) {
  if (setup.challenge === "sell-twice") {
    return { step: "read_stock", available: row.available, version: row.version };
  }
  if (setup.protection === "raft") row.token = Math.max(row.token, columns[at].steps[0].token);
  return { step: "read_key", is_used: setup.protection !== "database" && row.owner !== null };
}

function write(moment, at) {
  const {
    setup: { challenge, protection },
    columns,
    row,
  } = moment.scene;
  const [{ token }, seen] = columns[at].steps;
  if (seen.is_used || seen.available === 0) return end(moment, at);
  columns[at].sql = columns[at].next_sql;
  if (protection === "raft" && row.token > token) return { step: "refused_token" };
  if (["raft", "serializable"].includes(protection) && row.version !== seen.version) {
    return { step: "refused_change" };
  }
  if (protection === "database" && (row.owner || row.available === 0)) return { step: "refused_change" };
  Object.assign(
    row,
    challenge === "sell-twice" ? { available: 0, version: row.version + 1 } : { owner: "a purchase" },
  );
  if (protection === "raft") row.token = token;
  return { step: "written" };
}

function end(moment, at) {
  const { scene } = moment;
  if (moment.holder === at) moment.holder = null;
  scene.columns[at].answer = scene.columns[at].steps[2]?.step === "written" ? "ticket" : "sold-out";
  if (!scene.columns[1 - at].answer) return;
  const sold = scene.columns.filter(({ answer }) => answer === "ticket").length;
  scene.result = {
    sold,
    oversold: 0,
    double_charged: 0,
    [scene.setup.challenge === "sell-twice" ? "oversold" : "double_charged"]: sold - 1,
  };
}
