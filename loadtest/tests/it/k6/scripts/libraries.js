import './vendor/first.js';
import plain, { login, token, later, absent } from './vendor/plain.js';
import './vendor/last.js';
import parse, { version } from './vendor/umd.js';
import * as umd from './vendor/umd.js';
import bundled, { expect } from './vendor/bundle.js';
import { version as passedOn, beside } from './vendor/last.js';
import http from 'k6/http';
import { show } from './lib/show.js';

const required = {
  plain: require('./vendor/plain.js'),
  bundle: require('./vendor/bundle.js'),
  show: require('./lib/show.js'),
};
const nested = require('./vendor/nested/index.js');

export const options = {
  vus: 2,
  iterations: 2,
  thresholds: { checks: ['rate==1'], 'checks{own:yes}': ['rate>0'] },
};

export default function () {
  show({
    order: () => globalThis.order,
    plain: () => [plain.facts, absent === undefined, plain === required.plain],
    assigned: () => [login(), token, later, plain.token, Object.keys(plain).sort()],
    umd: () => [parse('a,b'), version, umd.version, umd.join(['a', 'b']), passedOn, typeof globalThis.Csv],
    bundle: () => [bundled.name, expect(true), required.bundle.__esModule, required.bundle.http === http],
    module: () => [required.show.show === show, beside],
    nested: () => nested,
  });
}
