// The box office writes `/assets/strategy-list.js` from the Rust enum `Strategy`.

/** All strategies, in the order of the menus. `label` is English. A safe strategy promises that no seat is sold twice. */
export const STRATEGIES: { name: string; label: string; isSafe: boolean }[];
