import http from 'k6/http';
import { BASE, show } from './lib/show.js';

const withLogin = (url, login = 'ana:secret') => url.replace('//', `//${login}@`);
const redirectTo = (location) => `/?status=303&location=${encodeURIComponent(location)}`;

export const options = {
  userAgent: 'test',
  thresholds: { [`http_reqs{url:${withLogin(BASE, '****:****')}/new}`]: ['count>0'] },
};

export default function () {
  const port = BASE.split(':')[2];
  const follow = (location, params) => {
    const res = http.get(withLogin(BASE) + redirectTo(location), params);
    const { authorization, referer } = res.json('headers');
    const urls = [res.url, res.request.url, referer].map((url) => url.split('?')[0].replace(`:${port}`, ''));
    return [authorization, ...urls];
  };
  const otherHost = `http://localhost:${port}`;
  show({
    relative: () => follow('/new'),
    twice: () => follow(redirectTo('new')),
    absolute: () => follow(`${BASE}/new`),
    otherPort: () => follow(`${__ENV.OTHER_URL}/new`),
    otherHost: () => follow(`${otherHost}/new`),
    withoutScheme: () => follow(`//localhost:${port}/new`),
    otherHostThenRelative: () => follow(otherHost + redirectTo('/new')),
    otherHostAndBack: () => follow(otherHost + redirectTo(`${BASE}/new`)),
    loginInLocation: () => follow(withLogin(otherHost, 'bo:other') + redirectTo('/new')),
    ownHeaders: () => follow('/new', { headers: { Authorization: 'Bearer a', Referer: 'http://own/' } }),
    ownHeaderToOtherHost: () => follow(`${otherHost}/new`, { headers: { Authorization: 'Bearer a' } }),
  });
}
