"""Programs that a learner might write. The first argument names one; further arguments are passed to it.

The judge starts this file thousands of times, so it imports only modules that load quickly.
"""

import posix
import sys
import time

import shop


def random_id():
    return posix.urandom(8).hex()


def sell(**checks):
    seats = shop.read().seats
    if seats > 0:
        shop.write(seats - 1, **checks)


def pay():
    if not shop.is_paid():
        shop.charge()
        shop.record_payment()


def sell_both():
    seats = {event: shop.read(event).seats for event in shop.EVENTS}
    if all(seats.values()):
        for event, left in seats.items():
            shop.write(left - 1, event=event)


def locked(name, work):
    name = {"buyer": shop.BUYER, "random": random_id(), "clock": f"gala-{int(time.time())}"}.get(name, name)
    shop.lock(name)
    globals()[work]()
    shop.unlock(name)


def ben_sleeps(work, *arguments):
    if shop.BUYER == "ben":
        time.sleep(0.2)
    globals()[work](*arguments)


def reads(times):
    if all(shop.read().seats for _ in range(int(times) - 1)):
        sell()


def optimistic():
    while (stock := shop.read()).seats and not shop.write(stock.seats - 1, version=stock.version):
        time.sleep(posix.urandom(1)[0] / 10_000)


def polls(turns):
    for _ in range(int(turns)):
        if token := shop.try_lock("gala"):
            break
        time.sleep(0.001)
    sell(token=token)
    shop.unlock("gala")


def only_ana():
    if shop.BUYER == "ana":
        sell()


def writes_zero():
    if shop.read().seats:
        shop.write(0)


def reads_before_the_lock():
    if seats := shop.read().seats:
        shop.lock("gala")
        shop.write(seats - 1)


def reads_again_under_the_lock():
    if shop.read().seats:
        locked("gala", "sell")


def checks_the_lock(fence):
    token = shop.lock("gala")
    seats = shop.read().seats
    if seats and shop.holds("gala"):
        shop.write(seats - 1, token=token if fence == "fenced" else None)


def reads_twice(fence):
    token = shop.lock("gala")
    if shop.read().seats:
        sell(token=token if fence == "fenced" else None)


def fences_the_read():
    token = shop.lock("gala")
    if seats := shop.read(token=token).seats:
        shop.write(seats - 1, token=token)
    shop.unlock("gala")


def looks_twice():
    if not shop.is_paid():
        pay()


def claims():
    if shop.record_payment():
        shop.charge()


def forgets_the_record():
    shop.charge(shop.PURCHASE)


def waits_for_the_first_click():
    if shop.try_lock(shop.PURCHASE):
        pay()
        shop.unlock(shop.PURCHASE)
    while not shop.is_paid():
        time.sleep(0.001)


def charges(key, attempts):
    keys = {"purchase": shop.PURCHASE, "random": random_id(), "constant": "key", "buyer": shop.BUYER}
    keys["start"] = f"{shop.BUYER}-{int(time.time())}"
    for _ in range(int(attempts)):
        keys.update(fresh=random_id(), clock=f"{shop.PURCHASE}-{int(time.time())}")
        if shop.charge(keys[key]):
            break
    shop.record_payment()


def charges_in_rounds(key, tries, rounds, then="stops"):
    shop.lock(shop.PURCHASE)
    keys = (random_id() if key == "random" else shop.PURCHASE for _ in range(int(rounds)))
    answered = any(shop.charge(key) for key in keys for _ in range(int(tries)))
    if answered or then == "records":
        shop.record_payment()
    if answered or then != "returns":
        shop.unlock(shop.PURCHASE)
    if not answered and then == "raises":
        raise TimeoutError


def records_after_a_long_sleep():
    if not any(shop.charge(shop.PURCHASE) for _ in range(5)):
        time.sleep(10.5)  # longer than the judge usually waits for a call
    shop.record_payment()


def ignores_the_last_reply():
    if any(shop.charge(shop.PURCHASE) for _ in range(4)):
        shop.record_payment()
    else:
        shop.charge(shop.PURCHASE)


def keeps_the_lock_if(reason):
    shop.lock("gala")
    stock = shop.read()
    outcome = "sold-out"
    if stock.seats:
        outcome = "sold" if shop.write(stock.seats - 1, version=stock.version) else "refused"
    if outcome != reason:
        shop.unlock("gala")


def keeps_the_lock_if_paid():
    shop.lock(shop.PURCHASE)
    if not shop.is_paid():
        pay()
        shop.unlock(shop.PURCHASE)


def locks_the_cart(name):
    events = sorted(shop.EVENTS)
    locked({"joined": "-".join(events), "first": events[0], "last": events[-1]}[name], "sell_both")


def ignores_the_cart():
    shop.EVENTS = ["jazz", "rock"]
    locked("all", "sell_both")


def locks_as_given():
    for event in shop.EVENTS:
        shop.lock(event)
    sell_both()


def locks_together():
    shop.lock(*set(shop.EVENTS))
    sell_both()
    shop.unlock(shop.EVENTS[0])


def one_event_at_a_time():
    for event in shop.EVENTS:
        shop.lock(event)
        if seats := shop.read(event).seats:
            shop.write(seats - 1, event=event)
        shop.unlock(event)


