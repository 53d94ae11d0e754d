// Turns a name as people type or paste it into one that the shop accepts, and that the projector can show.

/** The shop's limit for a buyer, in UTF-8. */
const BYTES_MAX = 128;
/** Unicode gives these no glyph. The braille blank has one, but it is empty. */
const INVISIBLE = /[\p{Default_Ignorable_Code_Point}\p{Cf}\p{Cs}\u2800]/gu;
/** Joiners, variation selectors and tags are invisible too, but they belong to emoji and to some scripts. */
const JOINING = /\p{Join_Control}|\p{Variation_Selector}|[\u{e0020}-\u{e007f}]/u;

/**
 * Removes control and invisible characters, and collapses white space. Returns "" if nothing visible is left.
 * @param {string} text
 */
export function cleanName(text) {
  const name = text
    .replace(INVISIBLE, (character) => (JOINING.test(character) ? character : ""))
    .replace(/[\s\p{Cc}]+/gu, " ")
    .trim()
    // The shop counts the bytes of this form too, which is sometimes the longer one.
    .normalize("NFC");
  return /[^\s\p{M}]/u.test(name.replace(INVISIBLE, "")) ? name : "";
}

/**
 * Cuts a name to the shop's limit, between two code points.
 * @param {string} name
 */
export function shortenName(name) {
  const { read } = new TextEncoder().encodeInto(name, new Uint8Array(BYTES_MAX));
  return name.slice(0, read).trimEnd();
}
