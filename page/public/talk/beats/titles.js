// The first and the last beat. They change nothing in the shop.

import { invitation } from "../../invitation.js";
import { drawAdvice, drawLobby, drawNextSteps } from "../../pictures/titles.js";
import { feed } from "../feed.js";

/** @type {import("./index.js").Play<{}>} */
export const opening = { isDark: true, moves: [], draw: () => drawLobby(invitation, feed.audience.phones) };

/** @type {import("./index.js").Play<{}>} */
export const closing = {
  isDark: true,
  moves: [],
  draw: (_, { list = [], key }) => (key ? drawAdvice(list) : drawNextSteps(list)),
};
