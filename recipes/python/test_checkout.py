"""Tests the shop of docs/sql-checkout.md with `loadtest race`, and with the manual's script. It runs as two
instances, each with its own job, and its buyers pay at localstripe.
"""

import contextlib
import json
import os
import re
import subprocess
import threading
import time
from urllib.parse import parse_qs, urlsplit

import manual
import pytest
import stripe
from servers import free_port, localstripe, serve
from shop import Shop

SEATS, HOLD_S, LIMIT, SECRET = 30, 8, 2, "whsec_test"
HOLD_TIME = ("take", "'1 hour'", f"'{HOLD_S} seconds'")


class Checkout(Shop):
    """`changes` are replacements in the manual's blocks, and the names of other departures from it."""

    def __init__(self, db, client, changes):
        super().__init__(db)
        self.client = client
        self.changes = changes

    def recipe(self, name):
        statements = super().recipe(name)
        for _, old, new in (change for change in [HOLD_TIME, *self.changes] if change[0] == name):
            assert sum(sql.count(old) for sql in statements) == 1, old
            statements = [sql.replace(old, new) for sql in statements]
        return statements

    def order(self, buyer, key, quantity):
        insert, select = self.recipe("save")
        values = {"buyer": buyer, "key": key, "cart": json.dumps({1: quantity}), "card": "", "amount": 100}
        self.run(insert, **values)
        [(id, _)] = self.run(select, **values).rows
        if not self.hold(id=id, buyer=buyer, event_id=1, quantity=quantity, limit=LIMIT):
            self.run("rollback")
            self.run(*self.recipe("refuse"), id=id)

        status = self.status(id)
        if status == "refused":
            return 409, {"error": "no seat for you"}
        parameters = {"amount": 100, "currency": "eur", "metadata": {"id": str(id)}}
        try:
            intent = self.client.v1.payment_intents.create(parameters, {"idempotency_key": str(id)})
        except stripe.APIConnectionError:
            return 503, {"error": "try again"}
        return 201, {"id": str(id), "payment_intent": intent.id}

    def hold(self, **values):
        begin, reserve, update, select, insert, delete, commit = self.recipe("take")

        def is_allowed():
            return self.run(*self.recipe("limit"), **values).rows[0][0]

        self.run(begin)
        if not self.run(reserve, **values).changed:
            return False
        if "counts first" in self.changes:
            was_allowed = is_allowed()
            time.sleep(0.5)
        if not self.run(update, **values).changed:
            return False
        if not (was_allowed if "counts first" in self.changes else is_allowed()):
            return False
        seats = self.run(select, **values).rows
        if len(seats) < values["quantity"] and "trusts the counter" not in self.changes:
            return False
        for (seat,) in seats:
            self.run(insert, **values, seat=seat)
            self.run(delete, **values, seat=seat)
        self.run(commit)
        return True

    def fulfil(self, intent):
        if intent["status"] != "succeeded":
            return 402, {}
        id = intent["metadata"]["id"]
        self.run(*self.recipe("fulfil"), id=id, charge_id=intent["id"])
        return 200, {"status": self.refund(id)}

    def refund(self, id):
        select, update = self.recipe("refund")
        for (intent,) in self.run(select, id=id).rows:
            self.client.v1.refunds.create({"payment_intent": intent}, {"idempotency_key": f"refund-{id}"})
            self.run(update, id=id)
        return self.status(id)

    def cancel(self, id):
        [(cart,)] = self.run("select cart from purchase where id = $id", id=id).rows
        self.expire(id, cart)
        self.release(id, {1: cart["1"]})
        return 200, {"status": self.refund(id)}

    def expire(self, id, cart):
        self.release(id, {1: cart["1"]}, first_update=self.recipe("expire")[0])

    def handle(self, request, body):
        url = urlsplit(request.path)
        _, route, *rest = url.path.split("/")
        if route == "orders":
            order = json.loads(body)
            return self.order(str(order["buyer"]), request.headers["Idempotency-Key"], order["quantity"])
        if route == "webhook":
            signature = request.headers["Stripe-Signature"]
            stripe.WebhookSignature.verify_header(body.decode(), signature, SECRET, 300)
            return self.fulfil(json.loads(body)["data"]["object"])
        if route == "thanks":
            [intent] = parse_qs(url.query)["payment_intent"]
            return self.fulfil(self.client.v1.payment_intents.retrieve(intent))
        if route == "cancel":
            return self.cancel(*rest)
        return 200, int(self.run(*self.recipe(route)).rows[0][0])


