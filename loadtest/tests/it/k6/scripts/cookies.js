import http from 'k6/http';
import { sleep } from 'k6';
import { BASE, show } from './lib/show.js';

// Only a jar sees these URLs. No request is sent to them.
const PAGE = 'http://www.shop.test/a/b';
const SECURE_PAGE = 'https://www.shop.test/a/b';
const URLS = {
  page: PAGE,
  https: SECURE_PAGE,
  root: 'http://www.shop.test',
  parent: 'http://shop.test/a',
  child: 'http://x.www.shop.test/a',
  port: 'http://WWW.shop.test:81/a/',
  prefix: 'http://www.shop.test/ab',
  ws: 'ws://www.shop.test/a',
};
const PAST = 'Wed, 21 Oct 2015 07:28:00 GMT';
const FUTURE = 'Wed, 21 Oct 2099 07:28:00 GMT';

const SET_COOKIES = [
  ...['a=', 'a', '=1', 'a=b=c', 'a=%20', 'a="q"', 'a=""', 'a="q r"', 'a=q r', 'a=q,r', '__Host-a=1'],
  ...['a="', 'a=x\\y', 'a=é', 'a={"x":1}', 'é=1', 'a b=1', 'a[0]=1'],
  ...['100', '0', '-5', 'x', `100; Expires=${PAST}`].map((age) => `a=1; Max-Age=${age}`),
  ...[PAST, FUTURE, PAST.replace('GMT', 'UTC'), 'Mon, 21-Oct-2015 07:28:00 GMT', '0'].map(
    (date) => `a=1; Expires=${date}`,
  ),
  ...['Domain=127.0.0.1', 'Domain=.Other.test', 'Path=x', 'Path=/x', 'httponly; SameSite=Lax'].map(
    (attribute) => `a=1; ${attribute}`,
  ),
];
const VALUES = ['"q"', ' q r', 'q,r', 'x; Path=/x', 'é', 'x\ny\\', '', 1, null, ['x'], {}, { Value: 'x' }];
const OPTIONS = [
  ...[null, { path: '/' }, { Path: '/' }, { path: '' }, { secure: true }, { secure: false }],
  ...[{ http_only: true }, { 'max-age': -1 }, { expires: PAST, max_age: 100 }],
  ...['shop.test', '.SHOP.test', 'test', 'other.test', '', null].map((domain) => ({ domain })),
  ...[0, -1, '-1', -0.5, 100.5, 1e15, 'x'].map((age) => ({ max_age: age })),
  ...[PAST, FUTURE, PAST.replace('GMT', 'PST'), '', 'soon', new Date(0), null].map((expires) => ({
    expires,
  })),
];

/** Returns the path at which the server sets these cookies. */
const setting = (...cookies) => `/?${cookies.map((c) => `set-cookie=${encodeURIComponent(c)}`).join('&')}`;
/** Returns the `Cookie` header that the server gets. */
const sent = (params, path = '') => http.get(BASE + path, params).json('headers.cookie');

/** Shows a case for each input, with a new jar. */
function showEach(name, inputs, run) {
  for (const input of inputs) {
    show({ [`${name} ${JSON.stringify(input)}`]: () => run(new http.CookieJar(), input) });
  }
}

function showWithNewJar(cases) {
  for (const [name, run] of Object.entries(cases)) show({ [name]: () => run(new http.CookieJar()) });
}

function fill(jar) {
  jar.set(PAGE, 'a', 'root', { path: '/' });
  jar.set(PAGE, 'a', 'default');
  jar.set(PAGE, 'a', 'domain', { domain: 'shop.test' });
  jar.set(PAGE, 'a', 'deep', { path: '/a/b' });
  jar.set(PAGE, 'b', 'root', { path: '/' });
  jar.set(PAGE, 'c', 'secure', { secure: true });
  return jar;
}

