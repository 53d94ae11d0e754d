// Carries what the buyers have seen to the summary. The virtual users of k6 share no memory, so each note
// travels as the name of a check.
import { check } from 'k6';

/**
 * @typedef {{
 *   before: number,
 *   after: number,
 *   beforeRush: number,
 *   secondTickets: number,
 *   isLate?: boolean,
 * }} Count
 * @typedef {{before: number, after: number, expected: number, hasAwaitedRefunds: boolean}
 *   | {error: string}} Charges
 * @typedef {{
 *   response?: import('./response.js').PurchaseResponse,
 *   doubt?: string,
 *   count?: Count,
 *   charges?: Charges,
 *   loss?: import('./losses.js').Loss,
 *   lossDoubt?: string,
 *   isLate?: boolean,
 *   remembersBuyers?: boolean,
 *   hasEnded?: boolean,
 * }} Note
 * @typedef {{name: string, checks: {name: string}[], groups: Group[]}} Group
 */

const PREFIX = 'race=';
let notesWritten = 0;

/** @param {Note} content */
export function note(content) {
  // The name of a check must not contain two colons in a row.
  const json = JSON.stringify({ ...content, order: notesWritten++ }).replace(/:(?=:)/g, '\\u003a');
  check(null, { [PREFIX + json]: () => true });
}

/** Returns the notes in the order of the run. @param {Group} root @returns {Note[]} */
export function notesIn(root) {
  const [setup, teardown] = ['setup', 'teardown'].map((step) =>
    root.groups.find(({ name }) => name === step),
  );
  return [setup, root, teardown].flatMap((group) => {
    const own = group?.checks.filter(({ name }) => name.startsWith(PREFIX)) ?? [];
    return own.map(({ name }) => JSON.parse(name.slice(PREFIX.length))).sort((a, b) => a.order - b.order);
  });
}
