// `TextEncoder` and `TextDecoder` of https://encoding.spec.whatwg.org. The engine evaluates this file to get
// the function.

/**
 * The functions of `encoding.rs`.
 * @typedef {object} Native
 * @property {(text: string) => ArrayBuffer} encode
 * @property {(label: string, keepsMark: boolean) => [name: string, decode: Decode]} decoder
 * @typedef {(bytes: Uint8Array, isStream: boolean) => [text: string, isMalformed: boolean]} Decode
 */

/** @type {(native: Native) => object} */ (
  (native) => {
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
      #decode;

      /** @param {{ fatal?: boolean, ignoreBOM?: boolean } | null} [options] */
      constructor(label = 'utf-8', options = {}) {
        this.fatal = Boolean(options?.fatal);
        this.ignoreBOM = Boolean(options?.ignoreBOM);
        const [name, decode] = native.decoder(`${label}`, this.ignoreBOM);
        this.encoding = name;
        this.#decode = decode;
      }

      /** @type {(input?: ArrayBuffer | ArrayBufferView, options?: { stream?: boolean } | null) => string} */
      decode(input = new ArrayBuffer(0), options = {}) {
        const isView = ArrayBuffer.isView(input);
        if (!isView && !(input instanceof ArrayBuffer)) {
          throw new TypeError('decode() needs an ArrayBuffer or a typed array');
        }
        const bytes = isView
          ? new Uint8Array(input.buffer, input.byteOffset, input.byteLength)
          : new Uint8Array(input);

        const [text, isMalformed] = this.#decode(bytes, Boolean(options?.stream));
        if (isMalformed && this.fatal) throw new TypeError(`the data is not valid ${this.encoding}`);
        return text;
      }
    }

    return { TextEncoder, TextDecoder };
  }
);
