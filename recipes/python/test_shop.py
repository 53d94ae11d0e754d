"""Runs the small shop on each database, with only the changes that the manual names. PostgreSQL is there for
comparison.
"""

import sqlite3

import manual
import psycopg
import pymysql
import pytest
from shop import Shop, stock


def two_instances(db, capacities):
    return Shop(db).create(capacities), Shop(db)


def test_the_manual_names_this_version(db):
    major, minor, *_ = db.version().split(".")
    assert manual.says(f"PostgreSQL {major}" if db.name == "PostgreSQL" else f"{db.name} {major}.{minor}")


def test_one_of_two_buyers_gets_the_last_seat_and_the_refusal_stays(db):
    a, b = two_instances(db, {1: 1})
    cart = {1: 1}
    ana, ben = a.save("ana", "k", cart), b.save("ben", "k", cart)
    assert a.overlap(lambda: a.take(ana, cart), lambda: b.take(ben, cart), after="update event") == (
        "taken",
        "refused",
    )
    assert (a.pay(ana, cart), b.pay(ben, cart), stock(db)) == ("paid", "refused", [(0, 1)])
    a.release(ana, cart)
    assert (b.buy("ben", "k", cart), b.gateway_keys, stock(db)) == ("refused", set(), [(1, 0)])


def test_opposite_carts_do_not_deadlock(db):
    a, b = two_instances(db, {1: 3, 2: 3})
    up, down = {1: 1, 2: 2}, {2: 1, 1: 2}
    ana, ben = a.save("ana", "k", up), b.save("ben", "k", down)
    assert a.overlap(lambda: a.take(ana, up), lambda: b.take(ben, down), after="insert into ticket") == (
        "taken",
        "taken",
    )
    assert stock(db) == [(0, 3), (0, 3)]


@pytest.mark.parametrize("quantity", [-1, 0, 2])
def test_a_cart_with_an_impossible_quantity_takes_nothing(db, quantity):
    shop = Shop(db).create({1: 1, 2: 1})
    assert (shop.buy("ana", "k", {1: 1, 2: quantity}), stock(db)) == ("refused", [(1, 0), (1, 0)])


def test_a_retry_during_the_purchase_takes_and_charges_once(db):
    a, b = two_instances(db, {1: 2, 2: 2})
    cart = {1: 1, 2: 1}
    id = a.save("ana", "k", cart)
    assert a.overlap(
        lambda: a.take(id, cart), lambda: b.buy("ana", "k", {2: 1, 1: 1}), after="update event"
    ) == ("taken", "paid")
    assert (a.pay(id, cart), a.gateway_keys | b.gateway_keys, stock(db)) == ("paid", {id}, [(1, 1), (1, 1)])


def test_two_copies_of_a_request_save_one_purchase(db):
    a, b = two_instances(db, {1: 1})
    a.run("begin")  # keeps the insert in progress
    id = a.save("ana", "k", {1: 1})
    copy = db.start_until_blocked(lambda: b.save("ana", "k", {1: 1}))
    a.run("commit")
    assert copy.result() == id is not None


def test_a_key_is_refused_for_another_cart(db):
    shop = Shop(db).create({1: 3})
    assert [shop.buy("ana", "k", {1: quantity}) for quantity in (1, 2)] == ["paid", "another cart"]


def test_keys_and_buyers_that_differ_only_in_case_are_different(db):
    shop = Shop(db).create({1: 3})
    assert [shop.buy(buyer, key, {1: 1}) for buyer, key in [("ana", "a"), ("ana", "A"), ("Ana", "a")]] == [
        "paid"
    ] * 3
    assert (len(shop.gateway_keys), stock(db)) == (3, [(0, 3)])


def test_an_id_that_looks_like_a_number_is_kept(db):
    shop = Shop(db).create({1: 1})
    shop.save("ana", "k", {1: 1})
    shop.run("update purchase set id = $id", id="1234567890123456789012345678E999")
    assert str(shop.save("ana", "k", {1: 1})).upper().endswith("E999")


def test_a_declined_card_frees_the_seat(db):
    shop = Shop(db).create({1: 1})
    assert [shop.buy(buyer, "k", {1: 1}) for buyer in ("poor", "ana")] == ["declined", "paid"]


def test_an_unknown_card_frees_the_seat_unless_another_try_may_have_charged(db):
    shop = Shop(db).create({1: 1})
    assert (shop.buy("unknown", "k", {1: 1}), stock(db)) == ("declined", [(1, 0)])
    for is_down in (True, False):
        shop.is_gateway_down = is_down
        assert (shop.buy("unknown", "k2", {1: 1}), stock(db)) == ("reserved", [(0, 1)])


