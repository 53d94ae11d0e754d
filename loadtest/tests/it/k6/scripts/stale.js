// The server closes a kept-alive connection when a request arrives.
import http from 'k6/http';
import { BASE, show } from './lib/show.js';

function afterAnother(path, method, params) {
  http.get(`${BASE}/nth`);
  const res = http.request(
    method,
    BASE + path,
    method === 'GET' || method === 'HEAD' ? null : 'one ticket',
    params,
  );
  return [res.status, http.get(`${BASE}/hang-ups`).body];
}

export default function () {
  const tagged = { headers: { 'Idempotency-Key': 'k' }, tags: { together: 'first' } };
  http.post(`${BASE}/always-close`, 'one ticket', tagged);
  show({
    'a new connection': () => [http.get(`${BASE}/always-close`).status, http.get(`${BASE}/hang-ups`).body],
  });
  for (const path of ['/close', '/reset', '/always-close', '/close-in-body']) {
    for (const method of ['GET', 'HEAD', 'OPTIONS', 'POST', 'PUT', 'DELETE']) {
      if (method !== 'HEAD' || path !== '/close-in-body') {
        show({ [`${method} ${path}`]: () => afterAnother(path, method) });
      }
    }
    for (const name of ['Idempotency-Key', 'x-idempotency-key']) {
      show({ [`${name} ${path}`]: () => afterAnother(path, 'POST', { headers: { [name]: 'k' } }) });
    }
  }
  show({ 'at a meeting point': () => afterAnother('/close', 'GET', { tags: { together: 'buy' } }) });
}