export default function () {
  showEach('Set-Cookie', SET_COOKIES, (jar, header) => [
    http.get(BASE + setting(header), { jar }).cookies,
    jar.cookiesForURL(BASE),
    sent({ jar }),
  ]);
  showEach('set value', VALUES, (jar, value) => [
    jar.set(BASE, 'a', value),
    jar.cookiesForURL(BASE),
    sent({ jar }),
  ]);
  showEach('set name', ['', 'a b', 'a=b', 'a\nb', '__proto__'], (jar, name) => {
    jar.set(BASE, name, '1');
    return [Object.keys(jar.cookiesForURL(BASE)), sent({ jar })];
  });
  showEach('set options', OPTIONS, (jar, options) => {
    jar.set(PAGE, 'a', '1', options);
    return Object.keys(URLS).filter((name) => jar.cookiesForURL(URLS[name]).a);
  });
  showEach('no URL', ['', 'shop.test'], (jar, url) => [jar.set(url, 'a', '1'), jar.cookiesForURL(url)]);
  showEach('parameter', VALUES, (jar, a) => {
    const res = http.get(BASE, { jar, cookies: { a } });
    return [res.json('headers.cookie'), res.request.cookies];
  });
  showEach('delete', [PAGE, URLS.root], (jar, url) => [fill(jar).delete(url, 'a'), jar.cookiesForURL(PAGE)]);
  showEach('clear', [PAGE, SECURE_PAGE, URLS.root], (jar, url) => [
    fill(jar).clear(url),
    jar.cookiesForURL(SECURE_PAGE),
  ]);

  const own = [
    {},
    { headers: { Cookie: 'a=header' } },
    { cookies: { a: 'parameter' } },
    { cookies: { a: { value: 'parameter', replace: true } } },
  ];
  const more = [{ headers: { Cookie: '' } }, { headers: { Cookie: 'a="h";b=x\\y' }, cookies: { c: '1' } }];
  showEach('with the jar', [...own, ...more], (jar, params) => {
    jar.set(BASE, 'a', 'jar');
    const res = http.get(BASE, { jar, ...params });
    return [res.json('headers.cookie'), res.request.cookies];
  });
  for (const header of ['a=new', 'a=; Max-Age=0']) {
    showEach(`redirect with ${header}`, own, (jar, params) => {
      jar.set(BASE, 'a', 'jar');
      return sent({ jar, ...params }, `${setting(header)}&status=303&location=/`);
    });
  }

  showWithNewJar({
    orderOfOneName: (jar) => fill(jar).cookiesForURL(PAGE),
    orderInHeader(jar) {
      sent({ jar }, setting('z=1', 'a=1; Path=/c', 'm=1', 'a=2; Path=/c/d', 'a=3', 'z=2', 'b=1'));
      return sent({ jar }, '/c/d');
    },
    orderAfterDelete(jar) {
      sent({ jar }, setting('a=1', 'b=1', 'a=; Max-Age=0', 'a=2'));
      return sent({ jar });
    },
    defaultPath(jar) {
      sent({ jar }, `/cart${setting('a=1')}`);
      return [sent({ jar }), sent({ jar }, '/cart')];
    },
    secure(jar) {
      sent({ jar }, setting('a=1; Secure'));
      return jar.cookiesForURL(BASE.replace('http', 'https'));
    },
    hostHeader(jar) {
      sent({ jar, headers: { Host: 'shop.test' } }, setting('a=1', 'b=1; Domain=shop.test'));
      return [jar.cookiesForURL(BASE), jar.cookiesForURL('http://shop.test')];
    },
    redirectToOtherHost(jar) {
      const location = BASE.replace('127.0.0.1', 'localhost');
      return sent({ jar, headers: { Cookie: 'h=1' } }, `${setting('a=1')}&status=303&location=${location}`);
    },
    expiry(jar) {
      jar.set(BASE, 'a', '1', { max_age: 1 });
      sent({ jar }, setting('b=1; Max-Age=1', 'c=1; Max-Age=1000'));
      sleep(1.1);
      return sent({ jar });
    },
    // The batch is larger than `batchPerHost`, so its last requests start after the first responses.
    batch: (jar) =>
      http
        .batch(Array(8).fill(['GET', BASE + setting('a=1'), null, { jar }]))
        .map((res) => res.json('headers.cookie')),
    deleteWithoutName: (jar) => jar.delete(BASE),
    invalidUrl: (jar) => jar.set('http://a b/', 'a', '1'),
    defaultJar: (jar) => [sent({}, setting('a=1')), sent(), sent({ jar }), sent({ jar: {} })],
  });
}