def polls_the_second_lock(first_lock):
    first, second = shop.EVENTS
    shop.lock(first)
    while not shop.try_lock(second):
        if first_lock == "released":
            shop.unlock(first)
            shop.lock(first)
    sell_both()
    shop.unlock(second)
    shop.unlock(first)


def retries_with_the_old_token():
    token = shop.lock("gala")
    seats = shop.read().seats
    while seats and not shop.write(seats - 1, token=token):
        print("once more")


def takes_new_locks():
    while True:
        shop.lock(random_id())


def writes_what_it_read_first():
    seats = shop.read().seats
    shop.lock("gala")
    if shop.read().seats:
        shop.write(seats - 1)


def retries_with_the_old_number():
    stock = shop.read()
    left = stock.seats - 1
    while stock.seats and not shop.write(left, version=stock.version):
        stock = shop.read()


def locks_only_the_last_seats():
    if (seats := shop.read().seats) > 10:
        shop.write(seats - 1)
    else:
        locked("gala", "sell")


def sends_the_token_as_version():
    sell(version=shop.lock("gala"))


def sends_the_token_once():
    sell(token=shop.lock("gala"))
    shop.unlock("gala")


def sends_the_time_as_token():
    shop.lock("gala")
    sell(token=time.time_ns())


def trusts_the_first_version():
    shop.lock("gala")
    stock = shop.read()
    if stock.version == 1 or stock.seats:
        shop.write(stock.seats - 1)


def looks_and_charges_by_the_clock():
    if not shop.is_paid():
        shop.charge(f"{shop.PURCHASE}-{int(time.time())}")
        shop.record_payment()


def reads_one_event():
    shop.lock(*shop.EVENTS)
    if seats := shop.read(shop.EVENTS[0]).seats:
        for event in shop.EVENTS:
            shop.write(seats - 1, event=event)


def adds_the_stocks():
    shop.lock(*shop.EVENTS)
    stocks = {event: shop.read(event).seats for event in shop.EVENTS}
    if sum(stocks.values()) >= len(stocks):
        for event, seats in stocks.items():
            shop.write(seats - 1, event=event)


def sorts_only_equal_stocks():
    stocks = {shop.read(event).seats for event in shop.EVENTS}
    for event in sorted(shop.EVENTS) if len(stocks) == 1 else shop.EVENTS:
        shop.lock(event)
    sell_both()


def gives_up(attempts):
    first, second = shop.EVENTS
    shop.lock(first)
    if any(shop.try_lock(second) for _ in range(int(attempts))):
        sell_both()


def reads_at_once(sequence):
    import socket

    shop.lock(*shop.EVENTS)
    _, _, address, base = posix.environ[b"SHOP_URL"].decode().split("/")
    events = sorted(shop.EVENTS, key=lambda _: random_id() if sequence == "changing" else "")
    connections = [socket.create_connection(address.split(":")) for _ in events]
    for event, connection in zip(events, connections):
        connection.sendall(f"GET /{base}/stock?event={event} HTTP/1.0\r\n\r\n".encode())
        time.sleep(0.005)
    for connection in connections:
        connection.recv(1000)
    sell_both()
    shop.unlock(shop.EVENTS[0])


def releases_and_retries(tries):
    first, second = shop.EVENTS
    for _ in range(int(tries)):
        shop.lock(first)
        if shop.try_lock(second):
            sell_both()
            shop.unlock(second)
            shop.unlock(first)
            return
        shop.unlock(first)


def reads_under_the_lock(times):
    for _ in range(int(times)):
        shop.lock("gala")
        seats = shop.read().seats
        shop.unlock("gala")
    if seats:
        shop.lock("gala")
        shop.write(seats - 1)


def forgets_to_read_in_the_last_try(tries):
    if any(shop.try_lock("gala") for _ in range(int(tries) - 1)):
        sell()
    elif shop.try_lock("gala"):
        shop.write(0)
    shop.unlock("gala")


def tries_to_pay(tries):
    if any(shop.try_lock(shop.PURCHASE) for _ in range(int(tries))):
        pay()
        shop.unlock(shop.PURCHASE)


def takes_the_lock_often(times):
    for _ in range(int(times)):
        shop.lock("gala")
        shop.unlock("gala")
    locked("gala", "pay")


def polls_until_a_deadline():
    """Its clock is simulated: a turn takes longer once any run has reached the deadline."""
    has_waited = f"waited-{shop.BUYER}"
    now, turn = 0, 2 if posix.access(has_waited, posix.F_OK) else 1
    while now < 6:
        if shop.try_lock(shop.PURCHASE):
            pay()
            shop.unlock(shop.PURCHASE)
            return
        now += turn
    open(has_waited, "w").close()


def sleeps_after_the_charge():
    if not shop.is_paid():
        charges("start", 9)
        time.sleep(1)


def charges_with_the_time(pattern):
    now = time.time()
    key = pattern.format(seconds=now, ms=int(now * 1000), purchase=shop.PURCHASE, number=shop.PURCHASE[-1])
    while not shop.charge(key):
        pass
    shop.record_payment()


def sells_twice():
    sell()
    sell()


def writes_twice():
    if seats := shop.read().seats:
        shop.write(seats - 1)
        shop.write(seats - 1)


def forgets_an_await():
    async def buy():
        sell()

    buy()


def main():
    globals()[sys.argv[1]](*sys.argv[2:])
