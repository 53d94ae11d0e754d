// What the page remembers. A browser can block its storage, or have no room in it. Values then last until the
// next reload.

/** @param {"localStorage" | "sessionStorage"} kind */
function storageOf(kind) {
  /** @type {Map<string, string>} */
  const refused = new Map();
  return {
    /** @type {(name: string) => string | null} */
    getItem(name) {
      try {
        return refused.get(name) ?? window[kind].getItem(name);
      } catch {
        return null;
      }
    },
    /** @type {(name: string, value: string) => void} */
    setItem(name, value) {
      try {
        window[kind].setItem(name, value);
        refused.delete(name);
      } catch {
        refused.set(name, value);
      }
    },
  };
}

export const browserStorage = storageOf("localStorage");
export const tabStorage = storageOf("sessionStorage");
