/* eslint no-prototype-builtins: off -- it tests that these objects inherit such methods */
import crypto from 'k6/crypto';
import { SharedArray } from 'k6/data';
import exec from 'k6/execution';
import http from 'k6/http';
import { Counter } from 'k6/metrics';
import { BASE, show } from './lib/show.js';

const shared = new SharedArray('values', () => [1, { a: 2 }]);
const counter = new Counter('count');

export const setup = () => ({ small: 1, large: Array(9000).fill(7) });

export default function (data) {
  const response = http.get(`${BASE}/mirror`, { cookies: { a: 'b' } });
  const objects = {
    exec,
    vu: exec.vu,
    tags: exec.vu.tags,
    metrics: exec.vu.metrics,
    metricTags: exec.vu.metrics.tags,
    metadata: exec.vu.metrics.metadata,
    scenario: exec.scenario,
    instance: exec.instance,
    test: exec.test,
    options: exec.test.options,
    env: __ENV,
    console,
    data,
    shared,
    element: shared[1],
    counter,
    http,
    response,
    headers: response.headers,
    cookies: response.cookies,
    timings: response.timings,
    request: response.request,
    requestHeaders: response.request.headers,
    batch: http.batch({ a: BASE }),
    jar: http.cookieJar(),
    jarCookies: http.cookieJar().cookiesForURL(BASE),
    file: http.file('text', 'name'),
    url: http.url`${BASE}/${1}`,
    statuses: http.expectedStatuses(200),
    hasher: crypto.createHash('md5'),
  };
  for (const [name, object] of Object.entries(objects)) {
    show({
      [`${name} in a template`]: () => `${object}`,
      [`${name} in a sum`]: () => '' + object,
      [`${name} inherits`]: () => [object instanceof Object, object.hasOwnProperty('missing')],
    });
  }

  const tags = exec.vu.tags;
  tags.seat = 7;
  show({
    changedTags: () => [{ ...tags }, 'seat' in tags, tags.hasOwnProperty('seat'), tags.missing],
    deletedTag: () => [delete tags.seat, Object.keys(tags).sort(), 'seat' in tags],
  });
}
