// Finds one seat in the responses of several buyers. A shop can sell the right number of tickets, and still
// give two of them the same seat.
//
// Equal values prove an oversell only if the user has named the field, because seat 2 may exist in each row.
// Otherwise, equal values in a field with "seat" in its name only prevent a pass. Other fields, such as a
// price, are not compared.
import { SEAT_FIELDS, setting } from './settings.js';
import { oneLine } from './text.js';

/**
 * @typedef {{field: string, seat: string, mayBeQuantity?: boolean}[]} Seats ways to read a response's seat
 * @typedef {{buyer: {number: number, quantity: number}, seats: Seats}} Sale
 * @typedef {{field: string, seat: string, buyers: number}} SharedSeat
 * @typedef {{path: string, value: unknown}} Field
 */

/** A name with one of these words says something about seats, but not which seat a buyer has. */
const OTHER_WORDS = [
  'amount',
  'available',
  'capacity',
  'category',
  'class',
  'cost',
  'count',
  'fee',
  'free',
  'left',
  'max',
  'next',
  'per',
  'price',
  'quantity',
  'remaining',
  'sold',
  'status',
  'taken',
  'total',
  'type',
];
/** The end of a name that certainly means one seat, as in `assigned_seat`, `seatNo` and `seats[].id`. */
const ONE_SEAT = /\bseat(s item)?( (code|id|label|no|nr|number)(s? item)?)?$/;
const IS_SWITCHED_OFF = SEAT_FIELDS.join() === 'none';
const IS_NAMED = SEAT_FIELDS.length > 0 && !IS_SWITCHED_OFF;

/**
 * A cart's response is read once for each of its seats.
 * @param {unknown} json the body of a response @param {number} quantity @returns {Seats}
 */
export function seatsIn(json, quantity) {
  if (IS_SWITCHED_OFF) return [];
  return Array.from({ length: quantity }, (_, at) => seatsAmong(fieldsOf(json, '', { at, quantity }))).flat();
}

/** @param {Field[]} fields @returns {Seats} */
function seatsAmong(fields) {
  if (IS_NAMED) {
    const values = SEAT_FIELDS.map((name) => valueOf(name, fields));
    return values.every(Boolean) ? [{ field: SEAT_FIELDS.join(), seat: values.join(', ') }] : [];
  }
  const parts = fields.filter(({ path, value }) => typeof value === 'string' && isAboutSeat(path));
  const certain = parts.filter(({ path }) => ONE_SEAT.test(wordsOf(path).join(' ')));
  if (certain.length > 0) return certain.map((field) => seatOf([field]));
  // Other names count together, such as `seat_row` and `seat_column`.
  return parts.length > 0 ? [{ ...seatOf(parts), mayBeQuantity: true }] : [];
}

/** Whether a field of a response with a seat helps to name that seat. @param {string} path */
export function isPartOfSeat(path) {
  const name = ` ${wordsOf(path).join(' ')}`;
  const isEnd = (/** @type {string} */ field) => name.endsWith(` ${wordsOf(nameOf(field)).join(' ')}`);
  return isAboutSeat(path) || ['row', ...SEAT_FIELDS].some(isEnd);
}

/** Says what a pass has shown about the seats. @param {Sale[]} sales */
export function aboutComparedSeats(sales) {
  const [first] = comparableSeats(sales);
  return first
    ? `No two buyers got the same "${oneLine(first.field, 48)}".`
    : `Seat numbers were not compared. If responses include one, add ${setting('SEAT_FIELD')}.`;
}

/** Returns a seat that was certainly sold to several buyers. @param {Sale[]} sales */
export function provenSharedSeat(sales) {
  return IS_NAMED ? mostSharedSeat(sales) : undefined;
}

/**
 * Says why the seats of these responses allow no pass, and which flag decides it.
 * @param {Sale[]} sales the responses that certainly have a ticket
 * @param {Sale[]} possible these, and the responses that may have one
 */
export function doubtAboutSeats(sales, possible) {
  const shared = mostSharedSeat(possible);
  if (shared) return aboutSharedSeat(shared);
  if (IS_NAMED && possible.length === 0) {
    return `The responses do not show which buyers have a ticket, so ${setting('SEAT_FIELD')} cannot work.`;
  }
  const lacksSeat = (/** @type {Sale} */ sale) => sale.seats.length === 0;
  if (IS_NAMED && (sales.some(lacksSeat) || possible.every(lacksSeat))) {
    return (
      `${setting('SEAT_FIELD', SEAT_FIELDS.join())} does not match exactly one JSON value in each sale. ` +
      'Check that each field exists, and give its full path, such as ticket.seat.'
    );
  }
  return undefined;
}

