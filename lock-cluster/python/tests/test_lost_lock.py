"""The warning about a lock that was lost before its release."""

import asyncio
import gc
import logging
from collections.abc import Iterator
from contextlib import suppress
from logging.handlers import BufferingHandler
from unittest.mock import patch

from clients import WithClients
from servers import PATIENCE, until

# `servers` puts its folder on the path.
from lock_client import LockTimeout


class LostLockTests(WithClients):
    MEMBERS = (1,)

    def setUp(self) -> None:
        super().setUp()
        self.log = BufferingHandler(capacity=1000)
        logging.getLogger("lock_client").addHandler(self.log)
        self.addCleanup(logging.getLogger("lock_client").removeHandler, self.log)

    def assert_one_warning(self) -> None:
        (record,) = self.log.buffer
        self.assertEqual(record.levelno, logging.WARNING)
        self.assertRegex(record.getMessage(), r"door \(fencing token \d+\) was lost before its release")
        self.log.flush()

    def test_each_form_logs_one_warning_after_its_session_has_expired(self) -> None:
        client = self.client(ttl=3)

        def expire() -> str:
            # As in a blocked interpreter, no keep-alive is sent.
            with patch("lock_client._Session._time_to_keep_alive", return_value=PATIENCE):
                until(lambda: not self.locks(), "the expiry")
            return "result"

        async def expire_async() -> str:
            return expire()

        async def async_block() -> None:
            async with client.lock("door", wait=PATIENCE):
                expire()

        with self.subTest("decorator"):
            self.assertEqual(client.lock("door", wait=PATIENCE)(expire)(), "result")
            self.assert_one_warning()
        with self.subTest("async decorator"):
            self.assertEqual(asyncio.run(client.lock("door", wait=PATIENCE)(expire_async)()), "result")
            self.assert_one_warning()
        with self.subTest("with, and an error in the block"):
            with self.assertRaises(KeyError), client.lock("door", wait=PATIENCE):
                raise KeyError(expire())
            self.assert_one_warning()
        with self.subTest("async with"):
            asyncio.run(async_block())
            self.assert_one_warning()

    def test_a_broken_lock_logs_one_warning_although_it_is_released_twice(self) -> None:
        lock = self.client(ttl=300).lock("door", wait=PATIENCE)
        grant = lock.__enter__()
        self.ask(self.leader(), "/v1/locks/door/break", "POST", {"fencing_token": grant.fencing_token})
        self.assertTrue(grant.wait_until_lost(PATIENCE))
        self.threads.submit(lock.__exit__).result()
        lock.__exit__()
        self.assert_one_warning()

    @patch("lock_client.LAST_ANSWER_TIME", PATIENCE)  # so that a slow answer is no LockUnavailable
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