@contextlib.contextmanager
def jobs(new_shop):
    """Runs two jobs that always find the same holds."""
    together = threading.Barrier(2)

    def run():
        shop = new_shop()
        with contextlib.suppress(threading.BrokenBarrierError):
            while True:
                together.wait()
                ended = shop.run(*shop.recipe("ended")).rows
                together.wait()
                for id, cart in ended:
                    shop.expire(id, cart)
                time.sleep(0.5)

    threads = [threading.Thread(target=run) for _ in range(2)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        together.abort()
        for thread in threads:
            thread.join()


PASSED = [
    "No oversell",
    "No extra charge",
    "A repeated purchase counts once",
    "A repeated confirmation issues one ticket (POST /webhook; GET /thanks).",
    "A repeated cancellation frees its seat once",
    "An expired hold frees its seat once",
    "A late payment gets no ticket",
    "got 2 tickets, for a limit of 2",
]
# A release also returns numbered seats, which protects them a second time. These cases do without that.
COUNTER = "trusts the counter"
CASES = {
    "as in the manual": ([], 0, PASSED),
    "with only the counter": ([COUNTER], 0, PASSED),
    "fulfils again": (
        [("fulfil", "'expired')", "'expired', 'paid')"), ("delivery", " primary key", "")],
        1,
        ["Fulfilled twice"],
    ),
    "cancels again": ([COUNTER, ("cancel", " and status = 'paid'", "")], 1, ["Released twice: Cancelling"]),
    # A cancellation runs this statement too.
    "expires again": (
        [COUNTER, ("expire", " and status = 'reserved'", "")],
        1,
        ["Released twice: An expired", "Released twice: Cancelling"],
    ),
    "fulfils late": ([("fulfil", "then 'cancelled'", "then 'paid'")], 1, ["Ticket without a seat"]),
    "counts first": (["counts first"], 1, ["Over the limit"]),
}


@pytest.mark.parametrize("db", ["PostgreSQL"], indirect=True)
@pytest.mark.parametrize(("changes", "status", "lines"), CASES.values(), ids=CASES)
def test_the_checkout_passes_only_with_each_of_its_protections(db, tmp_path, changes, status, lines):
    proxy_port = free_port()
    addresses = {"api": f"http://127.0.0.1:{proxy_port}"}
    client = stripe.StripeClient("sk_test_1", base_addresses=addresses, max_network_retries=0)
    first = Checkout(db, client, changes).create({1: SEATS})
    first.run(*first.recipe("delivery"))

    def respond(request, body):
        shop = Checkout(db, client, changes)
        with shop.connection:
            return shop.handle(request, body)

    page = (manual.DOCS / "your-service.md").read_text()
    [script] = re.findall(r"^```js\n(import crypto.*?)^```", page, re.S | re.M)
    [charges] = re.findall(r'--charges-command "(curl .*?)"', page, re.S)
    with (
        localstripe() as stub_port,
        serve(respond) as one,
        serve(respond) as other,
        jobs(lambda: Checkout(db, client, changes)),
    ):
        (tmp_path / "s.js").write_text(script.replace("8420", str(stub_port)))
        flags = f"""{one}/orders {other}/orders --seats {SEATS} --count {one}/delivered --script {tmp_path}/s.js
            --hold-seconds {HOLD_S} --max-per-buyer {LIMIT} --count-wait 1 -e WEBHOOK_SECRET={SECRET}
            --payment-proxy {proxy_port}=127.0.0.1:{stub_port} --replay-keys""".split()
        flags += ["-d", '{"buyer": {buyer}, "quantity": {quantity}}', "--cancel", "POST /cancel/{sale.id}"]
        flags += ["--charges-command", charges.replace("8420", str(stub_port))]
        ran = subprocess.run(
            [os.environ["LOADTEST"], "race", *flags], capture_output=True, text=True, timeout=600
        )

    output = " ".join(ran.stdout.split())
    assert ran.returncode == status and all(line in output for line in lines), ran.stdout + ran.stderr
    assert output.count("How to fix it") == status * len(lines), ran.stdout
