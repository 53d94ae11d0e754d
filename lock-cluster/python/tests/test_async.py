"""The Python lock client in an event loop. Sessions live for 300 seconds, so one that is not closed fails its
test.
"""

import asyncio
import functools
import gc
import threading
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager

from clients import WithClients
from servers import PATIENCE


def in_a_loop(test):
    @functools.wraps(test)
    def run(self):
        asyncio.run(asyncio.wait_for(test(self), 2 * PATIENCE))
        self.assert_nothing_is_left()

    return run


async def take(client, name="door"):
    async with client.lock(name, wait=PATIENCE) as grant:
        return grant.fencing_token


async def hold(client, holding):
    async with client.lock("door", wait=PATIENCE):
        holding.set()
        await asyncio.sleep(3600)


class AsyncTests(WithClients):
    MEMBERS = (1,)

    def setUp(self):
        super().setUp()
        self.shared = self.client(ttl=300)
        self.kept = []

    def client(self, urls=None, **settings):
        """Keeps each result of `lock`. Otherwise the garbage collector would make up for a
        forgotten release.
        """
        client = super().client(urls, **settings)
        lock = client.lock
        client.lock = lambda *names, **wait: self.kept.append(result := lock(*names, **wait)) or result
        return client

    async def cancel_until_done(self, task):
        while task.cancel():
            await asyncio.sleep(0)
        self.assertTrue(task.cancelled())

    @in_a_loop
    async def test_200_tasks_take_one_lock_in_turn_while_a_timer_runs(self):
        steps, tick, threads = [], asyncio.Event(), threading.active_count()

        async def timer():
            while True:
                await asyncio.sleep(0.002)
                tick.set()

        async def work():
            async with self.shared.lock("door", wait=PATIENCE) as grant:
                steps.append(grant.fencing_token)
                tick.clear()
                await tick.wait()
                steps.append(grant.fencing_token)
                self.assertLessEqual(threading.active_count(), threads + 1)

        ticking = asyncio.create_task(timer())
        await asyncio.gather(*(work() for _ in range(200)))
        ticking.cancel()
        self.assertEqual(steps, sorted(steps))
        self.assertEqual(len(set(steps)), 200)

    @in_a_loop
    async def test_holders_and_waiters_of_different_locks_need_no_threads(self):
        threads = threading.active_count()
        async with AsyncExitStack() as held:
            for name in "abcdefgh":
                await held.enter_async_context(self.shared.lock(name, wait=PATIENCE))
            waiters = asyncio.gather(*(take(self.shared, name) for name in "abcdefgh"))
            while not all(lock["waiters"] for lock in self.locks()):
                await asyncio.sleep(0.02)
            self.assertLessEqual(threading.active_count(), threads + 1)
        await waiters

    @in_a_loop
    async def test_a_task_that_is_cancelled_during_any_request_leaves_nothing(self):
        for method in ("PUT", "POST", "DELETE"):
            arrived, cancelled = threading.Event(), threading.Event()

            def delay_the_reply(seen):
                if seen[-1][0] == method:
                    arrived.set()
                    cancelled.wait(PATIENCE)

            task = asyncio.create_task(take(self.client([self.proxy(delay_the_reply)[0]], ttl=300)))
            self.assertTrue(await asyncio.to_thread(arrived.wait, PATIENCE))
            await self.cancel_until_done(task)
            cancelled.set()
            self.assert_nothing_is_left()

    @in_a_loop
    async def test_a_holder_and_its_waiters_can_be_cancelled_again_and_again(self):
        holding = asyncio.Event()
        tasks = [asyncio.create_task(hold(self.shared, holding)) for _ in range(5)]
        await holding.wait()
        self.wait_for_a_waiter()
        with self.assertRaises(asyncio.TimeoutError):
            await asyncio.wait_for(take(self.shared), 0.01)
        for task in reversed(tasks):
            await self.cancel_until_done(task)
        self.assert_nothing_is_left()
        await take(self.shared)

    def test_a_loop_that_is_closed_with_a_holder_and_waiters_leaves_nothing(self):
        loop = asyncio.new_event_loop()
        asyncio.set_event_loop(loop)  # Python 3.9 needs it for the event
        self.addCleanup(asyncio.set_event_loop, None)
        holding = asyncio.Event()
        loop.set_exception_handler(lambda *_: None)  # it would report the pending tasks
        tasks = [loop.create_task(hold(self.shared, holding)) for _ in range(4)]
        loop.run_until_complete(holding.wait())
        self.wait_for_a_waiter()
        loop.close()
        self.take(self.shared)
        self.assert_nothing_is_left()
        for task in tasks:
            task.get_coro().close()

    def test_a_block_whose_end_never_runs_is_released_when_it_is_dropped(self):
        grant = self.shared.lock("door").__enter__()
        self.kept.clear()
        gc.collect()
        self.assertTrue(grant.is_lost())
        self.assert_nothing_is_left()

    @in_a_loop
    async def test_a_task_can_raise_the_floor_and_wait_for_the_loss(self):
        self.shared.raise_token_floor(41)
        async with self.shared.lock("door") as grant:
            self.assertGreater(grant.fencing_token, 41)
            lost = asyncio.create_task(grant.wait_until_lost_async())
            self.assertFalse(await grant.wait_until_lost_async(0.01) or lost.done())
        self.assertTrue(await lost)

    @in_a_loop
    async def test_the_blocking_forms_are_refused_and_say_what_to_write(self):
        with self.assertRaisesRegex(RuntimeError, "write `async with"), self.shared.lock("door"):
            self.fail("granted")
        self.assertRaisesRegex(RuntimeError, "above an `async def`", self.shared.lock("door")(self.fail))
        async with (lock := self.shared.lock("door")) as grant:
            self.assertRaisesRegex(RuntimeError, "wait_until_lost_async", grant.wait_until_lost, 1)
            with self.assertRaisesRegex(RuntimeError, "for each block"):
                await lock.__aenter__()
            self.assertFalse(grant.is_lost())
        await asyncio.to_thread(self.take, self.shared)

    def test_the_decorator_holds_the_lock_during_the_work_or_refuses_the_function(self):
        locked = self.shared.lock("door")

        async def later():
            await asyncio.sleep(0)
            return self.locks()

        def generator():
            yield

        async def async_generator():
            yield

        self.assertEqual(len(locked(self.locks)()), 1)
        self.assertEqual(len(asyncio.run(locked(later)())), 1)
        for function in (generator, async_generator):
            self.assertRaisesRegex(TypeError, "inside it", locked, function)
        self.assertRaisesRegex(TypeError, "inside it", locked(lambda: async_generator()))
        for function in (contextmanager(generator), asynccontextmanager(async_generator)):
            self.assertRaisesRegex(TypeError, "inside it", locked(function))
