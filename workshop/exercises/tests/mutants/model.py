"""Says whether a program solves an exercise, by trying all orders of its calls in all worlds.

It is written from the tasks and from calls/en.md, and shares no code with the judge. It has none of the
judge's shortcuts: the end of a copy is always a step, and each turn of a loop is reordered. Only equal states
are merged.
"""

from functools import lru_cache
from typing import NamedTuple

import shop

# A copy that still calls when it is alone never ends. While the other copy runs, it may only be waiting for
# it.
CALLS_MAX_ALONE, CALLS_MAX_TOGETHER = 70, 40
ANA, BEN, ANA_AGAIN = ("ana", "purchase-1"), ("ben", "purchase-2"), ("ana", "purchase-2")
# Longer than each loop of the generated programs. The model tries each shorter outage too, with each mix of
# losses.
OUTAGE_MAX = 12
END = ("end", {})


class Wrong(Exception):
    """An order has a wrong outcome."""


class Broken(Exception):
    """In some order, the program crashes, makes an invalid call or does not end."""


class Undecided(Exception):
    """The program has orders that this model cannot follow to their end."""


class World(NamedTuple):
    copies: tuple
    seats: dict
    first_version: int = 1
    first_token: int = 1
    carts: tuple = ()
    has_outage: bool = False

    def cart(self, who):
        return self.carts[who] if self.carts else tuple(self.seats)[:: -1 if who else 1]


def worlds(exercise):
    if exercise <= 4:
        return [World((ANA, BEN), {"gala": n}) for n in (1, 2, 0, 3)] + [
            World((ANA, BEN), {"gala": 500}, 11, 60)
        ]
    if exercise == 7:
        stocks = [(1, 1), (2, 2), (1, 2), (2, 1), (0, 1), (1, 0), (0, 3), (3, 0)]
        small = [World((ANA, BEN), {"rock": rock, "jazz": jazz}) for rock, jazz in stocks]
        overlapping = [
            World((ANA, BEN), dict.fromkeys(("rock", "jazz", *cart), 1), carts=(("rock", "jazz"), cart))
            for cart in [("jazz", "blues"), ("rock", "tango")]
        ]
        return small + [World((ANA, BEN), {"rock": 40, "jazz": 500}, 11, 60)] + overlapping
    pairs = [(ANA, ANA)] * (exercise == 5) + [(ANA, BEN), (ANA, ANA_AGAIN)]
    outage = [World((ANA, ANA), {"gala": 2}, has_outage=True)] * (exercise == 6)
    return [World(copies, {"gala": 2}) for copies in pairs] + outage


class NextCall(BaseException):
    pass


@lru_cache(maxsize=100_000)
def next_call(code, copy, events, replies):
    """Runs the program from its start with these replies, and returns what it does after them."""
    unread, turns = list(replies), iter(range(1000))

    def call(route, **parameters):
        if not unread:
            raise NextCall(route, parameters)
        return dict(unread.pop(0))

    def turn():
        if next(turns, None) is None:
            raise Undecided("it has a loop without a call")
        return True

    (shop.BUYER, shop.PURCHASE), shop.EVENTS, shop.call = copy, list(events), call
    try:
        exec(code, {"turn": turn})
    except NextCall as stop:
        return stop.args
    except (NameError, TypeError, KeyError, ValueError, AttributeError, IndexError) as error:
        raise Broken("it crashes") from error
    return END


class State:
    def __init__(self, world):
        events = list(world.seats)
        self.replies, self.ended = {0: (), 1: ()}, {0: False, 1: False}
        self.seats = dict(world.seats)
        self.version = {event: world.first_version ** (1 + index) for index, event in enumerate(events)}
        self.fence = dict.fromkeys(events, 0)
        self.tickets = {(who, event): 0 for who in (0, 1) for event in events}
        self.holders, self.next_token = {}, world.first_token
        self.charges = {purchase: 0 for _, purchase in world.copies}
        self.recorded = dict.fromkeys(self.charges, False)
        self.keys = frozenset()
        self.faults, self.sleeper, self.had_conflict = 0, None, False
        self.in_outage = world.has_outage

    def copy(self):
        state = object.__new__(State)
        state.__dict__ = {name: dict(it) if type(it) is dict else it for name, it in vars(self).items()}
        return state

    def identity(self):
        return tuple(frozenset(it.items()) if type(it) is dict else it for it in vars(self).values())

    def release_all(self, who):
        self.holders = {name: holder for name, holder in self.holders.items() if holder != who}

    def execute(self, who, purchase, route, given):
        """Returns the reply, or None if the copy must wait."""
        name, key, token, version = (given.get(it) for it in ("name", "key", "token", "version"))
        event = given.get("event") or "gala"
        numbers = [it for it in (token, version) if it is not None]
        if "stock" in route and (
            event not in self.seats or any(type(n) not in (int, shop.Grant) or n < 0 for n in numbers)
        ):
            raise Broken("it makes an invalid call")
        if route == "GET /stock":
            self.fence[event] = max(self.fence[event], token or 0)
            return {"seats": self.seats[event], "version": self.version[event]}
        if route == "POST /stock":
            if token is not None and token < self.fence[event]:
                return {"error": "stale-token"}
            if version not in (None, self.version[event]):
                return {"error": "stale-version"}
            self.fence[event] = max(self.fence[event], token or 0)
            self.seats[event] = given["seats"]
            self.version[event] += 1
            self.tickets[who, event] += given["tickets"]
            self.sleeper = None
        elif route == "POST /lock":
            if name in self.holders:
                return None if given["wait"] else {"error": "busy"}
            self.holders[name] = who
            self.next_token += 1
            return {"token": self.next_token - 1}
        elif route == "GET /lock":
            return {"held": self.holders.get(name) == who}
        elif route == "POST /unlock" and self.holders.get(name) == who:
            del self.holders[name]
        elif route == "GET /payment":
            return {"paid": self.recorded[purchase]}
        elif route == "POST /payment":
            was_recorded, self.recorded[purchase] = self.recorded[purchase], True
            return {"created": not was_recorded}
        elif route == "POST /charge" and (key is None or key not in self.keys):
            self.keys |= {key}
            self.charges[purchase] += 1
        return {"ok": True}


