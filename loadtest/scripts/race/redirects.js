// Finds requests that the shop sent on to another URL, as frameworks do to add a missing slash. Only the first
// request of each buyer leaves at the meeting point, so the second ones reach the shop too far apart to race.
import http from 'k6/http';
import { URLS } from './settings.js';
import { oneLine } from './text.js';

/**
 * @import { Response } from 'k6/http'
 * @typedef {{status: number, url: string}} Redirect
 */

/** These say that the request belongs elsewhere. A 302 or 303 usually follows a finished purchase. */
const MOVED = [301, 307, 308];

/** k6 lacks this function, and also meeting points. */
const { redirectsOf } = /** @type {{redirectsOf?(res: Response): Redirect[]}} */ (http);
export const HAS_MEETING_POINTS = Boolean(redirectsOf);

/**
 * Returns where the shop sent this request instead of handling it, if it did.
 * @param {Response} res
 * @returns {Redirect | undefined}
 */
export function moveOf(res) {
  const redirects = redirectsOf?.(res) ?? [];
  const end = redirects.findIndex(({ status }) => !MOVED.includes(status));
  const moves = end < 0 ? redirects : redirects.slice(0, end);
  if (moves.length === 0) return undefined;
  const { status } = moves.find((move) => move.status === 301) ?? moves[0];
  return { status, url: oneLine(moves[moves.length - 1].url, 300) };
}

/** Says why these requests prove nothing, and what to change. @param {string} what @param {Redirect} move */
export function aboutMove(what, { status, url }) {
  const effect =
    status === 301
      ? 'which repeats each as a GET, without its body'
      : 'so they were sent again, and no longer together';
  const own = URLS.some((template) => /[?{]/.test(template)) ? ', with your query and placeholders' : '';
  return (
    `The shop redirected ${what} with ${status}, ${effect}. That is no evidence for a pass. ` +
    `Reset the stock, and use the URL that it redirects to${own}:\n${url}\n` +
    'If that is the page after a finished purchase, redirect with 303 instead.'
  );
}
