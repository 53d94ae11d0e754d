"""The features that `growth` measures with a new, empty shop: the commands that load it, and the stage's
rounds and votes. A command's cost excludes the shop.
"""

import itertools
import time
from collections.abc import Sequence
from contextlib import AbstractContextManager, closing
from pathlib import Path

import cost
from cost import Cost, NoResult
from growth_loadtest import REPORTS, Feature
from growth_shop import POLL, SCENE
from local_shop import LocalShop, call, connect, request, running


def shop_beside(loadtest: Path) -> AbstractContextManager[LocalShop]:
    return running(loadtest.with_name("last-ticket"), {"RUST_LOG": "error"})


def load(loadtest: Path, words: str, flags: Sequence[str] = ()) -> Cost:
    with shop_beside(loadtest) as shop:
        return cost.of_command([str(loadtest), *words.split(), *flags, f"--target=127.0.0.1:{shop.port}"])


def sale_with_users(loadtest: Path, users: int) -> Cost:
    return load(loadtest, f"sale --events 1 --seats {users} --users {users} --increase-time 1s --run-time 4s")


def sale_with_events(loadtest: Path, events: int) -> Cost:
    return load(loadtest, f"sale --events {events} --seats 1 --rate {events} --run-time 3s", REPORTS)


def throughput(loadtest: Path, time_ms: int) -> Cost:
    return load(
        loadtest,
        f"throughput --measure sales,sold-out --strategies atomic --rounds 1 --seconds {time_ms / 1000}",
    )


def stage_round(loadtest: Path, buyers: int) -> Cost:
    def run_round() -> None:
        body = {"strategy": "raft", "capacity": buyers // 2, "buyers": buyers}
        state = call(shop.port, "/v1/rounds", body)
        while state["status"] == "running":
            time.sleep(0.1)
            state = call(shop.port, f"/v1/rounds/{state['id']}")
        if state["status"] != "done":
            raise NoResult(state["detail"])

    with shop_beside(loadtest) as shop:
        return cost.of_shop(shop.pid, None, run_round, repeats=1)


def votes(loadtest: Path, phones: int) -> Cost:
    def vote() -> None:
        phone = f"{next(numbers):024}"
        for path, body in [
            (f"/v1/audience?phone={phone}", None),
            ("/v1/poll/answers", {"poll": POLL["id"], "phone": phone, "option": 1}),
            ("/v1/scene/votes", {"voter": phone, "guess": True}),
        ]:
            status, response = request(connection, path, body)
            if status != 200:
                raise NoResult(f"{path}: {status or 'no response'}: {response}")

    numbers = itertools.count()
    with shop_beside(loadtest) as shop, closing(connect(shop.port)) as connection:
        call(shop.port, "/v1/poll", POLL, method="PUT")
        call(shop.port, "/v1/scene", SCENE, method="PUT")
        return cost.of_shop(shop.pid, None, vote, repeats=phones)


FEATURES = {
    "round": Feature("a round of the stage, with a seat for every second buyer", "buyers", 200, stage_round),
    "votes": Feature("one phone that joins, answers a poll and votes", "phones", 200, votes),
    "sale-users": Feature(
        "`loadtest sale` for 5 seconds, with a seat per user", "users", 50, sale_with_users
    ),
    "sale-reports": Feature("`loadtest sale` with three reports", "events", 100, sale_with_events),
    "throughput": Feature("`loadtest throughput`", "ms per measurement", 500, throughput),
}
