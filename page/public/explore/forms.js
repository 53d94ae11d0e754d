// Reads forms, and says in the language of the page why a field is refused. The browser would say it in its
// own language.

import { cleanName } from "../buyer-name.js";
import { find } from "../view.js";
import { t } from "../words.js";

/** @type {Set<HTMLInputElement>} */
const refused = new Set();

/**
 * The pressed button counts as a field.
 * @type {(selector: string, action: (fields: Record<string, string>) => void) => void}
 */
export function onSubmit(selector, action) {
  const form = /** @type {HTMLFormElement} */ (find(selector));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    action(/** @type {Record<string, string>} */ (Object.fromEntries(new FormData(form, event.submitter))));
  });
}

/**
 * Returns the name in a field without its invisible characters. If the shop would reject it, says why and
 * returns "".
 * @type {(field: HTMLInputElement, bytesMax: number) => string}
 */
export function readName(field, bytesMax) {
  const name = cleanName(field.value);
  if (name && new TextEncoder().encode(name).length <= bytesMax) return name;
  field.setCustomValidity(name ? t("This name is too long. Shorten it.") : t("Write a name."));
  refused.add(field);
  field.reportValidity();
  return "";
}

export function explainRefusals() {
  addEventListener(
    "invalid",
    ({ target: field }) => {
      if (!(field instanceof HTMLInputElement) || field.validity.customError) return;
      field.setCustomValidity(refusal(field));
      refused.add(field);
    },
    true,
  );
  // A field with a message is invalid, whatever its value. So the message ends before the next try.
  for (const name of ["input", "click", "keydown"]) {
    addEventListener(
      name,
      () => {
        for (const field of refused) field.setCustomValidity("");
        refused.clear();
      },
      true,
    );
  }
}

/**
 * @param {HTMLInputElement} field
 * @returns {string}
 */
function refusal({ type, min, max, validity }) {
  if (type === "number") {
    return max
      ? t("Write a whole number from {0} to {1}.", min, max)
      : t("Write a whole number of {0} or more.", min);
  }
  if (validity.valueMissing) return t("Fill in this field.");
  return t("An id has 1 to 64 characters: a to z, digits and dashes.");
}