/** @param {SharedSeat} shared */
function aboutSharedSeat({ field, seat, buyers }) {
  const finding = `${buyers} buyers got the same seat: "${oneLine(field, 60)}" is ${seat} in their responses.`;
  if (IS_NAMED) {
    return `${finding} If these are sales, identify them with ${setting('SOLD_TEXT', 'TEXT')}.`;
  }
  // The name comes from the shop, and the user may paste it into a shell.
  const name = field.replace(/[^\w.,]+/g, '_');
  return [
    finding,
    `If that alone identifies a seat, add ${setting('SEAT_FIELD', name)}`,
    `If it also needs a field such as row, add ${setting('SEAT_FIELD', `row,${name}`)}`,
    `If your seats are unnumbered, add ${setting('SEAT_FIELD', 'none')}`,
  ].join('\n');
}

/** A buyer who repeats a purchase counts once. @param {Sale[]} sales */
function mostSharedSeat(sales) {
  /** @type {Map<string, Set<number>>} */
  const buyersOfSeats = new Map();
  /** @type {SharedSeat | undefined} */
  let most;
  for (const { buyer, field, seat } of comparableSeats(sales)) {
    const key = `${field}=${seat}`;
    const buyers = buyersOfSeats.get(key) ?? new Set();
    buyers.add(buyer.number);
    buyersOfSeats.set(key, buyers);
    if (buyers.size > (most?.buyers ?? 1)) most = { field, seat: oneLine(seat, 40), buyers: buyers.size };
  }
  return most;
}

/** A field such as `seats` is a quantity if its values are all equal, or what each buyer wanted. @param {Sale[]} sales */
function comparableSeats(sales) {
  const all = sales.flatMap(({ buyer, seats }) => seats.map((seat) => ({ ...seat, buyer })));
  const isQuantity = all.every(
    ({ seat, buyer, mayBeQuantity }) => mayBeQuantity && [all[0].seat, String(buyer.quantity)].includes(seat),
  );
  return isQuantity ? [] : all;
}

/** @param {Field[]} fields */
function seatOf(fields) {
  const names = fields.map(({ path }) => nameOf(path));
  return { field: names.join(), seat: fields.map(({ value }) => value).join(', ') };
}

/** @param {string} path */
function isAboutSeat(path) {
  if (!/seat/i.test(path)) return false;
  return !wordsOf(path).some((word) => OTHER_WORDS.includes(word));
}

/** Splits `.seats[].rowNo` into seats, item, row and no. @param {string} path @returns {string[]} */
function wordsOf(path) {
  const spaced = path.replaceAll('[]', ' item ').replace(/([a-z])([A-Z])/g, '$1 $2');
  return spaced.toLowerCase().match(/[a-z\u00c0-\u1fff\u3040-\ud7ff]+/g) ?? [];
}

/**
 * Lists the texts, numbers and objects with their paths, such as `.tickets[].seat`. Of a list, it reads the
 * item of one seat. A list that is longer than the purchase is something else, such as a plan of the hall.
 * @param {unknown} value @param {string} path @param {{at: number, quantity: number}} seat @returns {Field[]}
 */
function fieldsOf(value, path, seat) {
  if (!value || value === true) return [];
  if (Array.isArray(value)) {
    return value.length > seat.quantity ? [] : fieldsOf(value[seat.at] ?? value[0], `${path}[]`, seat);
  }
  const members = typeof value === 'object' ? Object.entries(value) : [];
  return [{ path, value }, ...members.flatMap(([name, member]) => fieldsOf(member, `${path}.${name}`, seat))];
}

/**
 * Finds a field by its path, or by an end that no other path has.
 * @param {string} name @param {Field[]} fields
 */
function valueOf(name, fields) {
  let found = fields.filter(({ path }) => nameOf(path) === nameOf(name));
  if (found.length === 0) found = fields.filter(({ path }) => nameOf(path).endsWith(`.${nameOf(name)}`));
  if (found.length !== 1) return undefined;
  const { value } = found[0];
  return typeof value === 'string' ? value : JSON.stringify(value);
}

/** Turns `tickets[0].seat` and `#tickets.0.seat` into `tickets.seat`. @param {string} path */
function nameOf(path) {
  return path
    .replace(/\[0?]|\.0\b/g, '')
    .replace(/^[#$.]+/, '')
    .replace(/[ -]+/g, '_');
}
