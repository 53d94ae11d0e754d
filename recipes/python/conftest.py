"""Starts MySQL and MariaDB on Unix sockets in temporary folders, and gives each test an empty database as
`db`.
"""

import contextlib
import getpass
import os
import secrets
import signal
import subprocess
import tempfile
from urllib.parse import urlsplit

import psycopg
import pymysql
import pytest
from databases import MySQL, PostgreSQL, SQLite, wait_until

# So that the servers are stopped, and their folders removed.
signal.signal(signal.SIGTERM, signal.default_int_handler)


def responds(address):
    with contextlib.suppress(pymysql.OperationalError), pymysql.connect(**address):
        return True
    return False


@contextlib.contextmanager
def server(install, start):
    with tempfile.TemporaryDirectory() as folder:
        # With --no-defaults, the programs ignore the settings of a server that this machine may have.
        options = [
            "--no-defaults",
            f"--datadir={folder}/data",
            f"--user={getpass.getuser()}",
            f"--tmpdir={folder}",
        ]
        subprocess.run([install[0], *options, *install[1:]], check=True)
        address = {"unix_socket": f"{folder}/socket", "user": "root"}
        options += ["--skip-networking", f"--socket={folder}/socket", f"--pid-file={folder}/pid"]
        with subprocess.Popen([start[0], *options, *start[1:]]) as process:
            try:
                wait_until(lambda: process.poll() is not None or responds(address), f"{start[0]} responds")
                assert process.poll() is None, f"{start[0]} has ended"
                yield address
            finally:
                process.kill()  # no test needs the data afterwards


@pytest.fixture(scope="session")
def mysql():
    mysqld = os.environ["MYSQLD"]
    with server([mysqld, "--initialize-insecure"], [mysqld, "--mysqlx=off"]) as address:
        yield address


@pytest.fixture(scope="session")
def mariadb():
    with server(
        ["mariadb-install-db", "--auth-root-authentication-method=normal"], ["/usr/sbin/mariadbd"]
    ) as address:
        yield address


@pytest.fixture(params=["PostgreSQL", "MySQL", "MariaDB", "SQLite"])
def db(request, tmp_path):
    """A test chooses among the databases with `parametrize("db", [...], indirect=True)`."""
    kind = request.param
    name = f"recipes_{secrets.token_hex(6)}"
    with contextlib.ExitStack() as stack:
        if kind == "SQLite":
            database = SQLite(kind, tmp_path / name)
        elif kind == "PostgreSQL":
            url = urlsplit(os.environ["TEST_DATABASE_URL"])
            admin = stack.enter_context(psycopg.connect(url.geturl(), autocommit=True))
            admin.execute(f"create database {name}")
            stack.callback(admin.execute, f"drop database {name} with (force)")
            database = PostgreSQL(kind, url._replace(path=name).geturl())
        else:
            address = request.getfixturevalue(kind.lower())
            with pymysql.connect(**address) as admin:
                admin.query(f"create database {name}")
            database = MySQL(kind, address | {"database": name})
        stack.callback(database.close)
        yield database
