"""Purchases and cancellations, by the recipes of docs/sql-shop.md, and a purchase with a race to compare.

The database keeps the seats right. The lock is an addition: it makes purchases take turns for their slow
work, and its fencing token refuses a holder that was paused until it lost the lock.
"""

from __future__ import annotations

import signal
import sqlite3
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from lock_client import Grant, LockClient

# A real shop also needs the manual's constraints on `ticket`. Here they would hide the race.
TABLES = """
    create table if not exists stock (id integer primary key, seats integer not null check (seats >= 0), token integer not null);
    create table if not exists ticket (id integer primary key autoincrement, buyer text not null, key text not null);
    create table if not exists purchase (buyer text not null, key text not null, status text not null, primary key (buyer, key));
    insert or ignore into stock values (1, 0, 0);
    -- For a file that has tickets, but was made without the table `purchase`.
    insert or ignore into purchase select buyer, key, 'sold' from ticket;"""

LOCK_WAIT = 30  # seconds; longer than a session lives (5), so that a buyer can outwait a holder that has died
ATTEMPTS = 6
# Seconds; stands for slow work between the read and the write, such as asking another service for a price.
WORK = 0.005


class SoldOut(Exception):
    """No seat is free."""


class Cancelled(Exception):
    """The buyer has cancelled this purchase."""


class StaleGrant(Exception):
    """The purchase is still open. Another attempt needs a new grant."""


