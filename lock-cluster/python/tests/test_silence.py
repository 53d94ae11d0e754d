"""The Python lock client behind a firewall that forgets open connections, and passes new ones."""

import select
import socket
import threading
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from socketserver import BaseRequestHandler
from unittest.mock import patch

from clients import WithClients
from servers import PATIENCE, free_port, until

ACQUIRE, KEEP_ALIVE, OPEN, CLOSE = b"/acquisitions ", b"/keep-alive ", b"PUT ", b"DELETE "


@dataclass
class Connection:
    request: bytes
    is_silent: bool
    is_open: bool = True  # at the client


class Firewall:
    """Relays TCP connections to a member. A silent connection passes nothing in either direction, not even
    its end.
    """

    def __init__(self, member_port: int, loses_first: tuple[bytes, ...]) -> None:
        self.member_port = member_port
        self.loses_first = loses_first  # kinds of requests whose first connection is silent from the start
        self.connections: list[Connection] = []
        self.stopped = threading.Event()

    def forget(self) -> None:
        for connection in self.connections:
            connection.is_silent = True

    def seen(self, kind: bytes) -> list[Connection]:
        return [connection for connection in self.connections if kind in connection.request]

    def relay(self, client: socket.socket) -> None:
        request = client.recv(65536, socket.MSG_PEEK)
        connection = Connection(
            request, any(kind in request and not self.seen(kind) for kind in self.loses_first)
        )
        self.connections.append(connection)
        with suppress(OSError), socket.create_connection(("127.0.0.1", self.member_port)) as member:
            ends = [client, member]
            while not self.stopped.is_set() and (len(ends) == 2 or connection.is_silent):
                for end in select.select(ends, [], [], 0.05)[0]:
                    data = b""
                    with suppress(ConnectionError):
                        data = end.recv(65536)
                    if not data:
                        ends.remove(end)
                        connection.is_open = client in ends
                    elif not connection.is_silent:
                        (member if end is client else client).sendall(data)


class SilenceTests(WithClients):
    MEMBERS = (1,)

    def start_firewall(self, *loses_first: bytes) -> str:
        """Returns the URL of the member behind `self.firewall`."""
        firewall = self.firewall = Firewall(self.ports[1], loses_first)

        class Relay(BaseRequestHandler):
            def handle(self) -> None:
                firewall.relay(self.request)

        port = self.serve(Relay)
        self.addCleanup(firewall.stopped.set)
        return f"http://127.0.0.1:{port}"

    def silent_member(self) -> str:
        listener = socket.create_server(("127.0.0.1", free_port()))
        self.addCleanup(listener.close)
        return f"http://127.0.0.1:{listener.getsockname()[1]}"

    def assert_waiter_keeps_its_turn(self, url: str, while_waiting: Callable[[], object]) -> None:
        with self.client().lock("door", wait=PATIENCE):
            first = self.threads.submit(self.take, self.client([url]))
            self.wait_for_a_waiter()
            second = self.threads.submit(self.take, self.client())
            until(lambda: len(self.locks()[0]["waiters"]) == 2, "a second waiter")
            while_waiting()
        # Long before their own waits are over.
        self.assertEqual([first.result(PATIENCE / 4), second.result(PATIENCE / 4)], [2, 3])

    def test_a_waiter_whose_connection_is_forgotten_gets_the_lock_in_its_turn(self) -> None:
        self.assert_waiter_keeps_its_turn(self.start_firewall(), lambda: self.firewall.forget())

    @patch("lock_client.RESPONSE_TIME", 0.25)
    def test_a_waiter_whose_first_request_is_lost_keeps_its_place_with_three_connections(self) -> None:
        def wait_for_repeats() -> None:
            until(lambda: len(self.firewall.seen(ACQUIRE)) >= 6, "five repeats")
            first, *closed, _, _ = self.firewall.seen(ACQUIRE)
            until(
                lambda: not any(connection.is_open for connection in closed), "the end of the older repeats"
            )
            self.assertTrue(first.is_open)

        self.assert_waiter_keeps_its_turn(self.start_firewall(ACQUIRE), wait_for_repeats)

    def test_a_holder_repeats_a_lost_request_at_the_leader_while_other_members_are_silent(self) -> None:
        # One round through these members takes longer than the time to live.
        urls = [self.start_firewall(OPEN, KEEP_ALIVE, CLOSE), *(self.silent_member() for _ in range(6))]
        with self.client(urls, ttl=4).lock("door", wait=PATIENCE) as grant:
            until(
                lambda: len(self.firewall.seen(KEEP_ALIVE)) > 2 or grant.is_lost(),
                "a keep-alive after the repeated one",
            )
            self.assertFalse(grant.is_lost())
        self.assertGreater(len(self.firewall.seen(CLOSE)), 1)
        self.assertEqual(self.locks(), [])
