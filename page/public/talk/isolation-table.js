// How many tickets two buyers got for one seat on PostgreSQL, each inside a transaction. Lab 13 makes this
// table, and its test compares the result with these lines.

export const LEVELS = ["read committed", "repeatable read", "serializable"];

/** For each kind of code, the tickets under each of the `LEVELS`. */
export const TICKETS = {
  counter: [2, 1, 1],
  count: [2, 2, 1],
  statement: [2, 2, 1],
};
