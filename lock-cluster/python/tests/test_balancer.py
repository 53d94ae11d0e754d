"""The Python lock client when one TCP load balancer is its only way to the members."""

import asyncio
import itertools
import select
import socket
import threading
from contextlib import ExitStack
from socketserver import BaseRequestHandler
from typing import Any
from unittest.mock import patch

from clients import WithClients, suppress_disconnects
from servers import PATIENCE, until

# `servers` puts its folder on the path.
from lock_client import Grant


class BalancerTests(WithClients):
    def setUp(self) -> None:
        super().setUp()
        self.drops_packets = True  # of direct connections to a member; otherwise they are refused
        connect = asyncio.open_connection

        async def firewall(
            host: str, port: int, **options: Any
        ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
            if port not in self.ports.values():
                return await connect(host, port, **options)
            if self.drops_packets:
                await asyncio.sleep(3600)
            raise ConnectionRefusedError

        patcher = patch("asyncio.open_connection", firewall)
        patcher.start()
        self.addCleanup(patcher.stop)

    def balancer(self, members: list[int]) -> str:
        """Returns the URL of a relay that passes each connection to the next of `members`. It has no health
        check.
        """
        ports = itertools.cycle([self.ports[id] for id in members])
        stopped = threading.Event()

        class Relay(BaseRequestHandler):
            @suppress_disconnects()
            def handle(self) -> None:
                with socket.create_connection(("127.0.0.1", next(ports))) as member:
                    other_end = {self.request: member, member: self.request}
                    while not stopped.is_set():
                        for end in select.select(list(other_end), [], [], 0.05)[0]:
                            data = end.recv(65536)
                            if not data:
                                return
                            other_end[end].sendall(data)

        port = self.serve(Relay)
        self.addCleanup(stopped.set)
        return f"http://127.0.0.1:{port}"

    def leader_after(self, misses: int) -> list[int]:
        """Returns an order with so many followers before the leader, as if other clients took the leader's
        turns.
        """
        leader = self.leader()
        followers = [id for id in self.MEMBERS if id != leader]
        return [*followers * (misses // 2), leader]

    def assert_keep_alives_arrive(self, grants: list[Grant]) -> None:
        renewals = [grant._session._renewed_at for grant in grants]
        for grant, before in zip(grants, renewals):
            until(lambda: grant._session._renewed_at > before or grant.is_lost(), "a keep-alive")
            self.assertFalse(grant.is_lost())

    def test_a_request_waits_neither_for_the_named_leader_nor_between_followers(self) -> None:
        for self.drops_packets in (False, True):
            client = self.client([self.balancer(self.leader_after(6))], ttl=300)
            client._cluster._response_time = 3600  # so that a wait for the leader's own address never ends
            # The pause between two rounds uses up the whole wait.
            with self.subTest(drops_packets=self.drops_packets), patch("random.uniform", return_value=11):
                with client.lock("door", wait=10) as grant:
                    self.assertFalse(grant.is_lost())
                self.assert_nothing_is_left()

    def test_holders_and_a_waiter_continue_after_a_rolling_restart_and_a_failover(self) -> None:
        # Each client has its own relay, so that the order of its members does not depend on timing.
        waiting, *holders = [self.client([self.balancer(self.leader_after(16))], ttl=8) for _ in range(3)]
        with ExitStack() as held:
            grants = [
                held.enter_context(client.lock(name, wait=PATIENCE))
                for client, name in zip(holders, ("door", "gate"))
            ]
            waiter = self.threads.submit(self.take, waiting)
            self.wait_for_a_waiter()
            for id, member in self.members.items():
                member.process.terminate()
                member.process.wait(PATIENCE)
                self.restart(id)
                self.assert_keep_alives_arrive(grants)
            # The load balancer still passes connections to the dead member.
            self.members.pop(self.leader()).kill()
            self.leader()
            self.assert_keep_alives_arrive(grants)
            self.assertFalse(waiter.done())
        self.assertGreater(waiter.result(PATIENCE), grants[-1].fencing_token)

    def test_a_holder_continues_while_most_connections_go_to_a_member_that_hangs(self) -> None:
        follower, hanging, leader = self.leader_after(2)
        # With one try in each second, the keep-alive would be too late.
        client = self.client([self.balancer([follower, *[hanging] * 7, leader])], ttl=8)
        with client.lock("door", wait=PATIENCE) as grant:
            self.members[hanging].pause()
            self.assert_keep_alives_arrive([grant])
            self.members[hanging].resume()
