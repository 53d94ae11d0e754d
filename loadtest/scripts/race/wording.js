// Finds the user's text for a sale or a rejection in a response, as it was sent or as a browser shows it.
import http from 'k6/http';
import { REFUSED_TEXT, SOLD_TEXT } from './settings.js';

/** @import { Response } from 'k6/http' */

/** k6 lacks this function. Its `html()` decodes entities too, but no charset. */
const { textOf } = /** @type {{textOf?(res: Response): string}} */ (http);

/** @param {Response} res @param {string} redirect the path and the query that it has led to */
export function userTextsIn(res, redirect) {
  if (!SOLD_TEXT && !REFUSED_TEXT) return { hasSoldText: false, hasRefusedText: false };
  const [sold, refused] = [SOLD_TEXT, REFUSED_TEXT].map((text) => normalized(text ?? ''));
  const views = [`${res.body ?? ''}\n${redirect}`, decodedBody(res), decodedUrl(redirect)].map(normalized);
  const hasRefusedText = Boolean(refused) && views.some((view) => view.includes(refused));
  // The last sale may also say "sold out". But "fully booked" does not say "booked", even if only one view
  // shows it.
  const sales =
    hasRefusedText && refused.includes(sold) ? views.filter((view) => view.includes(refused)) : views;
  const hasSoldText =
    Boolean(sold) &&
    sales.some((view) => (refused.includes(sold) ? view.replaceAll(refused, ' ') : view).includes(sold));
  return { hasSoldText, hasRefusedText };
}

/** Removes tags, and resolves HTML's entities and JSON's escapes. @param {Response} res */
function decodedBody(res) {
  if (!res.body) return '';
  const text = textOf?.(res).replace(/<[^<>]*>/g, '') ?? res.html().text();
  return text.replace(/\\(u[\da-fA-F]{4}|["\\/bfnrt])/g, (escape) => JSON.parse(`"${escape}"`));
}

/** @param {string} url */
function decodedUrl(url) {
  try {
    return decodeURIComponent(url.replaceAll('+', ' '));
  } catch {
    return '';
  }
}

/** Line breaks and no-break spaces look like spaces, and "é" can be one character or two. @param {string} text */
function normalized(text) {
  return text.replace(/\s+/g, ' ').normalize();
}
