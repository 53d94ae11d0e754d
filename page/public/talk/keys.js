// The keys of the talk. They work in both windows.
//
// A clicker is a small keyboard. It moves with the arrow keys, or with Page Up and Page Down. Its start
// button sends F5 or Shift+F5, and Escape the next time. Its button for a black screen sends "." or "b".

/** @typedef {"next" | "back" | "skip" | "repeat" | "start" | "black" | "other"} Command */

/** @type {Record<string, Command | undefined>} */
const COMMANDS = {
  "arrowright": "next",
  "arrowdown": "next",
  "pagedown": "next",
  " ": "next",
  "arrowleft": "back",
  "arrowup": "back",
  "pageup": "back",
  "s": "skip",
  "r": "repeat",
  "f5": "start",
  ".": "black",
  "b": "black",
  // The places of these two keys. With a French or Russian layout, a clicker types other letters there.
  "period": "black",
  "keyb": "black",
};

/**
 * Returns "other" for a key that is left to the browser, and nothing for a shortcut or a modifier.
 * @type {(event: KeyboardEvent) => Command | undefined}
 */
export function commandOf(event) {
  const key = event.key.toLowerCase();
  if (event.altKey || event.ctrlKey || event.metaKey || key === "shift") return undefined;
  if (key === " " && event.target instanceof HTMLButtonElement) return "other";
  return COMMANDS[key] ?? COMMANDS[event.code.toLowerCase()] ?? "other";
}

/** @param {(command: Command) => void} obey */
export function onKey(obey) {
  addEventListener("keydown", (event) => {
    const command = commandOf(event);
    if (!command) return;
    if (command === "other") return obey(command);
    event.preventDefault();
    resetFocus();
    if (!event.repeat) obey(command);
  });
  // A button must not keep the focus after a click of the mouse, or Space would press it again.
  addEventListener(
    "mousedown",
    (event) => event.target instanceof Element && event.target.closest("button") && event.preventDefault(),
  );
}

/** Some clickers also send Tab and Enter. Stray presses must not add up until they follow a link. */
function resetFocus() {
  if (document.activeElement === document.body) return;
  document.querySelector("main")?.focus({ preventScroll: true });
}
