"""Tries the shop's two settings and its way to add seats as a reader would: with psql, and with psycopg's
defaults.
"""

import itertools
import re
import secrets
import subprocess
from collections.abc import Iterator

import manual
import psycopg
import pytest
from databases import DEADLINE_S, Database
from shop import Shop, stock

pytestmark = pytest.mark.parametrize("db", ["PostgreSQL"], indirect=True)


def psql(db: Database, block: str, **values: int) -> str:
    """Pastes a block with these values. Returns the errors, after which psql continues."""
    sql = re.sub(r"\$(\w+)", lambda name: str(values[name[1]]), manual.block(block))
    return subprocess.run(
        ["psql", "-X", db.address], input=sql, capture_output=True, text=True, check=True
    ).stderr


@pytest.mark.parametrize("options, stored", [({}, "reserved"), ({"autocommit": True}, "paid")])
def test_psycopg_saves_the_payment_only_with_autocommit(
    db: Database, options: dict[str, bool], stored: str
) -> None:
    assert manual.mentions("`psycopg.connect(url, autocommit=True)`")
    shop = Shop(db).create({1: 1})
    shop.connection = psycopg.connect(db.address, **options)
    response = shop.buy("ana", "k", {1: 1})
    shop.connection.close()
    assert (response, db.column("select status from purchase")) == ("paid", [stored])


def test_psycopg_refuses_a_whole_block_with_values(db: Database) -> None:
    assert manual.mentions("send the statements of a block one at a time")
    shop = Shop(db).create({1: 1})
    with pytest.raises(psycopg.errors.SyntaxError, match="multiple commands"):
        shop.run(manual.block("add"), event_id=1, first=2, last=3)


@pytest.fixture
def user(db: Database) -> Iterator[str]:
    """Stands for the user `shop`. Users belong to the whole server, so each test needs its own name."""
    name = f"shop_{secrets.token_hex(6)}"
    db.column(f"create role {name} login password '{name}'")
    db.column(f"grant create on schema public to {name}")
    yield name
    db.column(f"drop owned by {name}")
    db.column(f"drop role {name}")


def test_the_timeout_frees_the_event_of_a_paused_buyer_who_can_then_retry(db: Database, user: str) -> None:
    db.address = psycopg.conninfo.make_conninfo(db.address, user=user, password=user)
    Shop(db).create({1: 2}).run(manual.block("timeout").replace("shop", user))
    a, b = Shop(db), Shop(db)
    responses = []

    def pause(sql: str) -> None:
        if sql.startswith("update event"):
            b.run(f"set lock_timeout = '{DEADLINE_S}s'")
            responses.append(b.buy("ben", "k", {1: 1}))

    a.after_statement = pause
    with pytest.raises((psycopg.errors.IdleInTransactionSessionTimeout, psycopg.OperationalError)):
        a.buy("ana", "k", {1: 1})
    a.connection.close()  # without the timeout, its locks would block the rest of the test
    assert (responses, Shop(db).buy("ana", "k", {1: 1}), stock(db)) == (["paid"], "paid", [(0, 2)])


def test_psql_opens_and_enlarges_an_event(db: Database) -> None:
    assert (
        psql(db, "tables") + psql(db, "open", event_id=7) + psql(db, "add", event_id=7, first=1, last=100)
        == ""
    )
    shop = Shop(db)
    assert [shop.buy("ana", "k", {7: 100}), shop.buy("ben", "k", {7: 1})] == ["paid", "refused"]
    assert psql(db, "add", event_id=7, first=101, last=150) == ""
    assert (shop.buy("cai", "k", {7: 50}), stock(db)) == ("paid", [(0, 150)])


def test_seats_with_wrong_numbers_change_nothing(db: Database) -> None:
    Shop(db).create({7: 3}).buy("ana", "k", {7: 1})
    for event_id, first, last in [(7, 1, 3), (7, 3, 5), (7, 6, 4), (7, 0, 0), (8, 1, 1)]:
        psql(db, "add", event_id=event_id, first=first, last=last)
    assert (stock(db), db.column("select seat from free_seat order by seat")) == ([(2, 1)], [2, 3])


def test_each_statement_can_be_prepared_without_the_types_of_its_values(db: Database) -> None:
    """Drivers such as node-postgres leave the types to PostgreSQL."""
    shop = Shop(db).create({})
    for name in [
        "open",
        "add",
        "save",
        "take",
        "refuse",
        "pay",
        "rejected",
        "invalid",
        "cancel",
        "refund",
        "webhook",
        "row",
    ]:
        for statement in shop.recipe(name):
            numbers = itertools.count(1)
            sql = re.sub(r"\$\w+", lambda _, numbers=numbers: f"${next(numbers)}", statement)
            result = shop.connection.pgconn.prepare(b"", sql.encode())
            assert result.error_message == b"", sql
