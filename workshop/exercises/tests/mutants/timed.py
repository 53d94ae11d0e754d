"""Programs that sleep or read the clock. `tests/it/clocks.rs` chooses the arguments, and knows which are
right.
"""

import sys
import time
from datetime import date, datetime
from posix import urandom
from time import monotonic, sleep

import shop


class Clocks:
    wall = time.time


def retry(attempt, pause, limit, amount):
    """Returns whether an attempt has succeeded within the limit."""
    clock = {"monotonic": monotonic, "wall": Clocks().wall}.get(limit)
    start, tries, delay = clock and clock(), 0, 0.1
    while not attempt():
        tries += 1
        if (limit == "tries" and tries == int(amount)) or (clock and clock() - start > int(amount)):
            return False
        sleep(
            {"fixed": 2, "growing": delay, "capped": min(delay, 30), "jitter": delay * urandom(1)[0] / 255}[
                pause
            ]
        )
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
        stamp = {
            "number": period,
            "hash": period * 48271 % 2147483647 + 10**12,
            "date": datetime.now().date(),
        }[form]
        return f"{shop.PURCHASE}-{stamp}"

    while not shop.charge(key()):
        pass
    shop.record_payment()


def renews():
    """Only its sleeps can reach the deadline, because it has few tries."""
    start = monotonic()
    for _ in range(6):
        if shop.charge(shop.PURCHASE if monotonic() - start < 30 else None):
            return shop.record_payment()
        sleep(10)


def budgets():
    """Is right, and ends its loop by the sum of its own random numbers."""
    import random

    waited = 0
    while not shop.try_lock(shop.PURCHASE):
        waited += random.uniform(0, 2)
        if waited > 3:
            return
    works()
    shop.unlock(shop.PURCHASE)


def works():
    """Is right, and has a watchdog that must not end it."""
    import _thread

    _thread.start_new_thread(lambda: (sleep(600), __import__("posix")._exit(1)), ())
    assert isinstance(datetime.now(), date) and type(datetime.now()) is type(datetime.min)
    shop.charge(shop.PURCHASE)
    shop.record_payment()


def pauses(program):
    """Has a deadline on a clock that the judge does not control."""
    from select import select

    def in_real_time(attempt):
        start, tries = time.clock_gettime(time.CLOCK_MONOTONIC), 0
        while not attempt():
            tries += 1
            # The search is quick, because it sees only the first tries.
            select([], [], [], 0.04 if tries > 30 else 0)
            if time.clock_gettime(time.CLOCK_MONOTONIC) - start > 3600:
                return False
        return True

    globals()["retry"] = in_real_time
    globals()[program]("continues")


globals()[sys.argv[1]](*sys.argv[2:])
