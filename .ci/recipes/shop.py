"""The small shop of the manual: its SQL blocks, joined by the code that their comments and the text describe."""

import json

import manual
from databases import DEADLINE_S


class Shop:
    """One instance of the shop, with one connection. Its gateway accepts each card except that of the buyer `poor`."""

    def __init__(self, db, as_in_manual=True):
        self.db, self.connection = db, db.connect(as_in_manual)
        self.after_statement = lambda sql: None
        self.gateway_keys, self.reads = set(), []

    def recipe(self, name):
        return manual.statements(name, self.db.name)

    def run(self, sql, **values):
        result = self.db.run(self.connection, sql, **values)
        self.after_statement(sql)
        return result

    def create(self, capacities):
        for statement in self.recipe("tables"):
            self.run(statement)
        begin, add_event, add_seats, commit = self.recipe("open")
        for event_id, capacity in capacities.items():
            self.run(begin)
            self.run(add_event, event_id=event_id, capacity=capacity)
            if self.db.name != "PostgreSQL" and manual.says("the seats in a loop"):
                for seat in range(1, capacity + 1):
                    self.run("insert into seat values ($event_id, $seat)", event_id=event_id, seat=seat)
            else:
                self.run(add_seats.replace("$capacity", str(capacity)), event_id=event_id)
            self.run(commit)
        return self

    def buy(self, buyer, key, cart):
        id = self.save(buyer, key, cart)
        if id is None:
            return "another cart"
        self.take(id, cart)
        return self.pay(id, cart, is_declined=buyer == "poor")

    def save(self, buyer, key, cart):
        insert, select = self.recipe("save")
        is_sorted = self.db.name != "PostgreSQL" and manual.says("sort their events")
        values = {"buyer": buyer, "key": key, "cart": json.dumps(cart, sort_keys=is_sorted)}
        self.run(insert, **values)
        [(id, is_same_cart)] = self.run(select, **values).rows
        return id if is_same_cart else None

    def take(self, id, cart, row_lock=False):
        begin, reserve, update, insert, commit = self.recipe("take")
        self.run(begin)
        if not self.run(reserve, id=id).changed:
            self.run("rollback")
            return "not new"
        for event_id, quantity in sorted(cart.items()):
            values = {"id": id, "event_id": event_id, "quantity": quantity}
            if row_lock:
                self.reads += self.run(*self.recipe("row"), **values).rows[0]
            if not self.run(update, **values).changed or self.run(insert, **values).changed < quantity:
                self.run("rollback")
                self.run(*self.recipe("refuse"), id=id)
                return "refused"
        self.run(commit)
        return "taken"

    def pay(self, id, cart, is_declined=False):
        select, update = self.recipe("pay")
        if self.run(select, id=id).rows == [("reserved",)]:
            if is_declined:
                self.release(id, cart, "reserved", "declined")
            else:
                self.gateway_keys.add(id)
                self.run(update, id=id)
        return self.run(select, id=id).rows[0][0]

    def release(self, id, cart, old="paid", new="cancelled"):
        begin, change_status, update, delete, commit = self.recipe("cancel")
        self.run(begin)
        if not self.run(change_status.replace("paid", old).replace("cancelled", new), id=id).changed:
            self.run("rollback")
            return "unchanged"
        for event_id, quantity in sorted(cart.items()):
            self.run(update, event_id=event_id, quantity=quantity)
            self.run(delete, event_id=event_id, id=id)
        self.run(commit)
        return "released"

    def refund(self, id):
        select, update = self.recipe("refund")
        if self.run(select, id=id).rows == [("cancelled",)]:
            self.gateway_keys.add(f"refund-{id}")
            self.run(update, id=id)
        return self.run(select, id=id).rows[0][0]

    def overlap(self, own_work, other_work, after):
        """Pauses the own work after the first statement that begins with `after`, until the other work waits for a lock."""
        futures = []

        def pause(sql):
            if sql.startswith(after) and not futures:
                futures.append(self.db.start_until_blocked(other_work))

        self.after_statement = pause
        return own_work(), futures[0].result(DEADLINE_S)


def stock(db):
    """Returns the counter and the number of tickets of each event."""
    sql = "select available, (select count(*) from ticket where ticket.event_id = event.event_id) from event order by event_id"
    return db.run(db.observer, sql).rows
