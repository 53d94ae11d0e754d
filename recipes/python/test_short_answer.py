"""Repairs a reader's own tables with the short answer, on each database."""

import sqlite3

import manual
import psycopg
import pymysql
import pytest
from shop import Shop, stock


def create(db, seats):
    shop = Shop(db)
    shop.run("create table event (event_id int primary key, available int)")
    shop.run(
        "create table ticket (event_id int, buyer varchar(20), purchase_key varchar(40),"
        " foreign key (event_id) references event (event_id))"
    )
    shop.run("insert into event values (1, $seats)", seats=seats)
    check, unique = shop.recipe("short-constraints")
    if db.name != "SQLite" or not manual.says("Write a `check` into `create table`"):
        shop.run(check)
    shop.run(unique)
    return shop


def buy(shop, buyer):
    values = {"event_id": 1, "buyer": buyer, "key": "k"}
    begin, update, insert, commit = shop.recipe("short-sale")
    try:
        shop.run(begin)
        if shop.run(update, **values).changed:
            shop.run(insert, **values)
            shop.run(commit)
            return "sale"
    except (psycopg.IntegrityError, pymysql.IntegrityError, sqlite3.IntegrityError):
        pass
    shop.run("rollback")
    return "same ticket" if shop.run(*shop.recipe("short-retry"), **values).rows else "sold out"


@pytest.mark.parametrize(
    "seats, second, answer, tickets",
    [
        (1, "ben", "sold out", 1),
        (2, "ben", "sale", 2),
        (1, "ana", "same ticket", 1),
        (2, "ana", "same ticket", 1),
    ],
)
def test_a_second_request_during_the_sale_of_ana(db, seats, second, answer, tickets):
    a = create(db, seats)
    b = Shop(db)
    assert a.overlap(lambda: buy(a, "ana"), lambda: buy(b, second), after="update event") == ("sale", answer)
    assert stock(db) == [(seats - tickets, tickets)]
