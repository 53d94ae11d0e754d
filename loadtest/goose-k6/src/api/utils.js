// The functions that scripts import from https://jslib.k6.io/k6-utils. They are our own, so nothing is
// downloaded.

/** @returns {string} */
export function uuidv4() {
  return crypto.randomUUID();
}

/** @type {(min: number, max: number) => number} Both ends are included. */
export const randomIntBetween = (min, max) => Math.floor(Number(min) + Math.random() * (max - min + 1));

/** @type {<T>(items: ArrayLike<T>) => T} */
export const randomItem = (items) => items[randomIntBetween(0, items.length - 1)];

/** @type {(length: number, letters?: string) => string} */
export const randomString = (length, letters = 'abcdefghijklmnopqrstuvwxyz') =>
  Array.from({ length }, () => randomItem(letters)).join('');

/** @type {(text: string, left: string, right: string, all?: boolean) => string | string[] | null} */
export const findBetween = (text, left, right, all = false) => {
  const [before, after] = [left, right].map((mark) => mark.replace(/\W/g, '\\$&'));
  const found = Array.from(text.matchAll(new RegExp(`${before}(.*?)${after}`, 'gs')), (match) => match[1]);
  if (found.length === 0) return null;
  return all ? found : found[0];
};
