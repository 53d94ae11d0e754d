// Gives an imported name the value that a CommonJS file exports. The engine evaluates this file to get the
// function.

/** @type {(all: Record<string, unknown>, name: string, assign: (value: unknown) => void) => void} */ (
  (all, name, assign) => {
    if (name === 'default' && !(name in all)) return assign(all);
    let value = all[name];
    assign(value);

    // As in k6, the name follows a later assignment, such as `exports.token = …` after a login.
    const own = Object.getOwnPropertyDescriptor(all, name);
    const canChange = own ? own.writable && own.configurable : !(name in all) && Object.isExtensible(all);
    if (!canChange) return;
    Object.defineProperty(all, name, {
      configurable: true,
      enumerable: own?.enumerable,
      get: () => value,
      set(next) {
        // An assignment to an object that inherits from the exports changes only that object.
        if (this !== all) {
          Object.defineProperty(this, name, {
            value: next,
            writable: true,
            enumerable: true,
            configurable: true,
          });
          return;
        }
        if (!own) Reflect.defineProperty(all, name, { enumerable: true });
        assign((value = next));
      },
    });
  }
);
