import http from 'k6/http';
import { BASE, show } from './lib/show.js';

export const options = { userAgent: 'test' };

export default function () {
  const mirror = (body, params) => http.post(`${BASE}/mirror`, body, params);
  const basics = (r) => [r.status, r.status_text, r.proto, r.url, r.body, r.error, r.error_code];
  const data = mirror('{"a":[{"b":1},{"b":2,"c":"x"}],"n":null,"d.e":3}');
  const paths = [
    'a.0.b',
    'a.#',
    'a.#.b',
    'n',
    'zz',
    'd\\.e',
    'a.#(b==2).c',
    'a.#(b>0)#.b',
    '',
    'a[0]',
    '@this',
    'a|0',
  ];
  show({
    basics: () => [200, 204, 404].map((status) => basics(http.get(`${BASE}/mirror?status=${status}`))),
    copies: () => [basics({ ...mirror('a') }), basics(JSON.parse(JSON.stringify(mirror('b'))))],
    head: () => http.head(BASE).body,
    timeout: () => basics(http.get(`${BASE}/?ms=60000`, { timeout: '100ms' })),
    refused: () => basics(http.get(__ENV.CLOSED_URL)),
    headers: () =>
      http.get(`${BASE}/?idempotent-replayed=1&idempotent-replayed=2`).headers['Idempotent-Replayed'],
    timings: () => [Object.keys(data.timings).sort(), http.get(`${BASE}/?ms=50`).timings.duration >= 50],
    request: () => [data.request.url, data.request.body, data.request.headers['User-Agent'], data.remote_ip],
    paths: () => paths.map((path) => [typeof data.json(path), data.json(path)]),
    notJson: () => mirror('x').json(),
    pathInText: () => mirror('x').json('a'),
    discarded: () => mirror('1', { responseType: 'none' }).json(),
    binary: () => [...new Uint8Array(mirror('é', { responseType: 'binary' }).body)],
    gzip: () => http.post(`${BASE}/mirror?content-encoding=gzip`, 'packed').body,
  });
}
