// Reads the reason for a rejection from RFC 9457 problem details. Two responses with the same type, title
// and detail mean the same, even if their other fields differ.

/** Frameworks use these as the default `type` of all errors with one status. */
const GENERIC_TYPE = /^about:blank|\brfc[-/]?\d{4}|http-?status/i;
/** A title that only repeats the status names no reason either. */
const GENERIC_TITLE =
  /^(bad request|conflict|forbidden|gone|locked|not (acceptable|found)|precondition failed|unprocessable \w+)$/i;

/**
 * Returns the identity of a 4xx problem, or nothing if the body says no more than the status.
 * @param {import('k6/http').Response} res
 * @param {{type?: unknown, title?: unknown, detail?: unknown} | null} [json] its body
 */
export function problemOf({ status, headers }, json) {
  const { type, title, detail } = json ?? {};
  if (status < 400 || status >= 500) return undefined;
  if (typeof type !== 'string' || typeof title !== 'string') return undefined;
  // Other formats have these two fields as well, as in {"type": "error", "title": "Sorry"}.
  const isProblem = /[:/]/.test(type) || /problem\+json/i.test(headers['Content-Type'] ?? '');
  const namesStatus = type.split(/\D+/).includes(String(status));
  const isGeneric = !type || namesStatus || GENERIC_TYPE.test(type) || GENERIC_TITLE.test(title);
  // With a catch-all type such as "validation-error", only the detail names the reason. Ids and counts vary.
  const reason = String(detail).replace(/\S+/g, (word) => (/\d/.test(word) ? '#' : word));
  return isProblem && !isGeneric ? JSON.stringify([status, type, title, reason]) : undefined;
}
