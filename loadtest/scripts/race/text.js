// Reads and prints the texts that come from a shop.

/**
 * Numbers become strings, so that a long id keeps all digits.
 * @param {string} body
 * @returns {any} undefined if it is not JSON
 */
export function parseJson(body) {
  // This also drops a byte order mark.
  const text = body.trim();
  try {
    JSON.parse(text);
    return JSON.parse(
      text.replace(/"(?:\\.|[^"\\])*"|(-?\d[\d.eE+-]*)/g, (all, number) => (number ? `"${all}"` : all)),
    );
  } catch {
    return undefined;
  }
}

/**
 * Returns each plain value with its path, such as `.order.id`.
 * @param {unknown} json
 * @returns {[string, unknown][]}
 */
export function leavesOf(json, path = '') {
  if (json === null || typeof json !== 'object') return [[path, json]];
  return Object.entries(json).flatMap(([name, member]) => leavesOf(member, `${path}.${name}`));
}

/**
 * Shortens a text, and removes control characters, and the password and the query of a URL.
 * @param {string} text
 */
export function oneLine(text, most = 140) {
  const line = text.replace(/(https?:\/\/)(?:[^/\s]*@)?([^\s"?]*)[^\s"]*/g, '$1$2');
  const visible = line.replace(/[^!-~\u00a1-\u2027\u2070-\uffff]+/g, ' ').trim();
  // A letter has at most two UTF-16 code units.
  const letters = [...visible.slice(0, 2 * most + 1)];
  return letters.slice(0, most).join('') + (letters.length > most ? '…' : '');
}

/** @param {number} number @param {string} noun */
export function amount(number, noun) {
  return `${number} ${noun}${number === 1 ? '' : 's'}`;
}