class Shop:
    def __init__(self, file: str, locks: LockClient | None, pause: str | None, safe: bool = False) -> None:
        self.db = sqlite3.connect(file, timeout=30, check_same_thread=False)
        self.db_mutex = threading.Lock()
        self.locks = locks
        self.pause = pause
        self.safe = safe or locks is not None
        # Makes commits faster, and is stored in the file. If two instances set it at once, one gets an error.
        with suppress(sqlite3.OperationalError):
            self.db.execute("pragma journal_mode = wal")
        self.db.executescript(TABLES)

    def buy(self, buyer: str, key: str) -> int:
        """Returns the ticket's id. After an error other than SoldOut and Cancelled, the buyer retries with
        the same key.
        """
        if not self.safe:
            return self.sell_with_race(buyer, key)
        for _ in range(ATTEMPTS):
            # The response always comes from the stored purchase, so each copy of a request gets the same one.
            if (ticket := self.save(buyer, key)) is not None:
                return ticket
            if self.locks is None:
                if not self.take_seat(buyer, key, None):
                    self.refuse(buyer, key)
                continue
            try:
                with self.locks.lock("stock", wait=LOCK_WAIT) as grant:
                    self.sell(buyer, key, grant)
            except StaleGrant:
                # A cluster that has lost its data counts from 1 again. This makes it continue above the
                # stored token.
                with self.transaction() as db:
                    self.locks.raise_token_floor(db.execute("select token from stock").fetchone()[0])
        raise StaleGrant("the lock was lost in each attempt")

    def save(self, buyer: str, key: str) -> int | None:
        """Saves the purchase unless it exists. Returns its ticket, or None if it is still open."""
        with self.transaction() as db:
            db.execute("insert into purchase values (?, ?, 'new') on conflict do nothing", (buyer, key))
            read = (
                "select status, id from purchase left join ticket using (buyer, key) where buyer = ? and "
                "key = ?"
            )
            status, ticket = db.execute(read, (buyer, key)).fetchone()
        if status == "refused":
            raise SoldOut
        if status == "cancelled":
            raise Cancelled
        return None if ticket is None else int(ticket)

    def take_seat(self, buyer: str, key: str, token: int | None) -> bool:
        """Returns False if the stock refuses the write: no seat is free, or the token is no longer ours."""
        self.pause_if_asked(buyer, token)
        with self.transaction() as db:
            if not change_status(db, buyer, key, "new", "sold"):
                return True  # another copy of the request has decided
            # Relative to the stored value, and with its condition on the same row. So it is right beside any
            # other writer.
            take = (
                "update stock set seats = seats - 1 where id = 1 and seats >= 1 and (token = :token or "
                ":token is null)"
            )
            if db.execute(take, {"token": token}).rowcount == 0:
                db.rollback()
                return False
            db.execute("insert into ticket (buyer, key) values (?, ?)", (buyer, key))
        return True

    def refuse(self, buyer: str, key: str) -> None:
        """Stores the refusal, so that a late copy of the request cannot buy a seat that comes back."""
        with self.transaction() as db:
            change_status(db, buyer, key, "new", "refused")

    def sell(self, buyer: str, key: str, grant: Grant) -> None:
        """The critical section."""
        token = grant.fencing_token

        # 1. Store the token BEFORE the read. From now on, step 4 of each earlier holder fails. If only step 4
        #    stored it,
        #    an earlier holder could still write between our read and our write.
        with self.transaction() as db:
            if (
                db.execute(
                    "update stock set token = :token where id = 1 and token < :token", {"token": token}
                ).rowcount
                == 0
            ):
                raise StaleGrant

        # 2. Read. Another copy of the request may have decided while this one waited.
        with self.transaction() as db:
            read = (
                "select seats from stock, purchase where id = 1 and buyer = ? and key = ? and status = 'new'"
            )
            stock = db.execute(read, (buyer, key)).fetchone()
        if stock is None or stock[0] == 0:
            self.refuse(buyer, key)
            return

        # 3. Work. The check after it only saves a write. It protects nothing, because a pause can begin right
        #    after it.
        time.sleep(WORK)
        if grant.is_lost():
            raise StaleGrant

        # 4. Write, if the token is still ours. The ticket is in the same transaction, so the check covers it,
        #    too.
        if not self.take_seat(buyer, key, token):
            print(f"refused the late write of {buyer!r} with token {token}", flush=True)
            raise StaleGrant

    def cancel(self, buyer: str, key: str) -> bool:
        """Returns whether the purchase is cancelled now. Only the request that changes the status returns the
        seat.
        """
        with self.transaction() as db:
            if change_status(db, buyer, key, "sold", "cancelled"):
                db.execute("update stock set seats = seats + 1 where id = 1")
                db.execute("delete from ticket where buyer = ? and key = ?", (buyer, key))
            read = "select 1 from purchase where buyer = ? and key = ? and status = 'cancelled'"
            return db.execute(read, (buyer, key)).fetchone() is not None

    def sell_with_race(self, buyer: str, key: str) -> int:
        """WRONG, on purpose: it trusts its read, both of the seats and of the earlier ticket."""
        with self.transaction() as db:
            read = "select (select id from ticket where buyer = ? and key = ?), seats from stock where id = 1"
            earlier, seats = db.execute(read, (buyer, key)).fetchone()
        if earlier is not None:
            return int(earlier)
        if seats == 0:
            raise SoldOut
        time.sleep(WORK)
        self.pause_if_asked(buyer, None)
        with self.transaction() as db:
            db.execute("update stock set seats = ? where id = 1", (seats - 1,))
            db.execute("replace into purchase values (?, ?, 'sold')", (buyer, key))
            db.execute("insert into ticket (buyer, key) values (?, ?)", (buyer, key))
            return int(db.execute("select last_insert_rowid()").fetchone()[0])

    def reset(self, seats: int) -> None:
        """Deletes all tickets. The higher token refuses the write of a holder that has read the old stock."""
        with self.transaction() as db:
            db.execute("update stock set seats = ?, token = token + 1", (seats,))
            db.execute("delete from ticket")
            db.execute("delete from purchase where status <> 'new'")

    def count(self) -> dict[str, int]:
        with self.transaction() as db:
            sold, free = db.execute("select (select count(*) from ticket), seats from stock").fetchone()
        return {"sold": sold, "free": free}

    @contextmanager
    def transaction(self) -> Iterator[sqlite3.Connection]:
        """Commits at the end of the block, or rolls back after an error. One thread at a time uses the
        connection.
        """
        with self.db_mutex, self.db:
            yield self.db

    def pause_if_asked(self, buyer: str, token: int | None) -> None:
        """Stops all threads, as a long garbage collection or a frozen machine does. Leave this out of your
        own service.
        """
        if buyer == self.pause:
            self.pause = None
            print(f"paused before the write of {buyer!r} with token {token}", flush=True)
            signal.raise_signal(signal.SIGSTOP)


def change_status(db: sqlite3.Connection, buyer: str, key: str, old: str, new: str) -> bool:
    """Returns False if the purchase has another status than `old`."""
    change = "update purchase set status = ? where buyer = ? and key = ? and status = ?"
    return db.execute(change, (new, buyer, key, old)).rowcount == 1
