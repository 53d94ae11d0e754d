"""The small shop of the manual: its SQL blocks, joined by the code that their comments and the
text describe.
"""

import json
import re

import manual
from databases import DEADLINE_S


class Shop:
    """One instance of the shop, with one connection. Its gateway declines the buyer `poor`, and responds with 400
    for `unknown`.
    """

    def __init__(self, db, as_in_manual=True):
        self.db = db
        self.connection = db.connect(as_in_manual)
        self.after_statement = lambda sql: None
        self.gateway_keys = set()
        self.reads = []
        self.is_gateway_down = False

    def recipe(self, name):
        return manual.statements(name, self.db.name)

    def run(self, sql, **values):
        result = self.db.run(self.connection, sql, **values)
        self.after_statement(sql)
        return result

    def create(self, capacities):
        for statement in self.recipe("tables"):
            self.run(statement)
        for event_id, capacity in capacities.items():
            self.run(*self.recipe("open"), event_id=event_id)
            self.add_seats(event_id, 1, capacity)
        return self

    def add_seats(self, event_id, first, last):
        for statement in self.recipe("add"):
            is_elsewhere = self.db.name != "PostgreSQL"
            if is_elsewhere and "generate_series" in statement and manual.says("the seats in a loop"):
                for seat in range(first, last + 1):
                    self.run(re.sub(r"generate_series.*", "$seat", statement), event_id=event_id, seat=seat)
            elif not (
                is_elsewhere and statement.startswith("analyze") and manual.says("leave out `analyze`")
            ):
                self.run(statement, event_id=event_id, first=first, last=last)

    def buy(self, buyer, key, cart):
        id = self.save(buyer, key, cart)
        if id is None:
            return "another cart"
        self.take(id, cart)
        return self.pay(id, cart)

    def save(self, buyer, key, cart):
        insert, select = self.recipe("save")
        is_sorted = self.db.name != "PostgreSQL" and manual.says("sort their events")
        values = {
            "buyer": buyer,
            "key": key,
            "cart": json.dumps(cart, sort_keys=is_sorted),
            "card": buyer,
            "amount": 100,
        }
        self.run(insert, **values)
        [(id, is_same_cart)] = self.run(select, **values).rows
        return id if is_same_cart else None

    def take(self, id, cart, row_lock=False):
        begin, reserve, update, select, insert, delete, commit = self.recipe("take")
        self.run(begin)
        if not self.run(reserve, id=id).changed:
            self.run("rollback")
            return "not new"
        for event_id, quantity in sorted(cart.items()):
            values = {"id": id, "event_id": event_id, "quantity": quantity}
            if row_lock:
                self.reads += self.run(*self.recipe("row"), **values).rows[0]
            if (
                not self.run(update, **values).changed
                or len(seats := self.run(select, **values).rows) < quantity
            ):
                self.run("rollback")
                self.run(*self.recipe("refuse"), id=id)
                return "refused"
            for (seat,) in seats:
                self.run(insert, **values, seat=seat)
                self.run(delete, **values, seat=seat)
        self.run(commit)
        return "taken"

    def pay(self, id, cart):
        count_try, select, update = self.recipe("pay")
        if self.run(count_try, id=id).changed and not self.is_gateway_down:
            rows = self.run(select, id=id).rows
            if rows == [("poor", 100)]:
                self.release(id, cart, "reserved", "declined")
            elif rows == [("unknown", 100)]:
                self.run(*self.recipe("rejected"), id=id)
                self.release(id, cart, first_update=self.recipe("invalid")[0])
            else:
                self.gateway_keys.add(id)
                self.run(update, id=id, charge_id="charge-1")
        return self.status(id)

    def status(self, id):
        return self.run("select status from purchase where id = $id", id=id).rows[0][0]

    def release(self, id, cart, old="paid", new="cancelled", first_update=None):
        begin, change_status, update, free, delete, commit = self.recipe("cancel")
        self.run(begin)
        if not self.run(
            first_update or change_status.replace("paid", old).replace("cancelled", new), id=id
        ).changed:
            self.run("rollback")
            return "unchanged"
        for event_id, quantity in sorted(cart.items()):
            self.run(update, event_id=event_id, quantity=quantity)
        self.run(free, id=id)
        self.run(delete, id=id)
        self.run(commit)
        return "released"

    def refund(self, id):
        select, update = self.recipe("refund")
        if self.run(select, id=id).rows == [("charge-1",)] and not self.is_gateway_down:
            self.gateway_keys.add(f"refund-{id}")
            self.run(update, id=id)
        return self.status(id)

    def overlap(self, own_work, other_work, after):
        """Pauses the own work after the first statement that begins with `after`, until the other work waits
        for a lock.
        """
        futures = []

        def pause(sql):
            if sql.startswith(after) and not futures:
                futures.append(self.db.start_until_blocked(other_work))

        self.after_statement = pause
        return own_work(), futures[0].result(DEADLINE_S)


def stock(db):
    """Returns the counter and the number of tickets of each event."""
    sql = (
        "select available, (select count(*) from ticket where ticket.event_id = event.event_id) from "
        "event order by event_id"
    )
    return db.run(db.observer, sql).rows
