"""The shop's features that `growth` measures, and the data that each of them runs on."""

import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, nullcontext
from dataclasses import dataclass
from typing import Any

from cost import NoResult
from filled_shop import Sale, Storage, create_event, sell
from local_shop import LocalShop, call, connect, request

PAGES = 50
SALES_PER_EVENT = 10
# The whole shop's audit gives up after 300 seconds.
RESPONSE_TIMEOUT_S = 400
POLL = {"id": "sold", "question": "How many?", "options": ["1", "2"]}
SCENE = {"challenge": "sell-twice", "protection": "raft", "payment_key": "stable"}


@dataclass(frozen=True)
class Data:
    """A way to fill a shop, and its usual size."""

    unit: str
    usual_size: int
    fill: Callable[[Storage, int], None]


@dataclass(frozen=True)
class Feature:
    """`work` is measured, `repeats` times per round, by `clients` threads. `background` runs meanwhile."""

    title: str
    data: Data
    work: Callable[[LocalShop], object]
    repeats: int = 1
    clients: int = 1
    background: Callable[[LocalShop], AbstractContextManager[object]] = nullcontext
    includes_start: bool = False


def fill_large_event(storage: Storage, tickets: int, **settings: object) -> None:
    """Each ticket of `large` has its own buyer. `small` has one ticket, and `other` none."""
    with storage.shop() as shop:
        create_event(shop, "other")
        create_event(shop, "small")
        create_event(shop, "large", **settings)
        sell(shop, "small")
        sale = sell(shop, "large")
        wait_for_captures(shop)
    storage.copy_sales([sale], tickets - 1)


def fill_many_events(storage: Storage, events: int) -> None:
    event = str(uuid.uuid4())
    with storage.shop() as shop:
        create_event(shop, event)
        sales = [sell(shop, event) for _ in range(SALES_PER_EVENT)]
        wait_for_captures(shop)
    storage.copy_event(event, events - 1)
    storage.copy_sales(sales, events - 1)


def fill_declined(storage: Storage, purchases: int) -> None:
    """`large` has one sale, and many declined purchases."""
    with storage.shop() as shop:
        create_event(shop, "large")
        sell(shop, "large")
        declined = sell(shop, "large", card="card_declined")
        wait_for_captures(shop)
    storage.copy_sales([declined], purchases - 1)


def fill_held_events(storage: Storage, events: int) -> None:
    """Each event has one seat on hold."""
    event, hold = str(uuid.uuid4()), str(uuid.uuid4())
    with storage.shop() as shop:
        create_event(shop, event)
        services = {service["name"]: service for service in get(shop, "/v1/topology")["services"]}
        inventory_port = int(services["inventory"]["instances"][0]["url"].rpartition(":")[2].rstrip("/"))
        body = {"buyer": "ann", "items": [{"event_id": event, "quantity": 1}], "ttl_ms": 600_000}
        call(inventory_port, f"/v1/holds/{hold}", body, method="PUT")
    storage.copy_event(event, events - 1)
    storage.copy_sales([Sale(hold, order="")], events - 1)


def wait_for_captures(shop: LocalShop) -> None:
    call(shop.port, "/v1/audit?wait=1m")


def get(shop: LocalShop, path: str) -> Any:
    with closing(connect(shop.port, RESPONSE_TIMEOUT_S)) as connection:
        status, body = request(connection, path)
    if status != 200:
        raise NoResult(f"{path}: {status or 'no response'}: {body}")
    return body


def audit(shop: LocalShop, path: str) -> None:
    report = get(shop, path)
    if report["verdict"] != "pass":
        details = {one["detail"] for one in report["invariants"].values() if one["verdict"] != "pass"}
        raise NoResult(f"{path}: {report['verdict']}: {'; '.join(details)}")


def read_statements(shop: LocalShop) -> None:
    if not get(shop, "/v1/audit/large/statements")["statements"]:
        raise NoResult("there are no statements")


