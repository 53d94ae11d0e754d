"""The purchase: it reads the stock, works, and writes the stock. Without a lock, that is a race.

The lock makes purchases take turns. The fencing token protects the stock from a holder that was paused until it lost
the lock. The table `ticket` has no unique key on purpose: it would hide one of the two races.
"""

from __future__ import annotations

import signal
import sqlite3
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from lock_client import Grant, LockClient

TABLES = """
    create table if not exists stock (id integer primary key, seats integer not null, token integer not null);
    create table if not exists ticket (id integer primary key autoincrement, buyer text not null, key text not null);
    insert or ignore into stock values (1, 0, 0);"""

LOCK_WAIT = 30  # seconds; longer than a session lives (5), so that a buyer can outwait a holder that has died
ATTEMPTS = 5


class SoldOut(Exception):
    """No seat is free."""


class LockLost(Exception):
    """No ticket was written. Another attempt needs a new grant."""


class Shop:
    def __init__(self, file: str, locks: LockClient | None, pause: str | None) -> None:
        self.db = sqlite3.connect(file, timeout=30, check_same_thread=False)
        self.db_mutex = threading.Lock()
        self.locks = locks
        self.pause = pause
        # Makes commits faster, and is stored in the file. If two instances set it at once, one gets an error.
        with suppress(sqlite3.OperationalError):
            self.db.execute("pragma journal_mode = wal")
        self.db.executescript(TABLES)

    def buy(self, buyer: str, key: str) -> int:
        """Returns the ticket's id. After an error other than SoldOut, the buyer repeats the purchase with the same key."""
        if self.locks is None:
            return self.sell(buyer, key, None)
        for _ in range(ATTEMPTS):
            try:
                with self.locks.lock("stock", wait=LOCK_WAIT) as grant:
                    return self.sell(buyer, key, grant)
            except LockLost:
                # A cluster that has lost its data counts from 1 again. This makes it continue above the stored token.
                with self.transaction() as db:
                    self.locks.raise_token_floor(db.execute("select token from stock").fetchone()[0])
        raise LockLost("the lock was lost in each attempt")

    def sell(self, buyer: str, key: str, grant: Grant | None) -> int:
        """The critical section. Without a grant, it checks nothing."""
        token = grant.fencing_token if grant else None

        # 1. Store the token BEFORE the read. From now on, step 4 of each earlier holder fails. If only step 4 stored it,
        #    an earlier holder could still write between our read and our write.
        if grant:
            with self.transaction() as db:
                claim = "update stock set token = :token where id = 1 and token < :token"
                if db.execute(claim, {"token": token}).rowcount == 0:
                    raise LockLost

        # 2. Read, in one statement: with a pause between two, a purchase that has just got the last seat could be refused.
        with self.transaction() as db:
            read = "select (select id from ticket where buyer = ? and key = ?), seats from stock where id = 1"
            earlier, seats = db.execute(read, (buyer, key)).fetchone()
        if earlier is not None:
            return int(earlier)
        if seats == 0:
            raise SoldOut

        # 3. Work. This stands for slow work between the read and the write, such as asking another service for a price.
        time.sleep(0.005)
        # This check only saves work. It protects nothing, because a pause can begin right after it.
        if grant and grant.is_lost():
            raise LockLost
        self.pause_if_asked(buyer, token)

        # 4. Write, if the token is still ours. The ticket is in the same transaction, so the check covers it, too.
        with self.transaction() as db:
            write = "update stock set seats = :seats where id = 1 and (token = :token or :token is null)"
            if db.execute(write, {"seats": seats - 1, "token": token}).rowcount == 1:
                db.execute("insert into ticket (buyer, key) values (?, ?)", (buyer, key))
                return int(db.execute("select last_insert_rowid()").fetchone()[0])
        print(f"refused the late write of {buyer!r} with token {token}", flush=True)
        raise LockLost

    def reset(self, seats: int) -> None:
        """Deletes all tickets. The higher token refuses the write of a holder that has read the old stock."""
        with self.transaction() as db:
            db.execute("update stock set seats = ?, token = token + 1", (seats,))
            db.execute("delete from ticket")

    def count(self) -> dict[str, int]:
        with self.transaction() as db:
            sold, free = db.execute("select (select count(*) from ticket), seats from stock").fetchone()
        return {"sold": sold, "free": free}

    @contextmanager
    def transaction(self) -> Iterator[sqlite3.Connection]:
        """Commits at the end of the block, or rolls back after an error. One thread at a time uses the connection."""
        with self.db_mutex, self.db:
            yield self.db

    def pause_if_asked(self, buyer: str, token: int | None) -> None:
        """Stops all threads, as a long garbage collection or a frozen machine does. Leave this out of your own service."""
        if buyer == self.pause:
            self.pause = None
            print(f"paused before the write of {buyer!r} with token {token}", flush=True)
            signal.raise_signal(signal.SIGSTOP)
