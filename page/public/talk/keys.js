// The keys of the talk. They work in both windows. A clicker sends arrow keys, or Page Up and Page Down.

/** @typedef {"next" | "back" | "skip" | "repeat"} Command */

/** @type {Record<string, Command | undefined>} */
const COMMANDS = {
  "arrowright": "next", "arrowdown": "next", "pagedown": "next", " ": "next",
  "arrowleft": "back", "arrowup": "back", "pageup": "back",
  "s": "skip",
  "r": "repeat",
};

/** @param {(command: Command) => void} obey */
export function onKey(obey) {
  addEventListener("keydown", (event) => {
    const command = COMMANDS[event.key.toLowerCase()];
    if (!command || event.altKey || event.ctrlKey || event.metaKey) return;
    // Space presses the button that has the focus.
    if (event.key === " " && event.target instanceof HTMLButtonElement) return;
    event.preventDefault();
    if (!event.repeat) obey(command);
  });
  // A button must not keep the focus after a click of the mouse, or Space would press it again.
  addEventListener("mousedown", (event) => event.target instanceof Element && event.target.closest("button") && event.preventDefault());
}
