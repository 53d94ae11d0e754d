import http from 'k6/http';
import { check } from 'k6';
import { BASE, show } from './lib/show.js';

export const options = {
  iterations: '2',
  discardResponseBodies: true,
  unknown: 1,
  thresholds: { 'http_reqs{group:::setup}': ['count==1'], 'http_reqs{scenario:default}': ['count==6'] },
};
let calls = await Promise.resolve(0);

export async function setup() {
  calls++;
  return { body: http.get(BASE).body, vu: __VU, seen: 0 };
}

export default async function (data) {
  const order = [];
  const both = Promise.all([
    http.asyncRequest('GET', BASE),
    http.asyncRequest('POST', `${BASE}/?status=201`, 'x'),
  ]);
  order.push(http.get(BASE).status, ...(await both).map((res) => res.status));
  clearTimeout(setTimeout(() => order.push('never'), 0));
  await new Promise((resolve) => setTimeout(resolve, 5, 'timer')).then((word) => order.push(word));
  await Promise.reject(new Error('handled')).catch(() => order.push('caught'));
  const interval = setInterval(() => {
    clearInterval(interval);
    show({ iteration: () => [calls++, data.seen++, order] });
  }, 1);
}

export function teardown(data) {
  check(http.get(BASE), { 'in teardown': true });
  show({ teardown: () => [calls, data] });
}

export function handleSummary({ metrics, root_group, setup_data, options, state }) {
  const shape = ({ values, ...rest }) => [rest, Object.keys(values).sort()];
  show({
    metrics: () =>
      ['checks', 'data_sent', 'http_req_duration', 'http_reqs{group:::setup}'].map((name) =>
        shape(metrics[name]),
      ),
    rest: () => [root_group, setup_data, options.summaryTrendStats, state.testRunDurationMs > 0],
  });
  return { stdout: `>> requests: ${metrics.http_reqs.values.count}\n` };
}
