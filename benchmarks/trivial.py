"""Two k6 scripts, and a server that does nearly no work for them. So a benchmark measures the program that
runs the script.
"""

import asyncio

SCRIPT = """
import http from 'k6/http';
import { check } from 'k6';
import { Counter } from 'k6/metrics';

const sold = new Counter('sold');
export const options = {
  scenarios: { buyers: { executor: 'per-vu-iterations', vus: __ENV.VUS, iterations: __ENV.EACH } },
  thresholds: { checks: ['rate==1'], http_req_duration: ['p(95)<60000'] },
};
export default function () {
  const headers = { 'Content-Type': 'application/json', 'Idempotency-Key': `${__VU}-${__ITER}` };
  const res = http.post(__ENV.URL, JSON.stringify({ buyer: `buyer-${__VU}`, quantity: 1 }), { headers });
  sold.add(check(res, { created: (r) => r.status === 201, completed: (r) => r.json().status === 'completed' }));
}
"""
# Each iteration has two requests, and `sold` counts both.
LOGIN_SCRIPT = """
import http from 'k6/http';
import { check, group } from 'k6';
import { SharedArray } from 'k6/data';
import encoding from 'k6/encoding';
import exec from 'k6/execution';
import { Counter, Trend } from 'k6/metrics';

const accounts = new SharedArray('accounts', () =>
  Array.from({ length: 10000 }, (_, n) => ({ user: `buyer-${n}@example.com`, password: `secret-${n}` })));
const sold = new Counter('sold');
const checkoutTime = new Trend('checkout_time', true);
export const options = {
  scenarios: { buyers: { executor: 'per-vu-iterations', vus: __ENV.VUS, iterations: __ENV.EACH / 2 } },
  thresholds: { checks: ['rate==1'], 'http_req_duration{name:buy}': ['p(95)<60000'] },
};
export default function () {
  const { user, password } = accounts[exec.scenario.iterationInTest % accounts.length];
  const headers = { 'Content-Type': 'application/json' };
  group('login', () => {
    const body = JSON.stringify({ user, password: encoding.b64encode(password) });
    const res = http.post(`${__ENV.URL}login`, body, { headers, tags: { name: 'login' } });
    sold.add(check(res, { 'has a session': (r) => r.cookies.session[0].value === 'abc' }));
  });
  group('checkout', () => {
    const res = http.post(__ENV.URL, JSON.stringify({ quantity: 1 }), { headers, tags: { name: 'buy' } });
    checkoutTime.add(res.timings.duration);
    sold.add(check(res, {
      'sent the session': (r) => r.request.headers.Cookie[0] === 'session=abc',
      completed: (r) => r.json('status') === 'completed',
    }));
  });
}
"""
LOGIN_RESPONSE = b"HTTP/1.1 200 OK\r\nSet-Cookie: session=abc; Path=/; HttpOnly\r\nContent-Length: 0\r\n\r\n"
RESPONSE = b'HTTP/1.1 201 Created\r\nContent-Type: application/json\r\nContent-Length: 22\r\n\r\n{"status":"completed"}'


class Server(asyncio.Protocol):
    """Responds at the end of each JSON body."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        if data.endswith(b"}"):
            self.transport.write(LOGIN_RESPONSE if b'"password"' in data else RESPONSE)


async def serve() -> str:
    """Starts the server on loopback, and returns its URL."""
    server = await asyncio.get_running_loop().create_server(Server, "127.0.0.1", 0, backlog=4096)
    return f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/"
