"""Starts the HTTP servers of the tests with `loadtest race`, on loopback."""

import contextlib
import json
import socket
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


@contextlib.contextmanager
def serve(respond):
    """`respond` gets a request and its body, and returns a status and a JSON value."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            status, value = respond(self, self.rfile.read(int(self.headers.get("Content-Length", 0))))
            self.send_response_only(status)
            self.end_headers()
            self.wfile.write(json.dumps(value).encode())

        do_GET = do_POST

    class Server(ThreadingHTTPServer):
        request_queue_size = 128

    with Server(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


@contextlib.contextmanager
def localstripe():
    """Runs it on loopback, and without its file in /tmp. Returns the port."""
    code = """
import socket, sys
from aiohttp import web
from localstripe.server import app, store
type(store).dump_to_disk = lambda self: None
web.run_app(app, sock=socket.socket(fileno=int(sys.argv[1])), print=None)"""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        socket_number = listener.fileno()
        with subprocess.Popen(
            [sys.executable, "-c", code, str(socket_number)], pass_fds=[socket_number]
        ) as stub:
            try:
                yield listener.getsockname()[1]
            finally:
                stub.kill()
