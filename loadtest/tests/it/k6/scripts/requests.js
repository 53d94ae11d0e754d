import http, { get } from 'k6/http';
import { BASE, show } from './lib/show.js';

export const options = {
  userAgent: 'test',
  thresholds: {
    'http_reqs{ status : "200", method:GET}': ['count>0'],
    'http_reqs{name:buy}': ['count==1'],
    'http_reqs{kind:7}': ['count==1'],
    'http_reqs{expected_response:false}': [],
    'http_reqs{error_code:1404}': [],
    'http_reqs{status:302}': [],
    [`http_reqs{name:${BASE}/seat/\${}}`]: ['count==2'],
  },
};
http.setResponseCallback(http.expectedStatuses({ min: 200, max: 302 }, 409));
show({ inInit: () => get(BASE) });

export default function () {
  const json = { headers: { 'content-type': 'application/json' } };
  const moved = (status, params) => http.post(`${BASE}/?status=${status}&location=/new`, 'body', params);
  show({
    methods: () => ['post', 'put', 'patch', 'del', 'options'].map((method) => http[method](BASE, 'é').json()),
    noBody: () => [get(BASE).json(), http.post(BASE).json(), http.request('delete', BASE, null).json()],
    form: () => http.post(BASE, { b: 'x y&*~é', a: [1, 2], n: null, o: { a: [1.5] }, t: true }).json(),
    formAsJson: () => http.post(BASE, { a: 1 }, json).json(),
    file: () =>
      http
        .post(BASE, { f: http.file('x', 'a.txt', 'text/plain') })
        .json('body')
        .replace(/--\w+/g, ''),
    binary: () => http.post(BASE, new Uint8Array([65, 66]).buffer).json('body'),
    headers: () => get(BASE, { headers: { n: 1, u: undefined, Host: 'shop', 'User-Agent': 'own' } }).json(),
    login: () => get(BASE.replace('//', '//me:p%40ss@')).json(),
    path: () => get(`${BASE}/é b?x=%20`).json('uri'),
    tags: () => get(BASE, { tags: { name: 'buy', kind: 7 } }).status,
    template: () => [1, 2].map((seat) => get(http.url([`${BASE}/seat/`, ''], seat)).url),
    expected: () => [409, 404, 500].map((status) => get(`${BASE}/?status=${status}`).error_code),
    ownExpected: () =>
      [http.expectedStatuses(500), null].map((responseCallback) => get(BASE, { responseCallback }).status),
    redirects: () => [301, 302, 303, 307, 308].map((status) => moved(status, json).json()),
    redirected: () => [
      moved(302).url,
      moved(302).request.method,
      moved(302, { redirects: 0 }).headers.Location,
    ],
    endless: () => get(`${BASE}/again`).status,
    batch: () =>
      http
        .batch([BASE, ['POST', BASE, 'a', json], { method: 'put', url: BASE, body: { a: 1 } }])
        .map((r) => r.json()),
    namedBatch: () => http.batch({ one: `${BASE}/1`, two: { url: `${BASE}/2` } }).two.json('uri'),
    largeBatch: () =>
      http.batch(Array.from({ length: 30 }, (_, n) => `${BASE}/${n}`)).map((r) => r.json('uri')),
    mistakes: () =>
      [
        get(undefined),
        get('nope'),
        get('http://a b/'),
        http.post(BASE, [1]),
        get(BASE, { tags: { a: {} } }),
        get(BASE, { headers: { a: 'x\ny' } }),
      ].map((r) => r.status),
    throws: () => get('nope', { throw: true }),
  });
}
