// `TextEncoder` and `TextDecoder` of https://encoding.spec.whatwg.org. The engine evaluates this file to get
// the function.

/**
 * The functions of `encoding.rs`.
 * @typedef {object} Native
 * @property {(text: string) => ArrayBuffer} encode
 * @property {(bytes: Uint8Array, encoding: string, isStream: boolean) => Decoded} decode
 * @typedef {{ text: string, isWrong: boolean, unfinished: number }} Decoded
 */

/** @type {(native: Native) => object} */ (
  (native) => {
    const LABELS = {
      'utf-8': 'utf-8 utf8 unicode-1-1-utf-8 unicode11utf8 unicode20utf8 x-unicode20utf8',
      'utf-16le': 'utf-16le utf-16 csunicode iso-10646-ucs-2 ucs-2 unicode unicodefeff',
      'utf-16be': 'utf-16be unicodefffe',
    };

    // A half of a surrogate pair becomes U+FFFD.
    const encode = (/** @type {unknown} */ text) =>
      new Uint8Array(native.encode(`${text}`.replace(/\p{Cs}/gu, '\uFFFD')));

    class TextEncoder {
      get encoding() {
        return 'utf-8';
      }

      encode(text = '') {
        return encode(text);
      }

      /** @type {(text: string, target: Uint8Array) => { read: number, written: number }} */
      encodeInto(text, target) {
        const done = { read: 0, written: 0 };
        for (const character of `${text}`) {
          const bytes = encode(character);
          if (done.written + bytes.length > target.length) break;
          target.set(bytes, done.written);
          done.read += character.length;
          done.written += bytes.length;
        }
        return done;
      }
    }

    class TextDecoder {
      // With `stream`: the start of a character that the next call completes, and whether text was returned.
      #rest = new Uint8Array();
      #hasBegun = false;

      /** @param {{ fatal?: boolean, ignoreBOM?: boolean } | null} [options] */
      constructor(label = 'utf-8', options = {}) {
        const wanted = `${label}`.trim().toLowerCase();
        const found = Object.entries(LABELS).find(([, labels]) => labels.split(' ').includes(wanted));
        if (!found) {
          throw new RangeError(`the encoding '${label}' is not supported: use utf-8, utf-16le or utf-16be`);
        }
        this.encoding = found[0];
        this.fatal = Boolean(options?.fatal);
        this.ignoreBOM = Boolean(options?.ignoreBOM);
      }

      /** @type {(input?: ArrayBuffer | ArrayBufferView, options?: { stream?: boolean } | null) => string} */
      decode(input = new ArrayBuffer(0), options = {}) {
        const isView = ArrayBuffer.isView(input);
        if (!isView && !(input instanceof ArrayBuffer)) {
          throw new TypeError('decode() needs an ArrayBuffer or a typed array');
        }
        const added = isView
          ? new Uint8Array(input.buffer, input.byteOffset, input.byteLength)
          : new Uint8Array(input);
        const bytes = new Uint8Array(this.#rest.length + added.length);
        bytes.set(this.#rest);
        bytes.set(added, this.#rest.length);

        const isStream = Boolean(options?.stream);
        const { text, isWrong, unfinished } = native.decode(bytes, this.encoding, isStream);
        const dropsMark = !this.ignoreBOM && !this.#hasBegun && text.startsWith('\uFEFF');
        this.#rest = bytes.slice(bytes.length - unfinished);
        this.#hasBegun = isStream && (this.#hasBegun || text !== '');
        if (isWrong && this.fatal) throw new TypeError(`the data is not valid ${this.encoding}`);
        return dropsMark ? text.slice(1) : text;
      }
    }

    return { TextEncoder, TextDecoder };
  }
);
