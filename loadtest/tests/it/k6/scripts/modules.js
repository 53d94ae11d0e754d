import crypto from 'k6/crypto';
import { SharedArray } from 'k6/data';
import { b64decode, b64encode } from 'k6/encoding';
import exec, { scenario, vu } from 'k6/execution';
import { buyers, show } from './lib/../lib/show.js';

const shared = new SharedArray('buyers', () => (console.log('>> created once'), JSON.parse(buyers)));
// Each scenario has time for its iterations, also if the machine stalls for 2 seconds.
const one = { executor: 'per-vu-iterations', iterations: 2, maxDuration: '4s', gracefulStop: 0 };

export const options = {
  scenarios: {
    first: { ...one, env: { WORD: 'own' }, tags: { row: 'a' } },
    second: { ...one, startTime: 4000, exec: 'later' },
  },
  thresholds: { 'iterations{row:a}': ['count==2'], 'iterations{own:1}': ['count==4'] },
};

export function later() {
  show({
    vu: () => [
      __ITER,
      __ENV.WORD,
      vu.idInTest,
      vu.iterationInInstance,
      vu.iterationInScenario,
      { ...vu.tags },
    ],
    scenario: () => [
      scenario.name,
      scenario.executor,
      scenario.iterationInTest,
      scenario.startTime <= Date.now(),
    ],
    test: () => [
      exec.instance.vusInitialized,
      exec.instance.iterationsCompleted,
      exec.test.options.scenarios.first.iterations,
    ],
  });
  exec.vu.metrics.tags.own = 1;
}

export default function () {
  later();
  show({
    shared: () => [
      shared,
      shared.length,
      shared[5],
      shared.map((buyer) => buyer.name),
      [...shared],
      Object.keys(shared),
    ],
    changeArray: () => (shared[0] = 1),
    changeElement: () => shared[0].seats.push(3),
    base64: () => [
      b64encode('é?>'),
      b64encode('é?>', 'rawurl'),
      b64decode('w6k=', 'std', 's'),
      b64decode('w6k=').byteLength,
    ],
    hashes: () => [
      crypto.md5('a', 'hex'),
      crypto.sha1('a', 'base64'),
      crypto.hmac('sha256', 'key', 'a', 'base64rawurl'),
    ],
  });
}
