"""Gives the four databases one interface, and forces two transactions to overlap."""

import re
import sqlite3
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import manual
import psycopg
import pymysql

DEADLINE_S = 60


def wait_until(condition, what):
    deadline = time.monotonic() + DEADLINE_S
    while not condition():
        assert time.monotonic() < deadline, f"waited {DEADLINE_S} s until {what}"
        time.sleep(0.01)


class Database:
    """An empty database. Its connections commit each statement outside of `begin` and `commit`."""

    placeholder = r"%(\1)s"
    setting = None  # how the statement begins that the manual demands for each connection

    def __init__(self, name, address):
        self.name = name
        self.address = address
        self.connections = []
        self.observer = self.connect(as_in_manual=False)

    def connect(self, as_in_manual=True):
        connection = self.open()
        self.connections.append(connection)
        if as_in_manual and self.setting:
            self.run(connection, manual.quoted(self.setting))
        return connection

    def run(self, connection, sql, **values):
        cursor = connection.cursor()
        cursor.execute(re.sub(r"\$(\w+)", self.placeholder, sql), values)
        rows = list(cursor.fetchall()) if cursor.description else []
        return SimpleNamespace(rows=rows, changed=cursor.rowcount)

    def column(self, sql):
        return [row[-1] for row in self.run(self.observer, sql).rows]

    def start_until_blocked(self, work):
        """Starts the work in a thread, and returns its future as soon as the database makes it wait for a
        lock.
        """
        pool = ThreadPoolExecutor(1)
        future = pool.submit(work)
        pool.shutdown(wait=False)
        wait_until(lambda: future.done() or self.has_waiter(), "the second connection waits for a lock")
        assert not future.done(), f"the second connection did not wait, and returned {future.result()}"
        return future

    def close(self):
        for connection in self.connections:
            connection.close()


class PostgreSQL(Database):
    def open(self):
        return psycopg.connect(self.address, autocommit=True)

    def has_waiter(self):
        return self.column(
            "select pid from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'"
        )

    def version(self):
        return self.column("show server_version")[0]


class MySQL(Database):
    setting = "set session"

    def open(self):
        return pymysql.connect(**self.address, autocommit=True)

    def has_waiter(self):
        return self.column("show global status like 'Innodb_row_lock_current_waits'") != ["0"]

    def version(self):
        return self.column("select version()")[0]


class SQLite(Database):
    placeholder = r":\1"
    setting = "pragma"
    was_busy = False

    def open(self):
        return sqlite3.connect(self.address, isolation_level=None, timeout=0, check_same_thread=False)

    def run(self, connection, sql, **values):
        """SQLite does not list its waiters. So a statement first runs without a busy timeout, which reveals
        the lock.
        """
        try:
            return super().run(connection, sql, **values)
        except sqlite3.OperationalError as error:
            if error.sqlite_errorname != "SQLITE_BUSY":
                raise
        self.was_busy = True
        connection.execute(f"pragma busy_timeout = {DEADLINE_S * 1000}")
        return super().run(connection, sql, **values)

    def has_waiter(self):
        was_busy = self.was_busy
        self.was_busy = False
        return was_busy

    def version(self):
        return sqlite3.sqlite_version
