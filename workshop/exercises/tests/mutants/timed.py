"""Programs that sleep or read the clock. `tests/it/clocks.rs` chooses the arguments, and knows which are right."""

import sys
import time
from datetime import datetime
from posix import urandom
from time import monotonic, sleep

import shop


def retry(attempt, pause, limit, amount):
    """Returns whether an attempt has succeeded within the limit."""
    clock = {"monotonic": monotonic, "wall": time.time}.get(limit)
    start, tries, delay = clock and clock(), 0, 0.1
    while not attempt():
        tries += 1
        if (limit == "tries" and tries == int(amount)) or (clock and clock() - start > int(amount)):
            return False
        sleep({"fixed": 2, "growing": delay, "capped": min(delay, 30), "jitter": delay * urandom(1)[0] / 255}[pause])
        delay *= 2
    return True


def charges(then, *backoff):
    shop.lock(shop.PURCHASE)
    answered = retry(lambda: shop.charge(shop.PURCHASE), *backoff)
    if not answered and then == "charges":
        answered = shop.charge("another key")
    if answered or then == "continues":
        shop.record_payment()
    shop.unlock(shop.PURCHASE)


def waits(then, *backoff):
    if retry(lambda: shop.try_lock(shop.PURCHASE), *backoff) or then == "continues":
        if not shop.is_paid():
            shop.charge()
            shop.record_payment()
        shop.unlock(shop.PURCHASE)


def stamps(form, seconds):
    def key():
        period = int(time.time()) // int(seconds)
        stamp = {"number": period, "hash": period * 48271 % 2147483647 + 10**12, "date": datetime.now().date()}[form]
        return f"{shop.PURCHASE}-{stamp}"

    while not shop.charge(key()):
        pass
    shop.record_payment()


globals()[sys.argv[1]](*sys.argv[2:])