def scrape_metrics(shop: LocalShop) -> None:
    text = get(shop, "/metrics")
    if "\ntickets_sold" not in text or "cards_charged_twice" not in text:
        raise NoResult("the metrics are not complete")


def present(shop: LocalShop) -> None:
    """Calls each of the presenter's write routes, except that of a round."""
    call(shop.port, "/v1/lab", {"title": "Lab", "question": "How many?", "guesses": ["1", "2"]}, method="PUT")
    call(shop.port, "/v1/poll", POLL, method="PUT")
    call(shop.port, "/v1/scene", SCENE, method="PUT")
    call(shop.port, "/v1/scene/actions", {"action": "step-first"})
    call(shop.port, "/v1/stage", method="DELETE")


@contextmanager
def open_pages(shop: LocalShop) -> Iterator[None]:
    """Opens the pages' streams. Nothing reads them, because a round's messages fit into a socket's buffer."""
    with ExitStack() as streams:
        for _ in range(PAGES):
            connection = streams.enter_context(closing(connect(shop.port)))
            connection.request("GET", "/v1/stream?event_id=large")
            if streams.enter_context(connection.getresponse()).status != 200:
                raise NoResult("a stream was rejected")
        time.sleep(0.5)  # until each has its first messages
        yield


LARGE_EVENT = Data("tickets", 10_000, fill_large_event)
LIMITED_EVENT = Data(
    "tickets", 10_000, lambda storage, size: fill_large_event(storage, size, max_per_buyer=2)
)
DECLINED = Data("declined purchases", 3_000, fill_declined)
HELD_EVENTS = Data("events", 500, fill_held_events)
MANY_EVENTS = Data("events", 1_000, fill_many_events)

# Features with the same data share it. Those that sell come last, so that the others find the stated size.
FEATURES = {
    "audit": Feature("the audit of an event", LARGE_EVENT, lambda shop: audit(shop, "/v1/audit/large")),
    "small-audit": Feature(
        "the audit of another event, with one ticket",
        LARGE_EVENT,
        lambda shop: audit(shop, "/v1/audit/small"),
        repeats=5,
    ),
    "statements": Feature("the statements of 100 buyers", LARGE_EVENT, read_statements, repeats=3),
    "metrics": Feature("`/metrics`", LARGE_EVENT, scrape_metrics),
    "start": Feature(
        "a start and a first sale, which check the databases",
        LARGE_EVENT,
        lambda shop: sell(shop, "other"),
        includes_start=True,
    ),
    "presenter": Feature("the presenter's lab, poll, scene, step and reset", LARGE_EVENT, present, repeats=5),
    "sale": Feature(
        "a sale, 32 at a time", LARGE_EVENT, lambda shop: sell(shop, "large"), repeats=250, clients=32
    ),
    "other-sale": Feature(
        "a single sale of another event", LARGE_EVENT, lambda shop: sell(shop, "other"), repeats=50
    ),
    "pages": Feature(
        f"the same, while {PAGES} pages watch the first event",
        LARGE_EVENT,
        lambda shop: sell(shop, "other"),
        repeats=50,
        background=open_pages,
    ),
    "limited-sale": Feature(
        "a sale with `max_per_buyer`, 32 at a time",
        LIMITED_EVENT,
        lambda shop: sell(shop, "large"),
        repeats=250,
        clients=32,
    ),
    "declined": Feature("the statement of one buyer", DECLINED, read_statements),
    "list": Feature(
        "a list of 500 events, each with a seat on hold",
        HELD_EVENTS,
        lambda shop: get(shop, "/v1/events?limit=500"),
        repeats=3,
    ),
    "shop-audit": Feature(
        f"the whole shop's audit, with {SALES_PER_EVENT} sales per event",
        MANY_EVENTS,
        lambda shop: audit(shop, "/v1/audit"),
    ),
}
