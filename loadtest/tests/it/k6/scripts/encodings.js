// Bodies that are packed, corrupt, cut off or empty.
import http from 'k6/http';
import { BASE, show } from './lib/show.js';

// "sold out"
const PACKED = {
  gzip: '1f8b08000000000002032bcecf4951c82f2d01000f701ecf08000000',
  deflate: '789c2bcecf4951c82f2d01000e50032b',
  br: '8b0380736f6c64206f757403',
  zstd: '28b52ffd2408410000736f6c64206f7574bb12748f',
};
const GZIP_THEN_BR = '8b0d801f8b08000000000002032bcecf4951c82f2d01000f701ecf0800000003';

function get(encoding, hex, { status = 200, method = 'GET', ...params } = {}) {
  const res = http.request(method, `${BASE}/bytes/${status}/${hex}`, null, {
    headers: { Encoding: encoding },
    ...params,
  });
  return [res.status, res.error === '' ? res.body : 'an error', Object.keys(res.cookies)];
}

export default function () {
  for (const [name, hex] of Object.entries(PACKED)) {
    show({
      [name]: () => get(name, hex),
      [`${name}, corrupt`]: () => get(name, 'ffffffffffffffffffffffff'),
      [`${name}, code`]: () =>
        http.get(`${BASE}/bytes/200/ffffffffffffffffffffffff`, { headers: { Encoding: name } }).error_code,
      [`${name}, wrong end`]: () => get(name, `${hex.slice(0, -2)}55`),
      [`${name}, cut off`]: () => get(name, hex.slice(0, -10)),
      [`${name}, twice`]: () => get(name, hex + hex),
      [`${name}, empty`]: () => get(name, ''),
      [`${name}, HEAD`]: () => get(name, '', { method: 'HEAD' }),
      [`${name}, 204`]: () => get(name, '', { status: 204 }),
      [`${name}, discarded`]: () => get(name, 'ff', { responseType: 'none' }),
    });
  }
  show({
    two: () => get('gzip, br', GZIP_THEN_BR),
    unknown: () => get('identity, rot13', '6869'),
    capitals: () => get('GZIP', '6869'),
    thrown: () => get('gzip', 'ff', { throw: true }),
    'a redirect that is followed': () => get('gzip', 'ff', { status: 302 }),
    'a redirect that is not': () => get('gzip', 'ff', { status: 302, redirects: 0 }),
  });
}
