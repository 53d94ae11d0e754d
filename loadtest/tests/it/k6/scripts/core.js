import { check, fail, group, sleep } from 'k6';
import { show } from './lib/show.js';

export const options = {
  iterations: 2,
  thresholds: {
    'checks{group:::outer::inner}': ['rate==0.5'],
    'checks{kind:a}': ['rate==1'],
    'checks{check:one}': [],
  },
};

export default function () {
  show({
    globals: () => [__VU, __ITER, __ENV.WORD, __ENV.MISSING],
    check: () => [
      check(1, { one: (n) => n === 1, text: 'yes' }, { kind: 'a' }),
      check(1, { no: () => undefined }),
    ],
    checkThatThrows: () => check(null, { first: (value) => value.member, second: true }),
    wrongName: () => check(1, { 'a::b': true }),
    asyncCheck: () => check(1, { later: async () => true }),
    groups: () => group('outer', () => group('inner', () => check(1, { good: 1, bad: 0 }))),
    groupThatThrows: () => group('broken', () => fail('no')),
    sleep: () => [sleep('0.01'), sleep(), sleep(-1)],
    open: () => open('./lib/buyers.json'),
  });
  console.log('>> console', { a: [1, 'x'] }, [1], null, undefined, new Error('e'), () => 1, 1.5);
  fail('ends only the iteration');
}
