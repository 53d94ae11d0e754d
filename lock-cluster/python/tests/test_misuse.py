"""What the client says about the ordinary mistakes of its callers."""

import asyncio
import functools
import threading
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import patch

from clients import WithClients
from servers import PATIENCE

# `servers` puts its folder on the path.
from lock_client import LockClient, LockTimeout

NESTED = "the calling thread 'MainThread' has already acquired door, .* not reentrant"
UNKNOWN = "another client, thread or task is the holder, or is ahead in the queue"


def seats() -> Iterator[int]:
    yield 1


@patch("lock_client.LAST_RESPONSE_TIME", PATIENCE)  # so that a slow response is no LockUnavailable
@patch("lock_client.RESPONSE_TIME", PATIENCE)
class MisuseTests(WithClients):
    MEMBERS = (1,)

    def setUp(self) -> None:
        super().setUp()
        self.shared = self.client(ttl=300)

    def timeout_of(self, client: LockClient, *names: str) -> str:
        with self.assertRaises(LockTimeout) as raised, client.lock(*names, wait=0.1):
            self.fail("granted")
        return str(raised.exception)

    def test_a_nested_block_is_told_that_its_thread_holds_the_lock(self) -> None:
        with self.shared.lock("roof", "door", wait=PATIENCE):
            self.assertRegex(self.timeout_of(self.shared, "door", "window"), NESTED)
            self.assertRegex(self.timeout_of(self.client(ttl=300), "door"), NESTED)

    def test_a_nested_block_behind_another_waiter_is_told_the_same(self) -> None:
        with self.shared.lock("door", wait=PATIENCE):
            waiter = self.threads.submit(self.take, self.shared)
            self.wait_for_a_waiter()
            self.assertRegex(self.timeout_of(self.shared, "door"), NESTED)
        waiter.result()

    def test_a_recursive_call_is_told_the_same(self) -> None:
        @self.shared.lock("door", wait=0.1)
        def recurse() -> None:
            recurse()

        self.assertRaisesRegex(LockTimeout, NESTED, recurse)

    def test_a_reused_pool_thread_is_told_that_an_earlier_job_may_hold_the_lock(self) -> None:
        held = self.shared.lock("door", wait=PATIENCE)
        with ThreadPoolExecutor(1) as pool:
            pool.submit(held.__enter__).result()
            message = pool.submit(self.timeout_of, self.shared, "door").result()
            pool.submit(held.__exit__).result()
        self.assertIn("or an earlier job on a reused worker", message)

    def test_a_timeout_names_the_other_thread_that_holds_the_lock(self) -> None:
        with self.shared.lock("door", wait=PATIENCE):
            message = self.threads.submit(self.timeout_of, self.shared, "door").result()
        self.assertIn("the thread 'MainThread' of this process has acquired door", message)

    def test_a_timeout_tells_the_tasks_of_one_thread_apart(self) -> None:
        @self.shared.lock("door", wait=0.1)
        async def inner() -> None:
            self.fail("granted")

        async def outer() -> None:
            asyncio.current_task().set_name("outer")
            async with self.shared.lock("door", wait=PATIENCE):
                with self.assertRaisesRegex(LockTimeout, "the calling task 'outer' has already acquired"):
                    await inner()
                with self.assertRaisesRegex(LockTimeout, "the task 'outer' of this process"):
                    await asyncio.create_task(inner())

        asyncio.run(outer())
        with self.shared.lock("door", wait=PATIENCE):
            self.assertRaisesRegex(LockTimeout, NESTED, asyncio.run, inner())

    def test_a_timeout_blames_no_holder_in_this_process_without_evidence(self) -> None:
        # With another URL, this could be a client of another cluster.
        stranger = self.client([self.proxy(loses_reply=lambda _: False)[0]], ttl=300)
        self.take(self.shared)
        with stranger.lock("door", wait=PATIENCE):
            self.assertEqual(self.timeout_of(self.shared, "door"), f"the wait for door timed out: {UNKNOWN}")

    def test_a_timeout_of_a_nested_block_with_another_name_warns_of_a_deadlock(self) -> None:
        with self.shared.lock("door", wait=PATIENCE):
            waiter = self.threads.submit(self.shared.lock("door", "window", wait=PATIENCE)(lambda: None))
            self.wait_for_a_waiter()
            message = self.timeout_of(self.shared, "window")
        waiter.result()
        self.assertIn(f"{UNKNOWN}; the calling thread 'MainThread' has also acquired door", message)
        self.assertIn("if these blocks are nested, they can deadlock", message)

    def test_a_thread_can_wait_for_its_own_lock_until_another_thread_releases_it(self) -> None:
        first = self.shared.lock("door", wait=PATIENCE)
        token = first.__enter__().fencing_token

        def release() -> None:
            self.wait_for_a_waiter()
            first.__exit__()

        threading.Thread(target=release).start()
        self.assertGreater(self.take(self.shared), token)

    def test_a_lock_without_a_block_says_what_to_write(self) -> None:
        lock = self.shared.lock("door")
        for mistake in (lambda: lock.acquire(), lambda: lock.fencing_token, lock.__exit__):
            self.assertRaisesRegex(AttributeError, "write `with locks.lock", mistake)

    def test_a_decorator_without_names_refuses_each_call(self) -> None:
        @self.shared.lock
        def sell(*_: object) -> None:
            pass

        for arguments in ([], ["buyer"], ["buyer", "key"]):
            self.assertRaisesRegex(TypeError, "needs the name of a lock", sell, *arguments)

    def test_a_wrong_argument_is_named(self) -> None:
        self.assertRaisesRegex(TypeError, r"wait=10\); got 'door', 5", self.shared.lock("door", 5).__enter__)
        self.assertRaisesRegex(TypeError, "seconds, not None", self.shared.lock("door", wait=None).__enter__)

    def test_a_generator_that_another_decorator_hides_is_refused(self) -> None:
        def relay(items: Iterable[int]) -> Iterator[int]:
            yield from items

        async def async_wrapper() -> Iterator[int]:
            return seats()

        locked = self.shared.lock("door", wait=PATIENCE)
        for wrapper in (lambda: seats(), lambda: relay(seats()), lambda: (seat for seat in seats())):
            self.assertRaisesRegex(TypeError, "protect nothing", locked(functools.wraps(seats)(wrapper)))
        call = locked(functools.wraps(seats)(async_wrapper))()
        self.assertRaisesRegex(TypeError, "protect nothing", asyncio.run, call)
        self.assert_nothing_is_left()

    def test_a_generator_that_has_run_under_the_lock_is_accepted(self) -> None:
        locked = self.shared.lock("door", wait=PATIENCE)
        for wrapper in (lambda: list(seats()), lambda: (seat for seat in list(seats()))):
            self.assertEqual(list(locked(functools.wraps(seats)(wrapper))()), [1])

    def test_a_function_without_yield_may_return_a_generator(self) -> None:
        self.assertEqual(list(self.shared.lock("door", wait=PATIENCE)(lambda: seats())()), [1])


class TokenTests(WithClients):
    MEMBERS = (1,)
    TOKEN = "contraseña 鍵 +/="

    def test_a_token_that_cannot_be_sent_is_rejected_at_once_and_not_shown(self) -> None:
        for token in ("secret\nsecret\n", "secret\rsecret", "secret\0", "secret\udcff"):
            with self.assertRaisesRegex(ValueError, "client token .* `openssl rand -hex 32`") as raised:
                self.client(token=token)
            self.assertNotIn("secret", str(raised.exception))

    def test_a_token_may_have_any_letters_and_a_final_line_break(self) -> None:
        self.assertEqual(self.take(self.client(token=f"{self.TOKEN}\r\n")), 1)
