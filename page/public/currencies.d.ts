// The box office writes `/assets/currencies.js` from its table of ISO 4217.

/** The decimal places of each currency that the shop accepts. */
export const DIGITS: Record<string, number>;
