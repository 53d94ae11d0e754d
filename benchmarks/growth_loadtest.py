"""The features of `loadtest` that `growth` measures, and the server that they call."""

import random
import string
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import cost
from cost import Cost

PAGE_BYTES = 50_000
GROUPS_SCRIPT = """
import { check, group } from 'k6';
export default function () {
  for (let n = 0; n < __ENV.SIZE; n++) group(`group ${n}`, () => check(n, { counted: () => true }));
}
"""
THRESHOLDS_SCRIPT = """
import { Trend } from 'k6/metrics';
const wait = new Trend('wait');
const names = Array.from({ length: __ENV.SIZE }, (_, n) => `page ${n}`);
export const options = { thresholds: Object.fromEntries(names.map((name) => [`wait{name:${name}}`, ['min==1']])) };
export default function () {
  for (let n = 0; n < 100; n++) names.forEach((name) => wait.add(1, { name }));
}
"""
BATCH_SCRIPT = """
import http from 'k6/http';
export const options = { thresholds: { http_req_failed: ['rate==0'] } };
export default function () {
  http.batch(Array.from({ length: __ENV.SIZE }, () => __ENV.URL));
}
"""


@dataclass(frozen=True)
class Feature:
    """`measure` takes the path of `loadtest`, and a size."""

    title: str
    unit: str
    usual_size: int
    measure: Callable[[Path, int], Cost]


class Shop(ThreadingHTTPServer):
    """A correct shop whose response to a purchase is a long HTML page."""

    request_queue_size = 4096

    def __init__(self, seats: int) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.seats = seats
        self.tickets: dict[str, int] = {}
        self.lock = threading.Lock()
        self.text = "".join(random.Random(0).choices(string.ascii_lowercase + " " * 5, k=PAGE_BYTES))

    def buy(self, key: str) -> int | None:
        with self.lock:
            if key not in self.tickets and len(self.tickets) < self.seats:
                self.tickets[key] = 7000 + len(self.tickets)
            return self.tickets.get(key)


class Handler(BaseHTTPRequestHandler):
    server: Shop
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        self.respond(200, "")

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        ticket = self.server.buy(self.headers["Idempotency-Key"])
        status, heading = (201, f"Your ticket {ticket}") if ticket else (409, "Sold out")
        self.respond(status, f"<html><h1>{heading}</h1><p>{self.server.text}</p></html>")

    def respond(self, status: int, html: str) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Length", str(len(html)))
        self.end_headers()
        self.wfile.write(html.encode())

    def log_message(self, format: str, *args: object) -> None:
        pass


@contextmanager
def serving(seats: int) -> Iterator[str]:
    """Yields the URL of a new shop."""
    with Shop(seats) as shop:
        threading.Thread(target=shop.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{shop.server_address[1]}/"
        finally:
            shop.shutdown()


def race(loadtest: Path, seats: int) -> Cost:
    with serving(seats) as url:
        return cost.of_command([str(loadtest), "race", url, "--seats", str(seats)])


def run_script(source: str, loadtest: Path, size: int) -> Cost:
    with serving(seats=0) as url, tempfile.TemporaryDirectory() as folder:
        script = Path(folder, "script.js")
        script.write_text(source)
        return cost.of_command([str(loadtest), "run", "-e", f"SIZE={size}", "-e", f"URL={url}", str(script)])


# A child's peak memory starts at this process's, so the feature whose server needs the most comes last.
FEATURES = {
    "k6-groups": Feature("a k6 script's groups", "names", 3_000, partial(run_script, GROUPS_SCRIPT)),
    "k6-batch": Feature("one `http.batch`", "requests", 2_000, partial(run_script, BATCH_SCRIPT)),
    "k6-thresholds": Feature(
        "k6 thresholds, each with 100 samples", "tag filters", 300, partial(run_script, THRESHOLDS_SCRIPT)
    ),
    "race": Feature("`loadtest race`, with responses of 50 KB", "seats", 100, race),
}
