// Chooses the few entries of one node's log that the picture shows. These functions only compute.
//
// An entry can hold several commands, and a node names only one of them. A release waits up to 20 ms for the
// next command, so it often shares the entry of the next acquire, and is only counted there, in `more`. A
// list of such entries would look as if locks were never released. So that list is *folded*: it has one row
// for each grant, which says whether the lock is free again.

/**
 * @typedef {{ kind: string, name: string | null, token: number | null }} Action
 * @typedef {{ index: number, term: number, committed: boolean, action: Action | null, more: number }} Entry
 * @typedef {{ id: number, last_index: number | null, entries: Entry[] }} Log
 */

const ROWS_MAX = 4;
/** A folded row has two lines of text. */
const FOLDED_ROWS_MAX = 3;

/** @type {(a: Entry, b: Entry) => boolean} Index and term identify an entry. */
export const isSame = (a, b) => a.index === b.index && a.term === b.term;

/** @type {(entry: Entry, logs: Log[]) => number} Counts the nodes that have this entry. */
export const copiesOf = (entry, logs) =>
  logs.filter(({ entries }) => entries.some((other) => isSame(entry, other))).length;

/** @type {(entry: Entry) => string} An acquire that has a token was granted at once. */
export const kindOf = ({ action }) =>
  action?.kind === "acquire" && action.token ? "grant" : (action?.kind ?? "routine");

/**
 * Whether one of the entries names the end of this grant.
 * @type {(grant: Entry, entries: Entry[]) => boolean}
 */
export const hasEnd = (grant, entries) =>
  entries.some(
    (entry) =>
      entry.committed &&
      entry.action?.token === grant.action?.token &&
      ["release", "expire"].includes(kindOf(entry)),
  );

/**
 * Returns the tokens of the grants whose release may be among the commands that an entry only counts.
 * @param {Entry[]} entries
 */
export function unclearTokens(entries) {
  const open = entries.filter((entry) => kindOf(entry) === "grant" && !hasEnd(entry, entries));
  return open
    .filter((grant) => entries.some(({ index, more }) => more && index > grant.index))
    .map(({ action }) => action?.token ?? 0);
}

/**
 * Returns the newest entries that have an action. If an old leader has a stuck entry, they begin where the
 * logs differ.
 * @param {Entry[]} entries of one node
 * @param {Entry} [stuck]
 */
export function choose(entries, stuck) {
  const actions = entries.filter((entry) => entry.action && !isRetry(entry, entries));
  const locks = new Set(actions.flatMap(({ action }) => action?.name ?? []));
  const isFolded = locks.size > 1 || unclearTokens(actions).length > 0;
  const rows = actions.filter((entry) => !isFolded || kindOf(entry) !== "release");
  const common = stuck ? rows.filter(({ term }) => term <= stuck.term) : [];
  const recent = rows.slice(Math.max(common.length - 1, 0));
  // The election keeps its row during a long sale, because it explains the stuck entry.
  const election = recent
    .filter((entry) => stuck && entry.term > stuck.term && kindOf(entry) === "new_leader")
    .slice(0, 1);
  const chosen = [...new Set([...election, ...recent.reverse()])].slice(
    0,
    isFolded ? FOLDED_ROWS_MAX : ROWS_MAX,
  );
  return { isFolded, chosen: chosen.sort((a, b) => a.index - b.index) };
}

/**
 * A client that retries an acquire gets the same grant again.
 * @type {(entry: Entry, entries: Entry[]) => boolean}
 */
const isRetry = (entry, entries) =>
  kindOf(entry) === "grant" &&
  entries.some(({ index, action }) => index < entry.index && action?.token === entry.action?.token);
