"""The Python lock client with nodes that respond badly, and behind proxies with TLS."""

import json
import ssl
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler
from socketserver import BaseRequestHandler
from unittest.mock import patch

from clients import WithClients, suppress_disconnects
from servers import PATIENCE, free_port, request, until

# `servers` puts its folder on the path.
from lock_client import LockClient, LockError, LockTimeout, LockUnavailable


class BadNodeTests(WithClients):
    MEMBERS = (1,)

    def bad_node(self, start, repeated=b""):
        """Returns the URL of a server that sends `start`, and then `repeated` until the test ends."""
        self.asked, stopped = threading.Event(), threading.Event()
        asked = self.asked

        class Node(BaseRequestHandler):
            @suppress_disconnects()
            def handle(self):
                self.request.sendall(start)
                asked.set()
                while not stopped.wait(0.05):
                    self.request.sendall(repeated)

        port = self.serve(Node)
        self.addCleanup(stopped.set)
        return f"http://127.0.0.1:{port}"

    def test_the_wait_ends_in_time_when_nodes_are_down_or_hang_or_trickle(self):
        for response in [None, (b"",), (b"HTTP/1.1 200 OK\r\nA: ", b"a"), (b"HTTP/1.1 200 OK\r\n\r\n", b" ")]:
            clock, started = [0], threading.Event()

            def now():
                # The wait starts at 0, and only this test moves the clock.
                if threading.current_thread().name != "lock-client":
                    return 0
                started.set()
                return clock[0]

            client = self.client(
                [self.bad_node(*response) if response else f"http://127.0.0.1:{free_port()}"]
            )
            client._cluster._response_time = 3600  # so that only the end of the wait can end the request
            with patch("lock_client._now", now):
                waiter = self.threads.submit(self.take, client)
                self.assertTrue((self.asked if response else started).wait(PATIENCE))
                clock[0] = PATIENCE + 0.51
                self.assertRaises(LockUnavailable, waiter.result, PATIENCE)

    def test_a_leader_that_works_but_ends_the_wait_too_late_gives_a_timeout(self):
        url, seen = self.proxy(loses_reply=lambda _: False)
        client, ahead = self.client([url], ttl=300), 0
        client._cluster._response_time = 3600
        with (
            patch("lock_client._now", lambda: time.monotonic() + ahead),
            patch("lock_client.KEEP_ALIVE_MAX", 0.1),
        ):
            with self.client(ttl=300).lock("door"):
                waiter = self.threads.submit(self.take, client)
                self.wait_for_a_waiter()
                until(lambda: sum(path.endswith("/keep-alive") for _, path, _ in seen) > 2, "keep-alives")
                ahead = PATIENCE + 1
                self.assertRaises(LockTimeout, waiter.result, PATIENCE)
            self.assert_nothing_is_left()

    def test_an_endless_response_names_the_limit(self):
        client = self.client([self.bad_node(b"HTTP/1.1 200 OK\r\n\r\n", b" " * 70000)])

        def error():
            with self.assertRaises(LockUnavailable) as caught, client.lock("door", wait=0):
                self.fail("granted")
            return str(caught.exception)

        until(lambda: "more than 65536 bytes" in error(), "an error that names the limit")

    def test_a_node_that_trickles_or_sends_nonsense_is_passed_over(self):
        ok = b"HTTP/1.1 200 OK\r\n"
        responses = [
            (ok, b"a"),
            (ok + b"\r\n", b" " * 70000),
            (ok + b"Content-Length: 2\r\n\r\n[]",),
            (b"hello\r\n\r\n",),
        ]
        responses.append((b'HTTP/1.1 421 No\r\nContent-Length: 15\r\n\r\n{"leader":null}',))
        clients = [self.client([self.bad_node(*response), *self.urls]) for response in responses]
        self.assertEqual(len(set(self.threads.map(self.take, clients))), len(responses))


class TlsTests(WithClients):
    def setUp(self):
        super().setUp()
        key, certificate = self.folder / "key.pem", self.folder / "certificate.pem"
        command = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -subj /CN=localhost".split()
        command += ["-addext", "subjectAltName=DNS:localhost", "-keyout", key, "-out", certificate]
        subprocess.run(command, check=True, capture_output=True)
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(certificate, key)
        self.trust = ssl.create_default_context(cafile=certificate)
        self.seen = []

    def tls_proxy(self, port):
        """Returns the URL of a proxy that responds in chunks, and leaves the closing of the connection to the
        client.
        """
        seen = self.seen

        class Proxy(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            @suppress_disconnects()
            def forward(self):
                seen.append(self.path)
                body = self.rfile.read(int(self.headers["Content-Length"]))
                status, response = request(port, self.command, self.path, body, dict(self.headers))
                self.send_response_only(status)
                if response:
                    self.send_header("Transfer-Encoding", "chunked")
                self.end_headers()
                data = json.dumps(response or {}).encode()
                for chunk in (data[:1], data[1:], b"") if response else ():
                    self.wfile.write(b"%x\r\n%s\r\n" % (len(chunk), chunk))
                self.rfile.read()

            do_PUT = do_POST = do_DELETE = forward

        return f"https://localhost:{self.serve(Proxy, self.tls)}"

    def test_only_a_proxy_with_a_trusted_certificate_for_its_name_gets_requests(self):
        urls = [self.tls_proxy(port) for port in self.ports.values()]
        wrong_name = [url.replace("localhost", "127.0.0.1") for url in urls]
        for client in (self.client(urls), self.client(wrong_name, ssl_context=self.trust)):
            self.assertRaisesRegex(LockError, "trusted certificate", self.take, client)
        self.assertEqual(self.seen, [])
        client = self.client(urls, ssl_context=self.trust, ttl=300)
        first = self.take(client)
        self.members.pop(self.leader()).kill()
        self.assertGreater(self.take(client), first)
        self.assert_nothing_is_left()

    def test_no_request_goes_to_a_plain_address(self):
        connections = []
        plain = f"http://127.0.0.1:{self.serve(lambda *connection: connections.append(connection))}"
        # The second response ends the search, after the client has had its chance to follow the first.
        responses = [(421, {"type": "not-leader", "leader": {"client_url": plain}})]

        class Follower(BaseHTTPRequestHandler):
            def do_PUT(self):
                self.rfile.read(int(self.headers["Content-Length"]))
                status, response = responses.pop() if responses else (400, {"type": "enough"})
                self.send_response_only(status)
                self.end_headers()
                self.wfile.write(json.dumps(response).encode())

        url = self.tls_proxy(self.serve(Follower))
        self.assertRaisesRegex(LockError, "enough", self.take, self.client([url], ssl_context=self.trust))
        self.assertEqual(connections, [])
        self.assertRaisesRegex(ValueError, "every URL", LockClient, [url, plain])
        self.assertRaisesRegex(ValueError, "every URL", LockClient, [plain], ssl_context=self.trust)
        for urls, token in [("https://me:secret@localhost/path", None), (url, "secret\nHeader: 1")]:
            with self.assertRaises(ValueError) as raised:
                LockClient(urls, token=token)
            self.assertNotIn("secret", str(raised.exception))
