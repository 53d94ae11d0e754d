// Converts the options and the result of `setup` to JSON. k6 does this in Go, so the result is not that of
// `JSON.stringify`. The engine evaluates this file to get the function.

/**
 * @type {(
 *   root: unknown,
 *   isProxy: (value: object) => boolean,
 *   keepsNaN: boolean,
 * ) => { json?: string, refused?: string }}
 */ (
  (root, isProxy, keepsNaN) => {
    /** @type {string[]} */
    const path = [];
    const parents = new Set();
    /** @type {string | undefined} */
    let refused;

    /** @type {(what: string) => string} */
    const refuse = (what) => (refused ??= path.length > 0 ? `${what} at \`${path.join('.')}\`` : what);

    /** @type {(text: string) => string} */
    const quote = (text) => JSON.stringify(text.replace(/\p{Surrogate}/gu, '\ufffd'));

    /** @type {(value: number) => string} */
    const number = (value) => {
      if (Number.isFinite(value)) return Object.is(value, -0) ? '-0' : `${value}`;
      return keepsNaN ? `"${value}"` : refuse(`${value}`);
    };

    /** @type {(value: number) => number} Returns the shortest number that has the same 32 bits. */
    const shorten = (value) =>
      [1, 2, 3, 4, 5, 6, 7, 8, 9]
        .map((digits) => Number(value.toPrecision(digits)))
        .find((short) => Math.fround(short) === value) ?? value;

    /** @type {(value: Date) => string} Local time, without zeros at the end of the fraction. */
    const date = (value) => {
      if (Number.isNaN(value.getTime())) return 'null';
      if (value.getFullYear() < 0 || value.getFullYear() > 9999) {
        return refuse('a date outside of the years 0 to 9999');
      }
      const ahead = -value.getTimezoneOffset() * 60_000;
      const zone =
        ahead === 0 ? 'Z' : (ahead > 0 ? '+' : '-') + new Date(Math.abs(ahead)).toISOString().slice(11, 16);
      return `"${new Date(value.getTime() + ahead).toISOString().replace(/\.?0*Z$/, zone)}"`;
    };

    /** @type {(key: string | number, value: unknown) => string} */
    const member = (key, value) => {
      path.push(`${key}`);
      const json = convert(value);
      path.pop();
      return json;
    };

    /** @type {(items: Iterable<unknown>) => string} */
    const list = (items) => `[${Array.from(items, (item, at) => member(at, item)).join()}]`;

    /** @type {(value: any) => string} */
    const object = (value) => {
      // k6 does not look into a proxy, a SharedArray or a cookie jar. Our responses are proxies, and those of
      // k6 are not.
      if (isProxy(value) ? typeof value.json !== 'function' : typeof value.cookiesForURL === 'function') {
        return '{}';
      }
      if (Array.isArray(value) || value instanceof Set || value instanceof Map) return list(value);
      if (value instanceof Date) return date(value);
      if (value instanceof Uint8Array || value instanceof Uint8ClampedArray) {
        return value.length > 0 ? `"${/** @type {any} */ (new Uint8Array(value)).toBase64()}"` : 'null';
      }
      if (value instanceof Float32Array) return list(Array.from(value, shorten));
      if (ArrayBuffer.isView(value) && !(value instanceof DataView)) {
        return list(/** @type {Int8Array} */ (value));
      }
      if (value instanceof String) return '{}';
      if ([Number, Boolean, BigInt, Symbol].some((type) => value instanceof type)) {
        return convert(value.valueOf());
      }
      return `{${Object.keys(value)
        .map((key) => `${quote(key)}:${member(key, value[key])}`)
        .join()}}`;
    };

    /** @type {(value: unknown) => string} */
    const convert = (value) => {
      if (value === undefined || value === null || refused) return 'null';
      if (typeof value === 'string') return quote(value);
      if (typeof value === 'number') return number(value);
      if (typeof value === 'symbol') return quote(value.description ?? '');
      if (typeof value === 'function') return refuse('a function');
      if (typeof value !== 'object') return `${value}`;
      if (parents.has(value)) return refuse('an object that contains itself');
      parents.add(value);
      const json = object(value);
      parents.delete(value);
      return json;
    };

    const json = root === undefined ? undefined : convert(root);
    return refused ? { refused } : { json };
  }
);
