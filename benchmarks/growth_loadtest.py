"""The features of `loadtest` that `growth` measures, and the server that they call."""

import random
import socket
import string
import tempfile
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import cost
from cost import Cost
from local_shop import connect, request

PAGE_BYTES = 50_000
PROXY_SEATS_MIN = 9
REPORTS = [f"--report-file=report.{extension}" for extension in ("html", "json", "md")]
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
    """A correct shop whose response to a purchase is an HTML page. It is also its own payment stub."""

    request_queue_size = 4096

    def __init__(self, seats: int, page_bytes: int) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.seats = seats
        self.tickets: dict[str, int] = {}
        self.charges: set[str] = set()
        self.payment_port: int | None = None
        self.lock = threading.Lock()
        self.text = "".join(random.Random(0).choices(string.ascii_lowercase + " " * 5, k=page_bytes))

    def buy(self, key: str) -> int | None:
        with self.lock:
            if key not in self.tickets and len(self.tickets) < self.seats:
                self.tickets[key] = 7000 + len(self.tickets)
            return self.tickets.get(key)

    def pay(self, key: str) -> None:
        """Retries with the same key until a reply arrives."""
        status = 0
        while self.payment_port and not status:
            with closing(connect(self.payment_port)) as connection:
                status, _ = request(connection, "/charges", {"amount": 1}, {"Idempotency-Key": key})


class Handler(BaseHTTPRequestHandler):
    server: Shop
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        self.respond(200, str(len(self.server.charges)))

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        key = self.headers["Idempotency-Key"]
        if self.path == "/reset":
            self.server.tickets.clear()
            return self.respond(200, "")
        if self.path == "/charges":
            self.server.charges.add(key)
            return self.respond(200, "")

        if ticket := self.server.buy(key):
            self.server.pay(key)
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
def serving(seats: int, page_bytes: int = 0, payment_port: int | None = None) -> Iterator[str]:
    """Yields the URL of a new shop."""
    with Shop(seats, page_bytes) as shop:
        shop.payment_port = payment_port
        threading.Thread(target=shop.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{shop.server_address[1]}/"
        finally:
            shop.shutdown()


def race(loadtest: Path, seats: int) -> Cost:
    with serving(seats, PAGE_BYTES) as url:
        return cost.of_command([str(loadtest), "race", url, "--seats", str(seats)])


def race_for_ten_seats(loadtest: Path, buyers: int) -> Cost:
    with serving(seats=10) as url:
        return cost.of_command([str(loadtest), "race", url, "--seats=10", f"--buyers={10 + buyers}"])


def race_twice(loadtest: Path, seats: int) -> Cost:
    with serving(seats) as url:
        flags = [f"--seats={seats}", "--rounds=2", f"--reset={url}reset"]
        return cost.of_command([str(loadtest), "race", url, *flags])


def race_with_proxy(loadtest: Path, size: int) -> Cost:
    seats = max(size, PROXY_SEATS_MIN)
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = unused.getsockname()[1]
    with serving(seats, payment_port=port) as url:
        flags = [f"--seats={seats}", f"--charges={url}", f"--payment-proxy={port}={url}"]
        return cost.of_command([str(loadtest), "race", url, *flags])


def run_script(source: str, loadtest: Path, size: int, flags: Sequence[str] = ()) -> Cost:
    with serving(seats=0) as url, tempfile.TemporaryDirectory() as folder:
        script = Path(folder, "script.js")
        script.write_text(source)
        variables = ["-e", f"SIZE={size}", "-e", f"URL={url}"]
        return cost.of_command([str(loadtest), "run", *variables, *flags, str(script)])


# A child's peak memory starts at this process's, so the feature whose server needs the most comes last.
FEATURES = {
    "k6-groups": Feature("a k6 script's groups", "names", 3_000, partial(run_script, GROUPS_SCRIPT)),
    "k6-batch": Feature("one `http.batch`", "requests", 2_000, partial(run_script, BATCH_SCRIPT)),
    "k6-thresholds": Feature(
        "k6 thresholds, each with 100 samples", "tag filters", 300, partial(run_script, THRESHOLDS_SCRIPT)
    ),
    "groups-reports": Feature(
        "the k6 script's groups, with three reports",
        "names",
        3_000,
        partial(run_script, GROUPS_SCRIPT, flags=REPORTS),
    ),
    "thresholds-reports": Feature(
        "the k6 thresholds, with three reports",
        "tag filters",
        300,
        partial(run_script, THRESHOLDS_SCRIPT, flags=REPORTS),
    ),
    "race-buyers": Feature("`loadtest race --seats 10`", "more buyers than seats", 100, race_for_ten_seats),
    "race-rounds": Feature("`loadtest race --rounds 2`", "seats", 100, race_twice),
    "race-proxy": Feature("`loadtest race --payment-proxy`", "seats", 100, race_with_proxy),
    "race": Feature("`loadtest race`, with responses of 50 KB", "seats", 100, race),
}
