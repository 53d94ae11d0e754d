import { Counter, Gauge, Rate, Trend } from 'k6/metrics';
import { show } from './lib/show.js';

const [sold, left, served, wait] = [
  new Counter('sold'),
  new Gauge('left'),
  new Rate('served'),
  new Trend('wait', true),
];
for (const [name, Metric] of Object.entries({ Counter, Gauge, Rate, Trend })) new Metric(`empty${name}`);
new Counter('unused');
show({ name: () => new Counter('sold-out'), type: () => new Rate('sold'), inInit: () => sold.add(1) });

export const options = {
  tags: { shop: 'ours' },
  summaryTrendStats: ['avg', 'med', 'p(90)', 'p(99.9)', 'count'],
  thresholds: {
    sold: ['count == 4.5', 'count!=4.5', 'count===4.5', 'rate>0'],
    'sold{row:1,shop:ours}': [{ threshold: 'count<=1' }],
    'sold{row:2}': ['count>0'],
    left: ['value<0'],
    served: ['rate>=0.5', 'rate>0.5'],
    wait: ['p(90)<8.5', 'p(90)<8.3', 'med==2', 'min>1', 'max<11', 'avg<5'],
    emptyCounter: ['count==10', 'count==0'],
    emptyGauge: ['value>1'],
    emptyRate: ['rate==1'],
    emptyTrend: ['avg<1', 'p(99)>1'],
  },
};

export default function () {
  sold.add(1, { row: 1 });
  [3, -1].forEach((value) => left.add(value));
  [2, false].forEach((value) => served.add(value));
  [10, 1, 2].forEach((value) => wait.add(value));
  show({
    add: () => ['2.5', true, undefined, null, 'x', {}].map((value) => sold.add(value)),
    late: () => new Rate('late'),
  });
}
