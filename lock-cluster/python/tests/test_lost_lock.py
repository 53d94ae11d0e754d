"""The end of a block whose lock was lost: `LockLost`, or else a warning."""

import asyncio
import gc
import logging
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from logging.handlers import BufferingHandler
from unittest.mock import patch

from clients import WithClients
from servers import PACKAGE, PATIENCE, until

# `servers` puts its folder on the path.
from lock_client import Grant, LockClient, LockError, LockLost, LockTimeout

PAUSED_JOB = """
import signal, sys
from lock_client import LockClient

@LockClient(sys.argv[1], token=sys.argv[2], ttl=2).lock("door", wait=60)
def job():
    print("ready http", flush=True)
    signal.raise_signal(signal.SIGSTOP)

job()
"""


def each_form(client: LockClient, body: Callable[[], object]) -> dict[str, Callable[[], object]]:
    """Returns the four ways to run `body` under the lock."""

    def block() -> object:
        with client.lock("door", wait=PATIENCE):
            return body()

    async def async_block() -> object:
        async with client.lock("door", wait=PATIENCE):
            return body()

    async def async_body() -> object:
        return body()

    return {
        "with": block,
        "async with": lambda: asyncio.run(async_block()),
        "decorator": client.lock("door", wait=PATIENCE)(body),
        "async decorator": lambda: asyncio.run(client.lock("door", wait=PATIENCE)(async_body)()),
    }


