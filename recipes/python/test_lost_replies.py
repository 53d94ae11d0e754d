"""Tests the manual's shop with `loadtest race --payment-proxy`. It pays through Stripe's library, at a stub."""

import json
import os
import re
import subprocess
import uuid

import manual
import pytest
import stripe
from servers import free_port, localstripe, serve
from shop import Shop, stock

STATUSES = {"paid": 201, "refused": 409, "declined": 402, "reserved": 503}


class StripeShop(Shop):
    """Follows the manual's table of Stripe's responses, as far as the stub gives them."""

    def __init__(self, db, client, key_of, card, declines_after_timeout):
        super().__init__(db)
        self.declines_after_timeout = declines_after_timeout
        self.card = card
        self.client = client
        self.key_of = key_of

    def pay(self, id, cart):
        count_try, select, update = self.recipe("pay")
        if self.run(count_try, id=id).changed:
            [(card, amount)] = self.run(select, id=id).rows
            parameters = {
                "payment_method": self.card or card,
                "amount": amount,
                "currency": "eur",
                "confirm": True,
            }
            try:
                intent = self.client.v1.payment_intents.create(
                    parameters, {"idempotency_key": self.key_of(id)}
                )
                assert intent.status == "succeeded"
                self.run(update, id=id, charge_id=intent.id)
            except stripe.APIConnectionError as error:
                # "anything else, or a timeout: change nothing"
                if self.declines_after_timeout and "timed out" in str(error):
                    self.release(id, cart, "reserved", "declined")
        return self.status(id)


def serve_shop(db, proxy_port, key_of, card=None, declines_after_timeout=False):
    Shop(db).create({1: 20})
    client = stripe.StripeClient(
        "sk_test_1",
        base_addresses={"api": f"http://127.0.0.1:{proxy_port}"},
        max_network_retries=0,
        http_client=stripe.RequestsClient(timeout=5),
    )

    def buy(request, body):
        shop = StripeShop(db, client, key_of, card, declines_after_timeout)
        with shop.connection:
            buyer, key = json.loads(body)["buyer"], request.headers["Idempotency-Key"]
            result = shop.buy(buyer, key, {1: 1})
            ticket = {"id": str(shop.save(buyer, key, {1: 1}))} if result == "paid" else {}
        return STATUSES[result], {"status": result, **ticket}

    return serve(buy)


@pytest.mark.parametrize("db", ["PostgreSQL"], indirect=True)
@pytest.mark.parametrize(
    ("key_of", "flag", "status", "verdict"),
    [
        (str, "--replay-keys", 0, "kept 20 charges for 20 purchases"),
        (str, "", 2, "Add --replay-keys"),
        (lambda id: str(uuid.uuid4()), "--replay-keys", 1, "retried with another Idempotency-Key"),
    ],
    ids=["as in the manual", "without the flag", "with a fresh key"],
)
def test_the_command_for_localstripe(db, key_of, flag, status, verdict):
    page = (manual.DOCS / "your-service.md").read_text()
    [command] = re.findall(
        r"^```sh by=recipes/python/test_lost_replies.py\nloadtest (.*?)^```", page, re.S | re.M
    )
    port = free_port()
    with localstripe() as stub_port, serve_shop(db, port, key_of, "pm_card_visa") as shop_url:
        changes = {"http://127.0.0.1:3000": shop_url, "4001": port, "8420": stub_port, "--replay-keys": flag}
        command = re.sub("|".join(changes), lambda found: str(changes[found[0]]), command)
        ran = subprocess.run(
            f'"$LOADTEST" {command}', shell=True, capture_output=True, text=True, timeout=600
        )

    assert ran.returncode == status, ran.stdout + ran.stderr
    assert verdict in " ".join(ran.stdout.split())


@pytest.mark.parametrize("db", ["PostgreSQL"], indirect=True)
@pytest.mark.parametrize(
    ("key_of", "declines", "status", "verdict", "charges"),
    [
        (str, False, 0, "A timeout causes no extra charge", [20]),
        (str, True, 1, "timed out, and the shop gave up", [21]),
        # The lost reply causes one extra charge, and each copy of a purchase can cause another.
        (lambda id: str(uuid.uuid4()), False, 1, "retried with another Idempotency-Key", range(21, 35)),
    ],
    ids=["as in the manual", "declining after a timeout", "with a fresh key"],
)
def test_the_shop_passes_only_with_the_key_of_the_manual(db, key_of, declines, status, verdict, charges):
    port = free_port()
    assert manual.mentions(
        f"| Python ({re.match(r'[0-9]+.[0-9]+', stripe.VERSION)[0]}) | `max_network_retries=0`"
    )
    intents = {}

    def stub(request, body):
        if request.command == "GET":
            return 200, len(intents)
        intent = {"id": f"pi_{uuid.uuid4().hex}", "object": "payment_intent", "status": "succeeded"}
        return 200, intents.setdefault(request.headers["Idempotency-Key"], intent)

    with serve(stub) as stub_url, serve_shop(db, port, key_of, None, declines) as shop_url:
        flags = f"--seats 20 --charges {stub_url} --payment-proxy {port}={stub_url}".split()
        ran = subprocess.run(
            [os.environ["LOADTEST"], "race", shop_url, *flags], capture_output=True, text=True, timeout=600
        )

    output = " ".join(ran.stdout.split())
    assert (ran.returncode, stock(db)) == (status, [(0, 20)]), ran.stdout + ran.stderr
    assert len(intents) in charges, output
    assert f"kept {len(intents)} charges" in output
    assert verdict in output