def steps(exercise, code, world, state, who):
    """Yields each state that can follow by a step of one copy."""
    if state.ended[who] or (world.has_outage and who == 1 and not state.ended[0]):
        return
    route, given = next_call(code, world.copies[who], world.cart(who), state.replies[who])
    after = state.copy()
    after.had_conflict |= bool(state.replies[1 - who]) and not state.ended[1 - who]
    if state.sleeper == who:
        after.sleeper = None
    if route == "end":
        after.had_conflict = state.had_conflict
        after.ended[who] = True
        if who in state.holders.values():
            raise Wrong("it ends with a lock")
        # Ana clicks again only if the program has left the payment open after three tries or more.
        is_open = state.in_outage and state.faults >= 3 and not any(state.recorded.values())
        after.ended[1] |= world.has_outage and not is_open
        after.in_outage = False
        yield after
        return
    untouched = after.copy()
    reply = after.execute(who, world.copies[who][1], route, given)
    if exercise == 6 and route == "POST /charge" and state.faults < (OUTAGE_MAX if state.in_outage else 2):
        for lost in (after.copy(), untouched):
            lost.faults += 1
            lost.replies[who] += ((("error", "timeout"),),)
            yield lost
    if reply is not None:
        after.in_outage &= route != "POST /charge"
        after.replies[who] += (tuple(reply.items()),)
        yield after


def successors(exercise, code, world, state):
    """Returns the states after one step, and those after the pause of a holder."""
    moves = [list(steps(exercise, code, world, state, who)) for who in (0, 1)]
    if state.sleeper is not None and moves[1 - state.sleeper]:
        moves[state.sleeper] = []
    pauses = []
    for who in set(state.holders.values()) if exercise in (3, 4) and not state.faults else ():
        paused = state.copy()
        paused.release_all(who)
        paused.faults, paused.had_conflict, paused.sleeper = 1, True, who if exercise == 3 else None
        pauses.append(paused)
    return moves[0] + moves[1], pauses


def check(exercise, world, state):
    sold = {event: state.tickets[0, event] + state.tickets[1, event] for event in world.seats}
    if any(sold[event] > world.seats[event] for event in sold) or max(state.charges.values()) > 1:
        raise Wrong("sold or charged too often")
    if not all(state.ended.values()):
        return
    if exercise in (5, 6):
        if not all(state.charges.values()) or not all(state.recorded.values()):
            raise Wrong("a purchase is not charged or not recorded")
        return
    if any({state.tickets[who, event] for event in world.cart(who)} not in ({0}, {1}) for who in (0, 1)):
        raise Wrong("a buyer has neither one ticket for each event nor none")
    if any(tickets and event not in world.cart(who) for (who, event), tickets in state.tickets.items()):
        raise Wrong("a ticket is not in the buyer's cart")
    if any(state.seats[event] + sold[event] != world.seats[event] for event in sold):
        raise Wrong("the stock does not match the tickets")
    if max(sold.values()) < min(*world.seats.values(), 1 if state.had_conflict else 2):
        raise Wrong("seats stay unsold")


def try_all_orders(exercise, source, world):
    """Returns if all orders are right. Otherwise raises Wrong, Broken or Undecided."""
    code = compile(source.replace("while ", "while turn() and "), "mutant", "exec")
    pending, seen, is_cut = [State(world)], set(), False
    while pending:
        state = pending.pop()
        if (identity := state.identity()) in seen:
            continue
        seen.add(identity)
        check(exercise, world, state)
        calls = max(map(len, state.replies.values()))
        is_alone = any(state.ended.values()) or not all(state.replies.values())
        if calls > CALLS_MAX_ALONE:
            raise Broken("it does not end")
        if calls > CALLS_MAX_TOGETHER and not is_alone:
            is_cut = True
            continue
        moves, pauses = successors(exercise, code, world, state)
        if not moves and not all(state.ended.values()):
            raise Wrong("a deadlock")
        pending += pauses + moves
    if is_cut:
        raise Undecided("it polls")
