"""The Python lock client, against a real cluster."""

import asyncio
import sys
import time
from unittest.mock import patch

from clients import WithClients
from servers import PACKAGE, PATIENCE, free_port, until

# `servers` puts its folder on the path.
from lock_client import LockClient, LockError, LockTimeout, LockUnavailable


class LockClientTests(WithClients):
    def test_a_thread_without_an_event_loop_creates_no_event_as_python_3_9_requires(self):
        class Event(asyncio.Event):
            def __init__(self):
                asyncio.get_running_loop()
                super().__init__()

        with patch("asyncio.Event", Event), self.client().lock("door", wait=PATIENCE) as grant:
            self.assertGreater(grant.fencing_token, 0)

    @patch("time.CLOCK_BOOTTIME", 7, create=True)  # its number on Linux; some builds of Python lack the name
    def test_a_lock_is_lost_after_the_machine_has_slept(self):
        read = time.clock_gettime
        for system, counts_sleep in (("linux", time.CLOCK_BOOTTIME), ("darwin", time.CLOCK_MONOTONIC)):
            with (
                self.subTest(system),
                patch("sys.platform", system),
                self.client(ttl=300).lock(system, wait=PATIENCE) as grant,
            ):
                self.assertFalse(grant.is_lost())
                with patch("time.clock_gettime", lambda clock: read(clock) + 3600 * (clock == counts_sleep)):
                    self.assertTrue(grant.is_lost())

    def test_a_rejected_floor_is_logged_and_dropped_and_the_valid_one_is_kept(self):
        client = self.client()
        client.raise_token_floor(1000)
        for token, damaged in enumerate([2**61 + 1, 2**64], start=1001):
            client.raise_token_floor(damaged)
            with self.assertLogs("lock_client", "WARNING") as logs:
                self.assertEqual(self.take(client), token)
            self.assertIn(f"rejected the token floor {damaged}", logs.output[0])
        with patch("lock_client._log") as log:
            self.take(client)
        log.warning.assert_not_called()

    def test_threads_that_share_a_client_take_turns_with_growing_tokens(self):
        client, steps = self.client(), []

        def work(_):
            with client.lock("door", wait=PATIENCE) as grant:
                steps.append(grant.fencing_token)
                time.sleep(0.002)
                steps.append(grant.fencing_token)

        list(self.threads.map(work, range(50)))
        self.assertEqual(steps, sorted(steps))
        self.assertEqual(len(set(steps)), 50)
        self.assert_nothing_is_left()

    def test_a_rush_of_threads_opens_few_sessions(self):
        url, seen = self.proxy(loses_reply=lambda _: False)
        client = self.client([url], ttl=300)

        def give_up_soon(_):
            with self.assertRaises(LockTimeout), client.lock("door", wait=0.2):
                self.fail("granted twice")

        with client.lock("door"):
            waiter = self.threads.submit(self.take, client)
            self.wait_for_a_waiter()
            list(self.threads.map(give_up_soon, range(50)))
            self.assertEqual(len({path for method, path, _ in seen if method == "PUT"}), 2)
        self.assertEqual(waiter.result(), 2)

    def test_the_url_of_one_follower_is_enough(self):
        follower = self.leader() % 3 + 1
        self.assertEqual(self.take(self.client([self.urls[follower - 1]])), 1)

    def test_a_server_that_is_no_lock_node_is_passed_over(self):
        port = free_port()
        self.start(
            "shop",
            sys.executable,
            PACKAGE / "../../workshop/your-service/python/server.py",
            "--port",
            port,
            "--database",
            self.folder / "db",
        )
        self.assertEqual(self.take(self.client([f"http://127.0.0.1:{port}", *self.urls])), 1)

    def test_holder_and_waiter_continue_after_the_leader_is_killed(self):
        self.change_the_leader(lambda leader: leader.kill())

    def test_holder_and_waiter_continue_after_the_leader_is_paused(self):
        self.change_the_leader(lambda leader: leader.pause())

    def change_the_leader(self, stop):
        with self.client(ttl=8).lock("door") as grant:
            waiter = self.threads.submit(self.take, self.client())
            self.wait_for_a_waiter()
            stop(self.members.pop(self.leader()))
            # For a whole time to live, so a keep-alive must reach the new leader.
            self.assertFalse(grant.wait_until_lost(8) or waiter.done())
            self.assertEqual(self.locks()[0]["holder"]["fencing_token"], grant.fencing_token)
        # Long before the waiter's own wait is over.
        self.assertGreater(waiter.result(PATIENCE / 2), grant.fencing_token)

    def test_each_request_whose_reply_is_lost_is_repeated_with_the_same_ids(self):
        url, seen = self.proxy(loses_reply=lambda seen: seen.count(seen[-1]) == 1)
        self.assertEqual(self.take(self.client([url], ttl=300)), 1)
        until(lambda: seen[-1][0] == "DELETE" and seen.count(seen[-1]) > 1, "the second close")
        needed = [sent for sent in seen if not sent[1].endswith("/keep-alive")]
        self.assertEqual([method for method, _, _ in dict.fromkeys(needed)], ["PUT", "POST", "DELETE"])
        self.assertTrue(all(seen.count(sent) > 1 for sent in needed), seen)
        self.assert_nothing_is_left()

    @patch("lock_client.RESPONSE_TIME", 4)  # so that a busy machine has the time to send the acquire
    def test_a_grant_that_the_caller_never_receives_is_released(self):
        url, _ = self.proxy(loses_reply=lambda seen: seen[-1][1].endswith("/acquisitions"))
        with self.assertRaises(LockUnavailable), self.client([url], ttl=300).lock("door", wait=0):
            self.fail("granted")
        self.assert_nothing_is_left()
        self.assertEqual(self.take(self.client()), 2, "token 1 was granted")

    @patch("lock_client.LAST_RESPONSE_TIME", PATIENCE)  # so that a slow response is no LockUnavailable
    def test_an_error_in_the_block_and_a_wait_that_ends_leave_nothing(self):
        client = self.client(ttl=300)
        with self.assertRaises(KeyboardInterrupt), client.lock("door", "window"):
            for wait in (0, 0.2):
                with self.assertRaises(LockTimeout), client.lock("window", wait=wait):
                    self.fail("granted twice")
            raise KeyboardInterrupt
        self.assert_nothing_is_left()

    def test_a_holder_that_is_cut_off_knows_the_loss_before_the_next_holder_begins(self):
        url, _ = self.proxy(loses_reply=lambda _: False)
        with self.client([url], ttl=3).lock("door") as grant:
            self.assertFalse(grant.is_lost())
            self.cut_off.set()
            with self.client().lock("door", wait=PATIENCE):
                self.assertTrue(grant.is_lost())

    def test_a_holder_learns_that_an_administrator_has_broken_its_lock(self):
        with self.client().lock("door") as grant:
            body = {"fencing_token": grant.fencing_token}
            self.assertEqual(self.ask(self.leader(), "/v1/locks/door/break", "POST", body)[0], 200)
            self.assertTrue(grant.wait_until_lost(PATIENCE))

    def test_a_rejected_request_is_not_repeated_and_says_why(self):
        for client, name, reason in [
            (self.client(token="wrong"), "door", "401"),
            (self.client(ttl=0.1), "door", "ttl_ms"),
            (self.client(), "", "names"),
        ]:
            with self.assertRaisesRegex(LockError, reason) as raised:
                self.take(client, name)
            self.assertIs(type(raised.exception), LockError)
        for urls in ([], "", ["127.0.0.1:8501"], ["http://127.0.0.1:port"]):
            self.assertRaises(ValueError, LockClient, urls)
