// The address at which phones join. The shop knows it, and it changes when the shop's computer moves to
// another network. If the shop names none, phones use the address of this page.

import { ask } from "./api.js";
import { whileShown } from "./view.js";

/**
 * @typedef {{ address: string, qrCode: string, isReachable: boolean }} Invitation `qrCode` is the URL of an
 *   image
 */

const LOOPBACK = /^((.+\.)?localhost$|127\.|0\.0\.0\.0$|\[::1?\])/;
const IP_ADDRESS = /^([\d.]+$|\[)/;
const EVERY_MS = 2000;
const TIMEOUT_MS = 5000;

/** @type {(url: string) => Invitation} */
function invitationTo(url) {
  const { host, hostname, origin } = new URL(url);
  return {
    address: `${host}/buy`,
    qrCode: `/qr.svg?origin=${encodeURIComponent(origin)}`,
    isReachable: !LOOPBACK.test(hostname),
  };
}

/**
 * A shop that knows only its IP address may be behind a proxy that has this page's name.
 * @type {(publicUrl: string) => boolean}
 */
const isOwnAddressBetter = (publicUrl) =>
  IP_ADDRESS.test(new URL(publicUrl).hostname) &&
  !IP_ADDRESS.test(location.hostname) &&
  !LOOPBACK.test(location.hostname);

export let invitation = invitationTo(location.origin);

/** @param {() => void} onChange is called when `invitation` has another address */
export function followInvitation(onChange) {
  whileShown(document.body, EVERY_MS, async () => {
    const { ok, body } = await ask("GET", "/v1/room", { timeoutMs: TIMEOUT_MS, mayPrompt: false });
    const newer = invitationTo(
      !body?.public_url || isOwnAddressBetter(body.public_url) ? location.origin : body.public_url,
    );
    if (!ok || newer.qrCode === invitation.qrCode) return;
    invitation = newer;
    onChange();
  });
}
