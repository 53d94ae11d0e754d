import { SharedArray } from 'k6/data';
import http from 'k6/http';
import { BASE, show } from './lib/show.js';

const shared = new SharedArray('values', () => [
  new Set([1]),
  new Date(0),
  NaN,
  { gone: undefined, toJSON: () => 1 },
]);
const sent = (body) => () => http.post(`${BASE}/mirror`, body).body;

export default function () {
  show({
    set: sent({ seat: new Set([1, 2]) }),
    nested: sent({ a: new Map([[1, 2]]), b: { c: new Set([1]) }, d: new Uint8Array([1, 2]) }),
    dates: sent({ a: new Date(1200), b: [new Date(0)] }),
    numbers: sent({ a: [1n, 1e21, 1e-7, 0.0001, 123456.5, 1234567.5, 2 ** 40, NaN, -1 / 0] }),
    noForm: () =>
      [new Set([1]), new Map(), new Date(0), new Int8Array(1)].map((body) => http.post(BASE, body).status),
    shared: () => [...shared],
  });
  console.log('>>', new Set([1]), new Date(0), { a: undefined }, 1n, [1n], Symbol('name'), NaN, {
    toJSON: () => 1,
  });
}