def test_a_double_cancellation_frees_and_refunds_once(db):
    a, b = two_instances(db, {1: 2})
    cart = {1: 1}
    assert [a.buy(buyer, "k", cart) for buyer in ("ana", "ben")] == ["paid", "paid"]
    id = a.save("ana", "k", cart)
    assert a.overlap(lambda: a.release(id, cart), lambda: b.release(id, cart), after="update event") == (
        "released",
        "unchanged",
    )
    assert (b.refund(id), a.refund(id), b.gateway_keys, stock(db)) == (
        "refunded",
        "refunded",
        {f"refund-{id}"},
        [(1, 1)],
    )
    assert [a.buy(buyer, "k", cart) for buyer in ("ana", "cai", "dan")] == ["refunded", "paid", "refused"]


def test_a_purchase_during_a_cancellation_keeps_the_count(db):
    a, b = two_instances(db, {1: 2})
    cart = {1: 1}
    a.buy("ana", "k", cart)
    ana, ben = a.save("ana", "k", cart), b.save("ben", "k", cart)
    assert a.overlap(lambda: a.release(ana, cart), lambda: b.take(ben, cart), after="update event") == (
        "released",
        "taken",
    )
    assert stock(db) == [(1, 1)]


def test_the_row_lock_keeps_a_read_true(db):
    a, b = two_instances(db, {1: 2})
    cart = {1: 1}
    ana, ben = a.save("ana", "k", cart), b.save("ben", "k", cart)
    a.overlap(
        lambda: a.take(ana, cart, row_lock=True),
        lambda: b.take(ben, cart, row_lock=True),
        after="select available",
    )
    assert (a.reads, b.reads, stock(db)) == ([2], [1], [(0, 2)])


def test_a_careless_writer_cannot_oversell(db):
    shop = Shop(db).create({1: 1})
    shop.buy("ana", "k", {1: 1})
    id = shop.save("ben", "k", {1: 1})
    for statement in [
        "update event set available = available - 1",
        "insert into ticket values (1, 1, $id)",
        "insert into ticket values (1, 2, $id)",
        "insert into ticket values (1, null, $id)",
        "insert into ticket values (null, 1, $id)",
        "insert into seat values (2, 1)",
        "insert into free_seat values (1, 2)",
        "delete from purchase where buyer = 'ana'",
    ]:
        with pytest.raises(
            (psycopg.Error, pymysql.Error, sqlite3.Error), match="(?i)constraint|duplicate|cannot be null"
        ):
            shop.run(statement, id=id)
            pytest.fail(f"the database has accepted: {statement}")
    shop.run("update event set available = 1")
    assert (shop.buy("cai", "k", {1: 1}), stock(db)) == ("refused", [(1, 1)])


def test_seats_that_are_added_during_a_sale_are_sold(db):
    a, b = two_instances(db, {1: 2})
    ana = a.save("ana", "k", {1: 1})
    a.overlap(lambda: a.take(ana, {1: 1}), lambda: b.add_seats(1, 3, 5), after="update event")
    assert [a.buy(buyer, "k", {1: quantity}) for buyer, quantity in [("ben", 4), ("cai", 1)]] == [
        "paid",
        "refused",
    ]
    assert db.column("select seat from ticket order by seat") == [1, 2, 3, 4, 5]


def test_after_an_hour_the_list_takes_over_from_the_job(db):
    shop = Shop(db).create({1: 2})
    shop.buy("ana", "k", {1: 1})
    shop.is_gateway_down = True
    shop.buy("ben", "k", {1: 1})
    ana, ben = (shop.save(buyer, "k", {1: 1}) for buyer in ("ana", "ben"))
    shop.release(ana, {1: 1})
    [job], [listed] = shop.recipe("job"), shop.recipe("list")
    assert (sorted(db.column(job)), db.column(listed)) == (["cancelled", "reserved"], [])

    earlier = {"SQLite": "datetime(retry_until, '-61 minutes')"}.get(
        db.name, "retry_until - interval '61' minute"
    )
    shop.run(f"update purchase set retry_until = {earlier}")
    shop.is_gateway_down = False
    assert [shop.refund(ana), shop.pay(ben, {1: 1})] == sorted(db.column(listed)) == ["cancelled", "reserved"]

    *charged, refund_failed = shop.recipe("webhook")
    for statement in charged:
        shop.run(statement, id=ben, charge_id="charge-1")
    shop.run(refund_failed, id=ana)
    assert (shop.status(ben), db.column(listed)) == ("paid", ["manual_refund"])
