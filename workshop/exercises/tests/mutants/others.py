"""Right programs that differ from the solutions. Their mutants make the mistakes that those of a solution
cannot.
"""

READS_AGAIN = """
shop.lock("gala")
first = shop.read()
shop.unlock("gala")
if first.seats > 0:
    shop.lock("gala")
    stock = shop.read()
    if stock.seats > 0:
        shop.write(stock.seats - 1)
    shop.unlock("gala")
"""

OPTIMISTIC = """
first = shop.read()
if first.seats > 0 and not shop.write(first.seats - 1, version=first.version):
    stock = shop.read()
    if stock.seats > 0:
        shop.write(stock.seats - 1, version=stock.version)
"""

TOKEN_ALONE = """
token = shop.lock("gala")
stock = shop.read()
if stock.seats > 0 and shop.holds("gala"):
    shop.write(stock.seats - 1, token=token)
shop.unlock("gala")
"""

FENCES_THE_READ = """
token = shop.lock("gala")
stock = shop.read(token=token)
if stock.seats > 0:
    shop.write(stock.seats - 1, token=token)
shop.unlock("gala")
"""

KEY_ALONE = """
for attempt in range(3):
    if shop.charge(key=shop.PURCHASE):
        break
shop.record_payment()
"""

LEAVES_IT_OPEN = """
for attempt in range(3):
    if shop.charge(key=shop.PURCHASE):
        shop.record_payment()
        break
"""

FIRST_CLICK_PAYS = """
if shop.try_lock(shop.PURCHASE):
    if shop.record_payment():
        shop.charge()
    shop.unlock(shop.PURCHASE)
"""

TRIES_THE_LOCKS = """
one, two = sorted(shop.EVENTS)
shop.lock(one)
if any(shop.try_lock(two) for attempt in range(3)):
    first = shop.read(one)
    stock = shop.read(two)
    if first.seats > 0 and stock.seats > 0:
        shop.write(first.seats - 1, event=one, version=first.version)
        shop.write(stock.seats - 1, event=two, version=stock.version)
    shop.unlock(two)
shop.unlock(one)
"""

ONE_LOCK = """
shop.lock("all")
seats = {event: shop.read(event).seats for event in shop.EVENTS}
for event in shop.EVENTS if all(seats.values()) else []:
    shop.write(seats[event] - 1, event=event)
shop.unlock("all")
"""

OTHERS = {
    1: [OPTIMISTIC],
    2: [READS_AGAIN],
    3: [TOKEN_ALONE],
    4: [FENCES_THE_READ],
    5: [KEY_ALONE, FIRST_CLICK_PAYS],
    6: [LEAVES_IT_OPEN],
    7: [TRIES_THE_LOCKS, ONE_LOCK],
}
