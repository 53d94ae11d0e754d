// Fits the statement that a service has reported into three short lines, with the request's values in place
// of its parameters. No word is changed or moved, and "…" stands for each part that is left out.

/**
 * @typedef {{ words: string, parameter?: string }} Part a piece of a line; a value has the name of its
 *   parameter
 */

/** How many letters fit into a line. */
export const LETTERS = 27;

/**
 * @param {string} sql
 * @param {Record<string, number | null | undefined>} values by the name of the parameter; the others are left
 *   out
 * @returns {Part[][]}
 */
export function excerptOf(sql, values) {
  /** @type {(line: string) => Part[]} */
  const withValues = (line) =>
    line
      .split(/\$(\w+)/)
      .map((words, at) => (at % 2 ? { words: String(values[words] ?? "…"), parameter: words } : { words }));

  const [, start, changes, where] =
    /^(.*?)(?: set (.*?))?(?: where (.*))?$/.exec(sql.trim().replace(/\s+/g, " ")) ?? [];
  const head = start.replace(/\(.*/, "…");
  // The first of several conditions only finds the row. The others are the checks.
  const checks =
    where
      ?.split(" and ")
      .slice(1)
      .map((check) => `and ${check}`) ?? [];
  if (checks.length > 1) return [`${head} … where …`, ...checks].map(withValues);

  const set = changes ? `set ${changes.replace(/, .*/, ", …")}` : "";
  const fits =
    withValues(set)
      .map(({ words }) => words)
      .join("").length <= LETTERS;
  const lines = fits ? [head, set] : `${head} ${set}`.split(/ (?==)/);
  if (where) lines.push(checks.length ? `where … ${checks[0]}` : `where ${where}`);
  return lines.map(withValues);
}
