"""Installs django-oscar into target/oscar, and runs site_for_tests.py under gunicorn, with a database of its
own.
"""

import contextlib
import http.client
import os
import secrets
import socket
import subprocess
import venv
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

HERE = Path(__file__).resolve().parent
VENV = HERE.parent.parent / "target/oscar"
PSQL = ["psql", "--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1"]
DEADLINE_S = 300
STOP_AT_THE_LAST_SEAT = """
create or replace function stop_at_the_last_seat() returns trigger language plpgsql as $$ begin
  perform pg_advisory_xact_lock_shared(1) from partner_stockrecord where num_in_stock - num_allocated = 1;
  return null;
end $$;
create trigger stop before update on partner_stockrecord execute function stop_at_the_last_seat()
"""
WAIT_FOR_TWO_BUYERS = """
do $$ begin
  while (select count(*) from pg_stat_activity where datname = current_database() and wait_event = 'advisory') < 2
  loop
    perform pg_sleep(0.05), pg_stat_clear_snapshot();
  end loop;
end $$
"""


@dataclass
class Shop:
    url: str
    database: str

    def restock(self, seats):
        sql(self.database, "truncate order_order, basket_basket cascade")
        sql(self.database, f"update partner_stockrecord set num_in_stock = {seats}, num_allocated = 0")

    def tickets(self):
        return int(sql(self.database, "select coalesce(sum(quantity), 0) from order_line"))

    @contextlib.contextmanager
    def certain_race(self):
        """Delays the update of the stock until two buyers have passed oscar's check for the last seat."""
        sql(self.database, STOP_AT_THE_LAST_SEAT)
        steps = ["-c", "select 'locked' from pg_advisory_xact_lock(1)", "-c", WAIT_FOR_TWO_BUYERS]
        with process(
            [*PSQL, "--single-transaction", *steps, self.database], stdout=subprocess.PIPE
        ) as holder:
            assert holder.stdout.readline() == b"locked\n"
            yield
            assert holder.wait(60) == 0
        sql(self.database, "drop trigger stop on partner_stockrecord")


@contextlib.contextmanager
def running(postgres_url, log):
    install()
    with new_database(postgres_url) as database, socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        words = [
            VENV / "bin/python",
            "-m",
            "gunicorn",
            f"--bind=fd://{listener.fileno()}",
            "--no-control-socket",
        ]
        words += [
            "--workers=2",
            "--threads=4",
            f"--timeout={DEADLINE_S}",
            "--preload",
            "site_for_tests:create()",
        ]
        env = os.environ | {"SHOP_DATABASE_URL": database, "PYTHONDONTWRITEBYTECODE": "1"}
        with process(words, cwd=HERE, env=env, pass_fds=[listener.fileno()], stderr=log):
            listener.close()  # so that the next request fails at once if gunicorn ends
            with contextlib.closing(
                http.client.HTTPConnection("127.0.0.1", port, timeout=DEADLINE_S)
            ) as client:
                client.request("GET", "/accounts/login/")
                assert client.getresponse().status == 200
            yield Shop(f"http://127.0.0.1:{port}", database)


def install():
    if not (VENV / "bin/pip").exists():
        venv.create(VENV, clear=True, with_pip=True, symlinks=True)
    pip = [VENV / "bin/python", "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
    subprocess.run([*pip, "--no-compile", "--no-deps", "-r", HERE / "requirements.txt"], check=True)


@contextlib.contextmanager
def new_database(postgres_url):
    name = f"oscar_{secrets.token_hex(6)}"
    server = urlsplit(postgres_url)
    sql(postgres_url, f"create database {name}")
    try:
        yield f"{server.scheme}://{server.netloc}/{name}?{server.query}"
    finally:
        sql(postgres_url, f"drop database {name} with (force)")


@contextlib.contextmanager
def process(words, **options):
    with subprocess.Popen(words, **options) as child:
        try:
            yield child
        finally:
            child.terminate()


def sql(database, statement):
    ran = subprocess.run([*PSQL, "-c", statement, database], capture_output=True, text=True)
    # `check=True` would print the URL, which may have a password.
    assert ran.returncode == 0, ran.stderr
    return ran.stdout
