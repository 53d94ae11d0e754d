"""One instance of a small ticket shop that uses the lock cluster.

This file has the flags and the routes, and sales.py the purchase. docs/repair.md of Last Ticket shows
how to run it.
"""

import argparse
import json
import os
import sqlite3
import sys
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from lock_client import LockClient, LockError
from sales import Cancelled, Shop, SoldOut, StaleGrant

BODY_BYTES_MAX = 4096
TEXT_BYTES_MAX = 200
SEATS_MAX = 1_000_000

Response = tuple[int, object]


class Server(ThreadingHTTPServer):
    # With the default of 5, most buyers of a rush would have to connect again a second later. That would hide
    # the race.
    request_queue_size = 4096
    shop: Shop


class Routes(BaseHTTPRequestHandler):
    server: Server
    protocol_version = "HTTP/1.1"  # keeps connections open
    disable_nagle_algorithm = True  # or else the body waits 40 ms after the headers
    timeout = 120  # seconds, for a connection that sends nothing

    def respond(self) -> None:
        try:
            status, body = self.route()
        except (LockError, StaleGrant, sqlite3.Error) as cause:
            # Never say "failed": a commit may have succeeded, or an earlier request with the same key.
            print(f"responded with 503: {cause}", file=sys.stderr)
            status = 503
            body = {"error": "the outcome is not known; send the same request again"}
        data = json.dumps(body, separators=(",", ":")).encode()
        self.send_response_only(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(data)))
        if self.close_connection:
            self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_POST = respond

    def handle(self) -> None:
        with suppress(ConnectionError):  # the buyer has disconnected
            super().handle()

    def route(self) -> Response:
        length = self.headers.get("Content-Length", "0")
        if "Transfer-Encoding" in self.headers or not length.isdecimal() or int(length) > BODY_BYTES_MAX:
            self.close_connection = True  # the unread body would look like the next request
            return 413, {"error": f"send a Content-Length of at most {BODY_BYTES_MAX} bytes"}
        body = json_object(self.rfile.read(int(length)))
        route = self.command, self.path.partition("?")[0]
        if route in (("POST", "/tickets"), ("POST", "/cancel")):
            buyer = body.get("buyer")
            key = self.headers.get("Idempotency-Key", "")
            if not (isinstance(buyer, str) and fits(buyer) and key.isascii() and fits(key)):
                needed = 'send {"buyer": "NAME"} and an ASCII header Idempotency-Key'
                return 400, {"error": f"{needed}, each of 1 to {TEXT_BYTES_MAX} bytes"}
            return self.cancel(buyer, key) if route == ("POST", "/cancel") else self.buy(buyer, key)
        if route == ("POST", "/reset"):
            return self.reset(body.get("seats"))
        if route == ("GET", "/tickets"):
            return 200, self.server.shop.count()
        return 404, {"error": "the routes are POST /tickets, GET /tickets, POST /cancel and POST /reset"}

    def buy(self, buyer: str, key: str) -> Response:
        try:
            return 201, {"id": self.server.shop.buy(buyer, key)}
        except SoldOut:
            return 409, {"error": "sold out"}
        except Cancelled:
            return 410, {"error": "this purchase was cancelled"}

    def cancel(self, buyer: str, key: str) -> Response:
        if self.server.shop.cancel(buyer, key):
            return 200, {"status": "cancelled"}
        return 404, {"error": "this buyer and key have no ticket"}

    def reset(self, seats: object) -> Response:
        if type(seats) is not int or not 0 <= seats <= SEATS_MAX:
            return 400, {"error": f'send {{"seats": N}}, with N from 0 to {SEATS_MAX}'}
        self.server.shop.reset(seats)
        return 200, {"sold": 0, "free": seats}


def json_object(data: bytes) -> dict[str, Any]:
    """Returns an empty object for anything else. The route then says what it needs."""
    with suppress(ValueError, RecursionError):
        if isinstance(value := json.loads(data), dict):
            return value
    return {}


def fits(text: str) -> bool:
    with suppress(UnicodeEncodeError):  # JSON can contain half of a character
        return 1 <= len(text.encode()) <= TEXT_BYTES_MAX
    return False


def main() -> None:
    flags = argparse.ArgumentParser(description="One instance of a small ticket shop.")
    flags.add_argument("--port", type=int, required=True, help="the port on 127.0.0.1")
    flags.add_argument("--database", required=True, help="the SQLite file that all instances share")
    flags.add_argument(
        "--safe", action="store_true", help="let the database prevent the race; --lock includes this"
    )
    flags.add_argument(
        "--lock",
        metavar="URLS",
        help="the members of the lock cluster, with commas; their token is read from LOCK_CLIENT_TOKEN "
        "(default: no lock)",
    )
    flags.add_argument(
        "--pause",
        metavar="BUYER",
        help="stop the process once, just before it writes this buyer's ticket; `kill -CONT` continues it",
    )
    args = flags.parse_args()
    if args.database in ("", ":memory:"):  # SQLite would forget all tickets at the exit
        flags.error("--database needs the name of a file")
    try:
        locks = None
        if args.lock is not None:
            locks = LockClient(
                args.lock, token=os.environ.get("LOCK_CLIENT_TOKEN"), label=f"shop-{args.port}"
            )
        shop = Shop(args.database, locks, args.pause, args.safe)
        server = Server(("127.0.0.1", args.port), Routes)
    except (ValueError, OverflowError, OSError, sqlite3.Error) as error:
        sys.exit(f"the shop did not start: {error}")
    server.shop = shop
    print(f"ready http://127.0.0.1:{server.server_port}", flush=True)
    with suppress(KeyboardInterrupt):
        server.serve_forever()


if __name__ == "__main__":
    main()
