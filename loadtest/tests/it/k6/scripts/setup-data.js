import { createHash } from 'k6/crypto';
import { SharedArray } from 'k6/data';
import http from 'k6/http';
import { BASE, show } from './lib/show.js';

const shared = new SharedArray('seats', () => [{ row: 'A' }]);

class Buyer {
  name = 'Ana';
  get initial() {
    return 'A';
  }
  toJSON() {
    return 'not called';
  }
}

export function setup() {
  const twice = { seat: 1 };
  const response = http.post(`${BASE}/mirror`, '{"token":"t"}');
  return {
    set: new Set([1, new Set(['a'])]),
    map: new Map([
      ['a', 1],
      [{ key: 1 }, new Set([2])],
    ]),
    dates: [0, 1200, 1234, 10_000, -1, NaN].map((time) => new Date(time)),
    bytes: [new Uint8Array([1, 2, 255]).subarray(1), new Uint8ClampedArray([1]), new Uint8Array(0)],
    numbers: [new Int8Array([-1]), new Float32Array([0.1]), new Float64Array([0.1]), new BigInt64Array([1n])],
    buffers: [new ArrayBuffer(2), new DataView(new ArrayBuffer(2))],
    missing: { member: undefined, items: [undefined, null] },
    primitives: [1n, 2n ** 70n, 1e21, Symbol('name'), '\ud800 😀 "<'],
    boxed: [Object(1), Object(true), Object('text')],
    objects: [new Buyer(), Object.create({ inherited: 1 }), twice, twice],
    opaque: [new Error('lost'), /a/, Promise.resolve(1), new WeakMap(), new Proxy({ a: 1 }, {})],
    ofK6: [shared, shared[0], [...shared], http.cookieJar(), createHash('md5'), response.json()],
    response,
  };
}

function report(phase, { response, ...data }) {
  const members = Object.entries({
    ...data,
    response: [response.status, response.body, response.request.method],
  });
  show(Object.fromEntries(members.map(([name, value]) => [`${phase} ${name}`, () => value])));
}

export default (data) => report('iteration', data);
export const teardown = (data) => report('teardown', data);
export const handleSummary = (summary) => (report('summary', summary.setup_data), {});
