"""The connections of a Python lock client whose tasks wait for many different locks."""

import asyncio
import socket
import threading
import uuid
from collections import Counter
from contextlib import ExitStack
from typing import Any
from unittest.mock import patch

from clients import WithClients
from servers import PATIENCE, until

# `servers` puts its folder on the path.
from lock_client import LockClient

NAMES = [f"door-{number}" for number in range(96)]


async def take_each(client: LockClient, names: list[str]) -> None:
    async def take(name: str) -> None:
        async with client.lock(name, wait=PATIENCE):
            pass

    await asyncio.gather(*map(take, names))


class ManyWaitersTests(WithClients):
    def watch_sockets(self) -> None:
        """Records the highest number of open connections to the members, and the requests that they carry."""
        self.peak = 0
        self.acquires: Counter[bytes] = Counter()  # by their path, which names the session
        test = self
        connections = set()

        class Socket(socket.socket):
            def connect(self, address: Any) -> None:
                if threading.current_thread().name == "lock-client" and address[1] in test.ports.values():
                    connections.add(self)
                    test.peak = max(test.peak, len(connections))
                super().connect(address)

            def send(self, data: bytes) -> int:
                if self in connections and b"/acquisitions " in data:
                    test.acquires[data.split()[1]] += 1
                return super().send(data)

            def close(self) -> None:
                connections.discard(self)
                super().close()

        patcher = patch("socket.socket", Socket)
        patcher.start()
        self.addCleanup(patcher.stop)

    def hold_all_names(self) -> str:
        """Returns the path of a session that needs no keep-alives, and so no connections."""
        session = f"/v1/sessions/{uuid.uuid4()}"
        until(lambda: self.ask(self.leader(), session, "PUT", {"ttl_ms": 300_000})[0] < 300, "a session")
        for first in range(0, len(NAMES), 16):
            body = {"acquire_id": first + 1, "names": NAMES[first : first + 16], "wait_ms": 0}
            until(
                lambda: self.ask(self.leader(), f"{session}/acquisitions", "POST", body)[0] == 201,
                "the locks",
            )
        return session

    def wait_for_an_acquire_of_each_waiter(self) -> None:
        before = dict(self.acquires)
        until(
            lambda: all(self.acquires[path] > count for path, count in before.items()),
            "a repeat of each acquire",
        )

    def test_waiters_need_one_connection_each_and_keep_their_places_in_a_failover(self) -> None:
        session = self.hold_all_names()
        self.watch_sockets()
        client = self.client(ttl=10)
        with client.lock("gate", wait=PATIENCE) as grant:
            self.acquires.clear()
            waiters = self.threads.submit(asyncio.run, take_each(client, NAMES))
            until(lambda: len(self.acquires) >= len(NAMES), "all waiters")
            self.wait_for_an_acquire_of_each_waiter()
            # A paused leader is the worst case, because all connections to it stay open.
            self.members.pop(self.leader()).pause()
            self.leader()
            self.wait_for_an_acquire_of_each_waiter()
            until(lambda: self.ask(self.leader(), session, "DELETE")[0] == 204, "the release")
            waiters.result(PATIENCE)
            self.assertFalse(grant.is_lost())
        self.assertLessEqual(self.peak, len(NAMES) + 1 + 80)
        self.assertEqual(len(self.acquires), len(NAMES), "a waiter that loses its place opens a new session")

    @patch("lock_client.KEEP_ALIVE_MAX", 0.1)
    @patch("lock_client.LATE_RESPONSE_TIME", 3600)
    @patch("lock_client.SPARE_SLOTS", 0)
    @patch("lock_client.REQUEST_SLOTS", 1)
    def test_a_holder_repeats_a_lost_keep_alive_while_no_slot_is_free(self) -> None:
        is_silent = threading.Event()
        may_respond = threading.Event()

        def delay_the_reply(_: object) -> None:
            if is_silent.is_set():
                may_respond.wait(PATIENCE)

        url, seen = self.proxy(delay_the_reply)
        client = self.client([url], ttl=300)
        with client.lock("gate", wait=PATIENCE), ExitStack() as cleanup:
            cleanup.callback(may_respond.set)
            is_silent.set()
            seen.clear()
            waiters = self.threads.submit(asyncio.run, take_each(client, NAMES[:3]))
            until(lambda: any(method == "PUT" for method, _, _ in seen), "a request that keeps the only slot")
            until(
                lambda: sum(path.endswith("/keep-alive") for _, path, _ in seen) >= 3,
                "two repeats of the keep-alive",
            )
            self.assertEqual(len({path for method, path, _ in seen if method == "PUT"}), 1)
        waiters.result(PATIENCE)