class LostLockTests(WithClients):
    MEMBERS = (1,)

    def setUp(self) -> None:
        super().setUp()
        self.log = BufferingHandler(capacity=1000)
        logging.getLogger("lock_client").addHandler(self.log)
        self.addCleanup(logging.getLogger("lock_client").removeHandler, self.log)
        self.skipped = 0
        clock = patch("lock_client._now", lambda: time.monotonic() + self.skipped)
        clock.start()
        self.addCleanup(clock.stop)

    def pass_the_deadline(self) -> None:
        """Moves only the client's clock, so the cluster may still count the lock as held."""
        self.skipped += 300

    def assert_one_warning(self) -> None:
        (record,) = self.log.buffer
        self.assertEqual(record.levelno, logging.WARNING)
        self.assertRegex(record.getMessage(), r"door \(fencing token \d+\) was lost before its release")
        self.log.flush()

    def test_a_job_that_is_paused_while_a_rival_has_its_lock_fails(self) -> None:
        self.env["PYTHONPATH"] = str(PACKAGE)
        job = self.start("job", sys.executable, "-c", PAUSED_JOB, self.urls[0], self.TOKEN)
        job.wait_until_paused()
        self.take(self.client())
        job.resume()
        self.assertEqual(job.process.wait(PATIENCE), 1)
        self.assertRegex(job.log(), "LockLost: the lock on door .* has run")

    def test_each_form_raises_after_its_session_has_expired(self) -> None:
        def expire() -> None:
            # As in a blocked interpreter, no keep-alive is sent.
            with patch("lock_client._Session._time_to_keep_alive", return_value=PATIENCE):
                until(lambda: not self.locks(), "the expiry")

        for form, run in each_form(self.client(ttl=2), expire).items():
            with self.subTest(form):
                self.assertRaisesRegex(LockLost, r"door \(fencing token \d+\) was lost .* has run", run)
        self.assertEqual(self.log.buffer, [])

    def test_each_form_raises_no_lock_error_after_the_deadline_and_releases_the_lock(self) -> None:
        for form, run in each_form(self.client(ttl=300), self.pass_the_deadline).items():
            with self.subTest(form), self.assertRaises(LockLost), suppress(LockError):
                run()
            self.assert_nothing_is_left()

    @patch("lock_client.KEEP_ALIVE_MAX", 0.1)
    def test_a_block_raises_after_a_keep_alive_has_found_a_break(self) -> None:
        with self.assertRaises(LockLost), self.client(ttl=300).lock("door", wait=PATIENCE):
            token = self.locks()[0]["holder"]["fencing_token"]
            self.ask(self.leader(), "/v1/locks/door/break", "POST", {"fencing_token": token})
            self.assert_nothing_is_left()

    def test_the_exception_of_the_body_takes_precedence_and_the_loss_is_logged(self) -> None:
        def fail() -> None:
            self.pass_the_deadline()
            raise KeyError

        for form, run in each_form(self.client(ttl=300), fail).items():
            with self.subTest(form):
                self.assertRaises(KeyError, run)
                self.assert_one_warning()

    def test_a_block_that_has_read_its_token_or_asked_about_a_loss_only_logs_it(self) -> None:
        uses: list[Callable[[Grant], object]] = [
            lambda grant: grant.fencing_token,
            lambda grant: grant.is_lost(),
            lambda grant: grant.wait_until_lost(0),
            lambda grant: asyncio.run(grant.wait_until_lost_async(0)),
        ]
        for use in uses:
            with self.client(ttl=300).lock("door", wait=PATIENCE) as grant:
                use(grant)
                self.pass_the_deadline()
            self.assert_one_warning()

    def test_a_task_that_still_waits_for_the_loss_has_asked_about_it(self) -> None:
        async def watch() -> bool:
            async with self.client(ttl=300).lock("door", wait=PATIENCE) as grant:
                watcher = asyncio.create_task(grant.wait_until_lost_async())
                await asyncio.sleep(0)  # starts the task
                self.pass_the_deadline()
            return await watcher

        self.assertTrue(asyncio.run(watch()))
        self.assert_one_warning()

    @patch("lock_client.ELECTION_TIME", 0.1)
    def test_a_lock_that_is_held_to_the_end_raises_nothing_although_its_release_fails(self) -> None:
        def is_release(seen: list[tuple[str, str, bytes]]) -> bool:
            if seen[-1][0] == "DELETE" and seen.count(seen[-1]) == 1:
                self.pass_the_deadline()
            return seen[-1][0] == "DELETE"

        for form in each_form(self.client(), str):
            client = self.client([self.proxy(loses_reply=is_release)[0]], ttl=300)
            skipped = self.skipped
            with self.subTest(form):
                self.assertEqual(each_form(client, lambda: "result")[form](), "result")
            until(lambda skipped=skipped: self.skipped > skipped, "the release")
            self.pass_the_deadline()  # ends the retries of the release
        self.assertEqual(self.log.buffer, [])

    def test_a_broken_lock_logs_one_warning_although_it_is_released_twice(self) -> None:
        lock = self.client(ttl=300).lock("door", wait=PATIENCE)
        grant = lock.__enter__()
        self.ask(self.leader(), "/v1/locks/door/break", "POST", {"fencing_token": grant.fencing_token})
        self.assertTrue(grant.wait_until_lost(PATIENCE))
        self.threads.submit(lock.__exit__).result()
        lock.__exit__()
        self.assert_one_warning()

    @patch("lock_client.LAST_RESPONSE_TIME", PATIENCE)  # so that a slow response is no LockUnavailable
    def test_an_error_a_timeout_and_a_second_release_log_nothing(self) -> None:
        client = self.client(ttl=300)
        with suppress(KeyError), (outer := client.lock("door", wait=PATIENCE)):
            inner = client.lock("door", wait=0)
            self.assertRaises(LockTimeout, inner.__enter__)
            inner.__exit__()
            raise KeyError
        outer.__exit__()
        self.assertEqual(self.log.buffer, [])

    def test_a_dropped_generator_logs_nothing(self) -> None:
        def hold(cycle: list[object]) -> Iterator[None]:
            with self.client(ttl=300).lock("door", wait=PATIENCE):
                yield

        cycle: list[object] = []
        cycle.append(generator := hold(cycle))
        next(generator)
        del cycle, generator
        gc.collect()
        self.assert_nothing_is_left()
        self.assertEqual(self.log.buffer, [])

    def test_a_coroutine_of_a_closed_loop_logs_nothing(self) -> None:
        async def hold() -> None:
            async with self.client(ttl=300).lock("door", wait=PATIENCE):
                loop.stop()
                await loop.create_future()

        loop = asyncio.new_event_loop()
        loop.set_exception_handler(lambda *_: None)  # it would report the pending task
        task = loop.create_task(hold())
        loop.run_forever()
        loop.close()
        task.get_coro().close()
        self.assertEqual(self.log.buffer, [])
