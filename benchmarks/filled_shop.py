"""Fills a shop for `growth`. It makes one real sale, and copies its rows with new ids, which takes seconds
instead of many minutes.

A copy changes the first digits of every UUID, in the same way in all tables. So a buyer or an event that is
named by a UUID is different in each copy, and any other stays the same.
"""

import hashlib
import json
import re
import sqlite3
import subprocess
import tempfile
import urllib.parse
import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from local_shop import LocalShop, call, connect, request, running

# The tables that a sale writes, each with the column that has the purchase's id. A trigger fills
# `purchase_of_event`.
SALE_TABLES = {
    "checkout": {"purchase": "purchase_id", "fence": "owner"},
    "inventory": {"hold": "hold_id", "hold_item": "hold_id", "ticket": "hold_id"},
    "billing": {"payment": "payment_id", "fence": "name", "refund": "payment_id"},
    "gateway": {"entry": "reference"},
}
EVENT_TABLES = {"inventory": {"event": "event_id", "accepted_token": "event_id"}}
UUID_START = re.compile(r"[0-9a-f]{8}(?=(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})")
RECOUNT = """
    update event set available = capacity - (
        select coalesce(sum(i.quantity), 0) from hold_item i cross join hold h
        where i.event_id = event.event_id and h.hold_id = i.hold_id and h.status in ('placed', 'confirmed')
          and (h.cancelled_at is null or not event.resell_cancelled))"""


@dataclass(frozen=True)
class Sale:
    """A purchase's id, and its request as checkout serializes it for the fingerprint."""

    id: str
    order: str


def create_event(shop: LocalShop, event: str, **settings: object) -> None:
    price = {"amount_minor": 100, "currency": "EUR"}
    body = {"id": event, "name": "Growth", "capacity": 1_000_000, "price": price, **settings}
    call(shop.port, "/v1/events", body)


def sell(shop: LocalShop, event: str, buyer: str = "", card: str = "card_ok") -> Sale:
    """Orders one ticket, by default for a new buyer. Exits unless the outcome is the card's usual one."""
    order = {"buyer": buyer or str(uuid.uuid4()), "items": [{"event_id": event, "quantity": 1}], "card": card}
    with closing(connect(shop.port)) as connection:
        status, body = request(connection, "/v1/purchases", order, {"Idempotency-Key": str(uuid.uuid4())})
    if status != (402 if card == "card_declined" else 201):
        raise SystemExit(f"a purchase has failed: {status or 'no response'}: {body}")
    return Sale(body.get("id") or body["purchase_id"], json.dumps(order, separators=(",", ":")))


@dataclass(frozen=True)
class Storage:
    """A shop's data: SQLite files in `folder`, or PostgreSQL databases whose URLs start with `url`."""

    program: Path
    folder: Path
    url: str | None

    def shop(self) -> AbstractContextManager[LocalShop]:
        variables = {"RUST_LOG": "error"} | ({"DATABASE_URL": self.url} if self.url else {})
        return running(self.program, variables, self.folder)

    def copy_sales(self, sales: Sequence[Sale], count: int) -> None:
        """Adds `count` copies of each sale. The shop must be stopped, with its payments captured."""
        for sale in sales:
            self._copy(SALE_TABLES, sale.id, count, sale.order)
        if self.url:
            for service in SALE_TABLES:
                self.execute(service, "vacuum analyze")
        self.execute("inventory", RECOUNT)

    def copy_event(self, event: str, count: int) -> None:
        self._copy(EVENT_TABLES, event, count)

    def execute(self, service: str, sql: str) -> None:
        if self.url:
            psql(f"{self.url}_{service}", sql)
        else:
            with self._sqlite(service) as db:
                db.execute(sql)

    def _copy(self, tables: Mapping[str, Mapping[str, str]], key: str, count: int, order: str = "") -> None:
        for service, columns in tables.items():
            for table, column in columns.items():
                for row in self._read(service, f"select * from {table} where {column} = '{key}'"):
                    self._insert(service, table, copies(row, count, order))

    def _read(self, service: str, query: str) -> list[str]:
        """Returns each row as a line of text, in the format of `_insert`."""
        if self.url:
            return psql(f"{self.url}_{service}", f"copy ({query}) to stdout").splitlines()
        with self._sqlite(service) as db:
            return [json.dumps(row) for row in db.execute(query)]

    def _insert(self, service: str, table: str, rows: Iterable[str]) -> None:
        if self.url:
            psql(f"{self.url}_{service}", f"copy {table} from stdin", rows)
            return
        with self._sqlite(service) as db:
            columns = len(db.execute(f"select * from {table} limit 0").description)
            db.executemany(f"insert into {table} values ({','.join('?' * columns)})", map(json.loads, rows))

    @contextmanager
    def _sqlite(self, service: str) -> Iterator[sqlite3.Connection]:
        with closing(sqlite3.connect(self.folder / f"{service}.db")) as db, db:
            yield db


@contextmanager
def empty_storage(program: Path, server: str | None) -> Iterator[Storage]:
    """Yields storage on SQLite, or on the PostgreSQL `server`, and deletes it afterwards."""
    with ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        url = None
        if server:
            name = f"growth_{uuid.uuid4().hex[:8]}"
            url = f"postgres://{urllib.parse.urlsplit(server).netloc}/{name}"
            for service in SALE_TABLES:
                cleanup.callback(psql, server, f"drop database if exists {name}_{service} with (force)")
        yield Storage(program, folder, url)


def copies(row: str, count: int, order: str) -> Iterator[str]:
    """Yields the row with new UUIDs. If it has the fingerprint of `order`, that changes with them."""
    row_parts = UUID_START.split(row)
    order_parts = UUID_START.split(order)
    original = fingerprint(order)
    has_fingerprint = original in row
    for number in range(count):
        start = f"f{number:07x}"
        copy = start.join(row_parts)
        yield copy.replace(original, fingerprint(start.join(order_parts))) if has_fingerprint else copy


def fingerprint(order: str) -> str:
    return hashlib.sha256(order.encode()).hexdigest()


def psql(url: str, sql: str, lines: Iterable[str] = ()) -> str:
    with tempfile.TemporaryFile("w+") as stdin:
        stdin.writelines(f"{line}\n" for line in lines)
        stdin.seek(0)
        command = ["psql", "--quiet", "--no-psqlrc", url, "--command", sql]
        # Not `check=True`, whose error would show the password.
        result = subprocess.run(command, stdin=stdin, stdout=subprocess.PIPE, text=True, check=False)
    if result.returncode != 0:
        raise SystemExit("psql has failed")
    return result.stdout
