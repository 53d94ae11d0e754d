// Makes a member get its value when it is first read. The engine evaluates this file to get the function.

/** @type {(object: object, name: string, create: () => unknown) => void} */ (
  (object, name, create) => {
    let read = () => keep(create());
    /** @param {unknown} value */
    function keep(value) {
      read = () => value;
      return value;
    }
    Object.defineProperty(object, name, { get: () => read(), set: keep });
  }
);
