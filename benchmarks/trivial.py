"""A k6 script, and a server that does nearly no work for it. So a benchmark measures the program that runs
the script.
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
RESPONSE = b'HTTP/1.1 201 Created\r\nContent-Type: application/json\r\nContent-Length: 22\r\n\r\n{"status":"completed"}'


class Server(asyncio.Protocol):
    """Answers at the end of each JSON body."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        if data.endswith(b"}"):
            self.transport.write(RESPONSE)


async def serve() -> str:
    """Starts the server on loopback, and returns its URL."""
    server = await asyncio.get_running_loop().create_server(Server, "127.0.0.1", 0, backlog=4096)
    return f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/"
