"""Shows what the manual warns of on MySQL, MariaDB and SQLite. test_shop.py runs the shop with
all remedies.
"""

import contextlib
import re
import sqlite3

import manual
import pymysql
import pytest
import sqlalchemy
from shop import Shop, stock

on_mysql = pytest.mark.parametrize("db", ["MySQL", "MariaDB"], indirect=True)
on_sqlite = pytest.mark.parametrize("db", ["SQLite"], indirect=True)


@on_mysql
@pytest.mark.parametrize("with_remedy, tickets", [(False, 0), (True, 1)])
def test_the_default_level_reads_old_data_after_a_row_lock(db, with_remedy, tickets):
    a, b = Shop(db).create({1: 1}), Shop(db, as_in_manual=with_remedy)
    id = a.save("ana", "k", {1: 1})
    b.run("begin")
    b.run("select * from purchase")
    a.overlap(lambda: a.take(id, {1: 1}), lambda: b.run(*b.recipe("row"), event_id=1), after="update event")
    assert b.run("select count(*) from ticket").rows == [(tickets,)]


@on_mysql
@pytest.mark.parametrize("with_remedy", [False, True])
def test_the_default_level_chooses_a_sold_seat(db, with_remedy):
    """Ana's transaction sees the free seats as they were at its first read. After that read, Ben buys a seat
    of her second event.
    """
    a, b = Shop(db, as_in_manual=with_remedy).create({1: 2, 2: 2}), Shop(db)
    ana, ben = a.save("ana", "k", {1: 1, 2: 1}), b.save("ben", "k", {2: 1})
    a.after_statement = lambda sql: sql.startswith("insert into ticket") and b.take(ben, {2: 1})
    with (
        contextlib.nullcontext() if with_remedy else pytest.raises(pymysql.IntegrityError, match="Duplicate")
    ):
        assert (a.take(ana, {1: 1, 2: 1}), stock(db)) == ("taken", [(1, 1), (0, 2)])


@on_mysql
def test_the_default_collation_ignores_case(db, monkeypatch):
    monkeypatch.setattr(manual, "SECTIONS", re.sub(r" collate \w+", "", manual.SECTIONS))
    shop = Shop(db).create({1: 2})
    assert shop.save("ana", "a", {1: 1}) == shop.save("ana", "A", {1: 1})


@on_mysql
def test_trailing_spaces_are_ignored_even_with_the_collation(db):
    shop = Shop(db).create({1: 2})
    assert shop.save("ana", "a", {1: 1}) == shop.save("ana", "a ", {1: 1})


@pytest.mark.parametrize("db", ["MySQL"], indirect=True)
def test_mysql_8_ignores_references_beside_a_column(db):
    shop = Shop(db).create({})
    shop.run("create table poster (event_id bigint references event (event_id))")
    assert shop.run("insert into poster values (1)").changed == 1


@on_sqlite
def test_sqlite_sells_a_seat_that_does_not_exist_without_the_pragma(db):
    shop = Shop(db, as_in_manual=False).create({1: 1})
    assert shop.run("insert into ticket values (1, 2, $id)", id=shop.save("ana", "k", {1: 1})).changed == 1


@contextlib.contextmanager
def with_driver(path):
    with contextlib.closing(sqlite3.connect(path, timeout=0)) as connection, connection:
        yield connection.execute


@contextlib.contextmanager
def with_sqlalchemy(path):
    engine = sqlalchemy.create_engine(f"sqlite:///{path}?timeout=0", poolclass=sqlalchemy.NullPool)
    with engine.begin() as connection:
        yield connection.exec_driver_sql


@on_sqlite
@pytest.mark.parametrize("transaction", [with_driver, with_sqlalchemy])
@pytest.mark.parametrize("with_remedy, reads", [(False, [1, 1]), (True, [1, 0])])
def test_python_reads_before_its_transaction_begins(db, transaction, with_remedy, reads):
    Shop(db).create({1: 1})
    seen = []

    def buy(after_read=lambda: None):
        with transaction(db.address) as execute:
            if with_remedy:
                execute(manual.quoted("begin "))
            [(available,)] = execute("select available from event")
            seen.append(available)
            after_read()
            if available:
                execute(f"update event set available = {available - 1}")

    if with_remedy:
        buy(after_read=lambda: pytest.raises(Exception, buy).match("database is locked"))
        buy()
    else:
        buy(after_read=buy)
    assert seen == reads
