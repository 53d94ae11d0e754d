"""Programs with a loop of a few tries. The model decides which of them are right.

In a template, `<a|b>` stands for one program with `a` and one with `b`.
"""

import re
from itertools import product

TRIES_THE_LOCK = """
has_lock = any(shop.try_lock("gala") for attempt in range(<2|4>))
if <has_lock|True>:
    stock = shop.read()
    if stock.seats > 0:
        shop.write(stock.seats - 1)
<|        >shop.unlock("gala")
"""

READS_UNDER_THE_LOCK = """
for attempt in range(<3|4>):
    shop.lock("gala")
    stock = shop.read()
    shop.unlock("gala")
shop.lock("gala")
if stock.seats > 0:
    shop.write(stock.seats - 1)
shop.unlock("gala")
"""

CHECKS_THE_LOCK = """
token = shop.lock("gala")
stock = shop.read()
if stock.seats > 0 and all(shop.holds("gala") for attempt in range(4)):
    shop.write(stock.seats - 1, <token=token|token=None>)
shop.unlock("gala")
"""

LOOKS_UNDER_THE_LOCK = """
for attempt in range(<3|4>):
    shop.lock(shop.PURCHASE)
    is_paid = shop.is_paid()
    shop.unlock(shop.PURCHASE)
shop.lock(shop.PURCHASE)
if not is_paid:
    shop.charge()
    shop.record_payment()
shop.unlock(shop.PURCHASE)
"""

RETRIES_THE_CHARGE = """
keys = [shop.PURCHASE<|, shop.PURCHASE|, shop.PURCHASE + "-again">]
if any(shop.charge(key) for key in keys for attempt in range(<2|5>))<| or True>:
    shop.record_payment()
"""

RELEASES_AND_RETRIES = """
one, two = <shop.EVENTS|sorted(shop.EVENTS)>
for attempt in range(<2|3>):
    if shop.<lock|try_lock>(one) and shop.try_lock(two):
        seats = {event: shop.read(event).seats for event in shop.EVENTS}
        for event in shop.EVENTS if all(seats.values()) else []:
            shop.write(seats[event] - 1, event=event)
        shop.unlock(two)
        shop.unlock(one)
        break
    shop.unlock(one)
"""

TEMPLATES = {
    1: TRIES_THE_LOCK,
    2: READS_UNDER_THE_LOCK,
    3: CHECKS_THE_LOCK,
    4: CHECKS_THE_LOCK,
    5: LOOKS_UNDER_THE_LOCK,
    6: RETRIES_THE_CHARGE,
    7: RELEASES_AND_RETRIES,
}


def programs(exercise):
    parts = re.split(r"<(.*?)>", "import shop" + TEMPLATES[exercise])
    return ["".join(choice) for choice in product(*(part.split("|") for part in parts))]
