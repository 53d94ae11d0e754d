// An iteration of a timed scenario is longer than the scenario, so the counts do not depend on the machine's
// speed.
import http from 'k6/http';
import { sleep } from 'k6';
import { Counter } from 'k6/metrics';
import { BASE } from './lib/show.js';

const started = new Counter('started');
const cut = { maxDuration: '2s', gracefulStop: '0s', exec: 'endless' };
const rate = { executor: 'constant-arrival-rate', rate: 1, duration: '3.9s' };
const scenarios = {
  shared: { executor: 'shared-iterations', vus: 3, iterations: 10, exec: 'quick' },
  each: { executor: 'per-vu-iterations', vus: '2', iterations: 3, exec: 'quick' },
  sharedCut: { executor: 'shared-iterations', vus: 2, iterations: 10, ...cut },
  eachCut: { executor: 'per-vu-iterations', vus: 2, iterations: 3, ...cut },
  constant: { executor: 'constant-vus', vus: 2, duration: '2s' },
  ramp: {
    executor: 'ramping-vus',
    startVUs: 0,
    stages: [
      { duration: '1s', target: 3 },
      { duration: '2s', target: 3 },
    ],
  },
  rampCut: {
    executor: 'ramping-vus',
    startVUs: 2,
    gracefulRampDown: '100ms',
    stages: [{ duration: '3s', target: 0 }],
  },
  open: { ...rate, preAllocatedVus: 4 },
  full: { ...rate, preAllocatedVUs: 1 },
  growing: { ...rate, preAllocatedVUs: 1, maxVUs: 9 },
  rising: {
    executor: 'ramping-arrival-rate',
    timeUnit: '2s',
    preAllocatedVUs: 2,
    stages: [{ duration: '3.9s', target: 5 }],
  },
};
const series = Object.keys(scenarios).flatMap((name) =>
  ['started', 'iterations', 'dropped_iterations'].map((metric) => [`${metric}{scenario:${name}}`, []]),
);

export const options = {
  scenarios,
  thresholds: {
    ...Object.fromEntries(series),
    'iterations{scenario:open}': ['count==4'],
    'dropped_iterations{scenario:full}': ['count==3'],
  },
};

export function quick() {
  started.add(1);
}

export function endless() {
  started.add(1);
  try {
    sleep(600);
  } catch {
    started.add(100);
  }
}

export default function () {
  started.add(1);
  http.get(`${BASE}/?ms=5000`);
}
