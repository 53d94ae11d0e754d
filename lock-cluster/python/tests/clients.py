"""What the tests of the Python lock client share."""

import json
import threading
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from servers import PATIENCE, WithServers, free_port, request, until

# `servers` puts its folder on the path.
from lock_client import LockClient


@contextmanager
def suppress_disconnects():
    with suppress(OSError):
        yield


class WithClients(WithServers):
    def setUp(self):
        super().setUp()
        self.start_nodes(*self.MEMBERS)
        self.leader()

    def client(self, urls=None, **settings):
        return LockClient(urls or self.urls, **{"token": self.TOKEN, **settings})

    def take(self, client, name="door"):
        with client.lock(name, wait=PATIENCE) as grant:
            return grant.fencing_token

    def wait_for_a_waiter(self):
        until(lambda: any(lock["waiters"] for lock in self.locks()), "a waiter")

    def assert_nothing_is_left(self):
        until(lambda: self.ask(self.leader(), "/v1/cluster")[1]["sessions"] == 0, "the end of all sessions")
        self.assertEqual(self.locks(), [])

    def proxy(self, loses_reply, replacement=None):
        """Returns the URL of a proxy to the leader, and the requests that it has passed on. `cut_off` stops
        it. `replacement` is a status and a body to send in place of a lost reply.
        """
        leader, seen = self.ports[self.leader()], []
        self.cut_off = cut_off = threading.Event()

        class Proxy(BaseHTTPRequestHandler):
            @suppress_disconnects()
            def forward(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0))) or None
                if cut_off.is_set():
                    return
                # A copy that ends with this request, because a keep-alive can arrive before the response.
                so_far = [*seen, (self.command, self.path, body)]
                seen.append(so_far[-1])
                status, response = request(leader, self.command, self.path, body, dict(self.headers))
                reply = replacement if loses_reply(so_far) else (status, response)
                if reply:
                    status, response = reply
                    self.send_response_only(status)
                    self.end_headers()
                    self.wfile.write(json.dumps(response).encode() if response else b"")

            do_PUT = do_POST = do_DELETE = forward

        return f"http://127.0.0.1:{self.serve(Proxy)}", seen

    def serve(self, handler, tls=None):
        """Returns the port of a new server."""
        server = ThreadingHTTPServer(("127.0.0.1", free_port()), handler)
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server.server_port
