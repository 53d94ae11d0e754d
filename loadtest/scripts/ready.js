// Waits until the shop can sell, and fails after three minutes. The Jobs of the Helm chart begin with this.
import http from 'k6/http';
import { sleep } from 'k6';
import exec from 'k6/execution';
import { shopUrl } from './lib/shop.js';

const WAIT_MS = 180_000;

export default function () {
  const deadline = Date.now() + WAIT_MS;
  for (;;) {
    const res = http.get(`${shopUrl()}/readyz`, { timeout: '5s' });
    if (res.status === 200) return;
    if (Date.now() > deadline) exec.test.abort(`the shop at BASE_URL is not ready: ${res.error || res.body}`);
    sleep(0.5);
  }
}
