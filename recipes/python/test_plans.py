"""Counts the rows that PostgreSQL reads for a sale and its cancellation. `benchmarks/sql-shop` measures the
time.

The `select` reads only the seats that it takes, but it must skip the deleted rows of `free_seat` until a
vacuum removes them. 180,000 such rows add about a millisecond to a sale, or tens of milliseconds while a
transaction stays open for hours.
"""

import manual
import pytest
from databases import Database
from shop import Shop

pytestmark = pytest.mark.parametrize("db", ["PostgreSQL"], indirect=True)
HALL, SEATS, SOLD = 9, 5000, 4500
FEW_ROWS = 50


def new_shop(db: Database) -> Shop:
    """Returns a shop with three small events and an empty hall. Only the test renews its statistics."""
    shop = Shop(db).create({1: 10, 2: 10, 3: 10, HALL: 0})
    for table in db.column("select relname from pg_stat_user_tables"):
        shop.run(f"alter table {table} set (autovacuum_enabled = false)")
    shop.connection.prepare_threshold = 0
    return shop


def rows_read(shop: Shop, buyer: str, tables: str = "seat free_seat ticket purchase") -> int:
    """Buys and cancels three seats. The count includes the checks of the foreign keys."""

    def count() -> int:
        shop.run("select pg_stat_force_next_flush()")
        sql = "select sum(seq_tup_read + idx_tup_fetch) from pg_stat_user_tables where relname = any($tables)"
        return shop.run(sql, tables=tables.split()).rows[0][0]

    before = count()
    assert shop.buy(buyer, "k", {HALL: 3}) == "paid"
    assert shop.release(shop.save(buyer, "k", {HALL: 3}), {HALL: 3}) == "released"
    return count() - before


def test_a_sale_reads_few_rows_with_any_statistics_and_plans(db: Database) -> None:
    shop = new_shop(db)
    shop.add_seats(HALL, 1, SEATS)
    sell_most = f"""
        insert into purchase (buyer, purchase_key, cart, card, amount) select 'early', n, '{{}}', '', 0 from generate_series(1, {SOLD}) n;
        insert into ticket select {HALL}, purchase_key::int, id from purchase where buyer = 'early';
        delete from free_seat where event_id = {HALL} and seat <= {SOLD};
        update event set available = available - {SOLD} where event_id = {HALL}"""
    for state in [sell_most, "analyze", "vacuum analyze"]:
        shop.connection.execute(state, prepare=False)
        for plans in ["force_custom_plan", "force_generic_plan"]:
            shop.run(f"set plan_cache_mode = {plans}")
            assert 0 < rows_read(shop, state[:9] + plans) < FEW_ROWS, (state, plans)


@pytest.mark.parametrize("with_analyze", [False, True])
def test_a_plan_from_a_small_shop_reads_all_new_seats_until_analyze(
    db: Database, with_analyze: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop = new_shop(db)
    shop.run("set plan_cache_mode = force_generic_plan")
    shop.add_seats(HALL, 1, 10)
    rows_read(shop, "ana")
    if not with_analyze:
        monkeypatch.setattr(manual, "PAGE", manual.PAGE.replace("analyze seat, free_seat;", ""))
    Shop(db).add_seats(HALL, 11, SEATS)
    rows = rows_read(shop, "ben", tables="seat free_seat")
    assert rows < FEW_ROWS if with_analyze else rows >= SEATS
