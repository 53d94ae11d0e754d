"""A client of Last Ticket's lock cluster. Install it with pip, or copy this file: it needs only the standard
library of Python 3.9 or newer.

    locks = LockClient(["http://127.0.0.1:8501", "http://127.0.0.1:8502", "http://127.0.0.1:8503"])
    with locks.lock("report", wait=10) as grant:  # in an `async def`, write `async with`
        write_report(grant.fencing_token)  # the database must check the token

Threads, tasks and forked children can share a client, and it needs no closing. Each block has its own
session, and closing the session cleans up after any error. If the close does not arrive, or the process dies,
the session expires. A lock is not reentrant: a second block with the same name waits for the first. Python
can raise Ctrl-C just before the end of a block begins. Then the lock is held until that exception is dropped.

The file has four parts: what you call, the protocol, HTTP, and one background thread that sends all requests.
Your thread or task only waits for that thread, so a cancellation cannot interrupt the protocol.
"""

from __future__ import annotations

import _thread
import asyncio
import atexit
import concurrent.futures
import functools
import http.client
import inspect
import io
import ipaddress
import json
import logging
import math
import os
import random
import selectors
import socket
import ssl
import sys
import threading
import time
import uuid
import weakref
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Generator
from concurrent.futures import Future
from contextlib import AbstractAsyncContextManager, AbstractContextManager, asynccontextmanager, suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple, NoReturn, TypeVar, cast
from urllib.parse import urlsplit

__version__ = "0.17.0"

SESSIONS_PER_LOCK = 2  # of one client: the holder, and the next waiter
RESPONSE_BYTES_MAX = 65536
TOKEN_FLOOR_MAX = 2**61  # the cluster's limit, unless its tokens are higher
TRIES_PER_ROUND = 10  # to find the leader behind a load balancer; then the client pauses

# Each block has one connection. All blocks of a client share the slots for further ones: see `_Connections`.
REQUEST_SLOTS = 40
SPARE_SLOTS = 16
ACQUIRE_SPARE_SLOTS = 24

# All times are in seconds.
TTL_MIN = 0.5  # the cluster's limit
WAIT_MAX = 60.0  # the cluster's limit
RESPONSE_TIME = 1.0  # for one request; then it is repeated, and the next member is asked, too
LATE_RESPONSE_TIME = 10.0  # how much longer the connection or the response of a slow member may take
LAST_RESPONSE_TIME = 0.5  # for a response that is on its way when a wait ends or is cancelled
ELECTION_TIME = 4.0  # how long the end of a block waits for a leader to confirm the release
KEEP_ALIVE_MAX = 2.0  # between two keep-alives of a long session; they also find a new leader
ADDRESS_TIME = 5.0  # how long the addresses of a host name are reused
CHECK_EVERY = 0.1

_Function = TypeVar("_Function", bound=Callable[..., Any])
_log = logging.getLogger(__name__)


# Part 1: what you call.


class LockError(Exception):
    """The lock was not granted. The two subclasses are worth a retry. Any other is a rejected request, such
    as a wrong token.
    """


class LockTimeout(LockError):
    """The lock was held, or others were ahead in its queue, for the whole wait. The message names the holder
    if it is in this process. That can be the caller itself, because locks are not reentrant.
    """


class LockUnavailable(LockError):
    """No leader responded in time, or the cluster is at one of its limits. Retry later."""


class LockLost(Exception):
    """The block or decorated call has run to its end, but its lock was lost meanwhile. Another holder may
    have run at the same time, so check the work's effects.

    This is not a LockError, because a handler that retries after a LockError would repeat the work.
    """


class LockClient:
    """Takes locks at the cluster's members in `urls`: a list, or one text with commas.

    The client finds the leader. If a request gets no response, the client repeats it with the same ids, so it
    counts once. It also repeats a waiting request every 2 seconds over a new connection, in case a firewall
    has dropped the old one. The URL of one TCP load balancer is enough. Give it a health check, so that it
    stops choosing a member that hangs.

    The client needs one connection for each block that waits or holds, and about 80 more. The waiters take
    turns with those 80, and a holder never waits behind them. With hundreds of waiters for different locks,
    repeats are therefore rarer, and their keep-alives can be late. A waiter whose session expires starts
    again at the end of the queue, so choose a longer `ttl`: 15 seconds for 1,000 waiters, and more with far
    members or a load balancer.

    `ttl` is how long a lock outlives a process that has died or is paused: 0.5 to 300 seconds. `token` is the
    cluster's client token, if it has one. `label` names this client in `lockctl list`.

    Far members need no setting, only time. Make `ttl` and `wait` at least 5 seconds and 30 round trips: 10
    seconds for 300 ms. With less, a change of leader can cost you the lock.

    Create one client when your module is imported. It also works in each forked worker, as with
    `gunicorn --preload`. A lock that the parent holds during the fork stays with the parent: the child
    neither releases it nor keeps it alive.

    The members speak plain HTTP. For TLS, put a proxy in front of each member, and list the https URLs of all
    proxies: a member knows only the leader's plain address, which a client with TLS never uses. Let the
    proxies wait for a response for longer than your `wait`. The client checks each certificate and its host
    name. To trust other certificates than the system's, pass
    `ssl_context=ssl.create_default_context(cafile="our-ca.pem")`.
    """

    def __init__(
        self,
        urls: str | list[str],
        *,
        ttl: float = 5.0,
        token: str | None = None,
        label: str = "",
        ssl_context: ssl.SSLContext | None = None,
    ) -> None:
        nodes = [_Node.parse(url) for url in (urls.split(",") if isinstance(urls, str) else urls)]
        # A short session needs time to repeat a keep-alive before it ends.
        response_time = min(RESPONSE_TIME, max(ttl, TTL_MIN) / 4)
        self._cluster = _Cluster(nodes, (token or "").strip(), ssl_context, response_time)
        self._ttl = ttl
        self._label = label
        self._token_floor = 0
        # Above TOKEN_FLOOR_MAX. It is stored separately, so that its rejection keeps the floor of other rows.
        self._high_floor = 0

    def lock(self, *names: str, wait: float = 10.0) -> "Lock":
        """Holds all of `names` during a `with` block, an `async with` block, or each call of a decorated
        function. This call alone acquires nothing.

        Waits up to `wait` seconds for them, at most 60, or raises a LockError. Choose 5 seconds or more to
        outlast the election of a new leader. If the members do not respond, the error can come about half a
        second later, and a wait below one second counts as one second. Members that were slow before get more
        time: four times that of their last response.

        In an event loop, as with FastAPI, write `async with` or decorate an `async def`. Other tasks then run
        during the wait, and a cancelled task leaves the queue or releases the locks. The blocking forms raise
        a RuntimeError there, because they would also stop the task that holds the lock.

        Fencing needs the `with` or `async with` form, because a decorated function cannot see its grant. The
        decorator refuses a function with `yield`, whose body runs after the call. Take the lock inside such a
        function.

        If the locks were lost, as `Grant.is_lost` defines it, the end of the block or call raises LockLost.
        It only logs the loss if the body has raised its own exception, or handles a loss itself: it has read
        `grant.fencing_token`, or called `is_lost` or `wait_until_lost`. A slow or failed release is no loss.
        """
        kind = _BareDecorator if names and inspect.isroutine(names[0]) else Lock
        return kind(self, names, wait)

    def raise_token_floor(self, token: int) -> None:
        """Makes later tokens higher than the one that your database has stored, also if the cluster has lost
        its data.

        Sends no request, so async code can call it, too.

        The cluster rejects a token above 2**61, unless its own have reached it. The client then logs a
        warning and drops that floor, so that one damaged row does not block other locks.
        """
        with _background().mutex:
            if token <= TOKEN_FLOOR_MAX:
                self._token_floor = max(self._token_floor, token)
            else:
                self._high_floor = max(self._high_floor, token)


class Lock:
    """The result of `LockClient.lock`. It serves one block, or decorates functions."""

    def __init__(self, client: LockClient, names: tuple[str, ...], wait: float) -> None:
        self._client = client
        self._names = names
        self._wait = wait
        self._used = threading.Lock()

    def __enter__(self) -> "Grant":
        _refuse_in_event_loop("`with locks.lock(...)`", "`async with locks.lock(...)`")
        self._request = self._new_request()
        try:
            self._request.start()
            return self._request.result()
        except BaseException:
            self._request.release()
            raise

    def __exit__(self, kind: type[BaseException] | None = None, *_: object) -> None:
        closed = self._request.end_block(has_raised=kind is not None)
        if closed and not _callers_loop():
            concurrent.futures.wait([closed], ELECTION_TIME)

    async def __aenter__(self) -> "Grant":
        self._request = self._new_request()
        try:
            self._request.start()
            await _wait_for_future(self._request.grant, None)
            return self._request.result()
        except BaseException:
            self._request.release()
            raise

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        # The release begins before the first `await`, so a further cancellation only ends the wait for its
        # confirmation.
        closed = self._request.end_block(has_raised=kind is not None, is_destroyed=kind is GeneratorExit)
        if closed and kind is not GeneratorExit:  # a coroutine that is being destroyed cannot wait
            await _wait_for_future(
                closed, LAST_RESPONSE_TIME if kind is asyncio.CancelledError else ELECTION_TIME
            )

    def __call__(self, function: _Function) -> _Function:
        too_late = (
            "this function does its work after the call has returned, so the decorator would protect "
            "nothing; "
            "write `with locks.lock(...)` or `async with locks.lock(...)` inside it"
        )
        if _has_yield(function):
            raise TypeError(too_late)

        async def locked_async(*args: Any, **kwargs: Any) -> Any:
            async with Lock(self._client, self._names, self._wait):
                result = await function(*args, **kwargs)
                if _hides_yield(function, result):
                    raise TypeError(too_late)
                return result

        def locked(*args: Any, **kwargs: Any) -> Any:
            _refuse_in_event_loop("`@locks.lock(...)` on a plain `def`", "it directly above an `async def`")
            with Lock(self._client, self._names, self._wait):
                result = function(*args, **kwargs)
                # Inside the block, so that no LockLost says that this work has run.
                hides_async_def = inspect.iscoroutine(result) or inspect.isasyncgen(result)
                if hides_async_def or _hides_yield(function, result):
                    raise TypeError(too_late)
                return result

        return cast(
            _Function,
            functools.wraps(function)(locked_async if inspect.iscoroutinefunction(function) else locked),
        )

    if not TYPE_CHECKING:  # a type checker would otherwise accept every attribute

        def __getattr__(self, name: str) -> NoReturn:
            raise AttributeError(
                f"the result of `locks.lock(...)` has no attribute {name!r}; write `with locks.lock(...) as "
                "grant:`, which acquires the locks, returns the grant, and releases them after the block"
            )

    def _new_request(self) -> "_Request":
        if self._wait is None:
            raise TypeError(f"the wait must be 0 to {WAIT_MAX:g} seconds, not None; to wait longer, retry")
        if not 0 <= self._wait <= WAIT_MAX:
            raise ValueError(f"the wait must be 0 to {WAIT_MAX:g} seconds, not {self._wait}")
        if not all(isinstance(name, str) for name in self._names):
            given = ", ".join(map(repr, self._names))
            raise TypeError(f'give each name as its own string, as in lock("a", "b", wait=10); got {given}')
        if not self._used.acquire(blocking=False):
            raise RuntimeError(
                "this result of `locks.lock(...)` was used before; call it again for each block"
            )
        return _Request(self._client, self._names, self._wait, owner=self)


class _BareDecorator(Lock):
    """Takes the place of a function under `@locks.lock` without names. A `Lock` would decorate the first
    argument of each call, and never run the function.
    """

    def __call__(self, *_: object, **__: object) -> NoReturn:
        raise TypeError('`@locks.lock` needs the name of a lock, as in `@locks.lock("stock")`')


class Grant:
    """Locks that are held. The process can be paused after any check, so only the fencing token protects your
    data.

    A background thread keeps the locks alive. Their loss does not interrupt the block: ask `is_lost`, which
    sends no request, or call `wait_until_lost`. In an event loop, await `wait_until_lost_async` instead.

    Code that uses any of these, or reads `fencing_token`, must handle a loss itself, and gets no LockLost.
    """

    def __init__(self, fencing_token: int, session: "_Session") -> None:
        self._fencing_token = fencing_token
        self._session = session
        self._caller_handles_loss = False

    @property
    def fencing_token(self) -> int:
        """Grows with each grant. Send it with each write, so that the database can reject a stale one."""
        self._caller_handles_loss = True
        return self._fencing_token

    def is_lost(self) -> bool:
        """Is true before another client can get the locks, with two exceptions that only the next keep-alive
        shows.

        These are an administrator's break, and a cluster that has lost its data. In a forked child, the
        parent's grants are lost.
        """
        self._caller_handles_loss = True
        return self._session.has_ended()

    def wait_until_lost(self, timeout: float | None = None) -> bool:
        """Sleeps until the locks are lost, or for `timeout` seconds. Returns whether they are lost."""
        if timeout != 0:
            _refuse_in_event_loop("`grant.wait_until_lost()`", "`await grant.wait_until_lost_async()`")
        self._caller_handles_loss = True
        until = math.inf if timeout is None else _now() + timeout
        while seconds := self._session.time_to_next_check(until):
            time.sleep(seconds)
        return self.is_lost()

    async def wait_until_lost_async(self, timeout: float | None = None) -> bool:
        """Does the same as `wait_until_lost`, while other tasks run."""
        self._caller_handles_loss = True
        until = math.inf if timeout is None else _now() + timeout
        while seconds := self._session.time_to_next_check(until):
            await asyncio.sleep(seconds)
        return self.is_lost()


def _has_yield(function: object) -> bool:
    return inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)


def _hides_yield(function: Callable[..., Any], result: object) -> bool:
    """Is true if `function` wraps a function with `yield`, whose body will run only when `result` is used."""
    if not _has_yield(inspect.unwrap(function)):
        return False
    if inspect.isgenerator(result) and result.gi_code.co_name == "<genexpr>":
        # The wrapper may have collected all items already, as in `(item for item in list(items()))`.
        return any(map(inspect.isgenerator, inspect.getgeneratorlocals(result).values()))
    return isinstance(
        result, (Generator, AsyncGenerator, AbstractContextManager, AbstractAsyncContextManager)
    )


def _refuse_in_event_loop(blocking: str, instead: str) -> None:
    if _callers_loop():
        raise RuntimeError(
            f"{blocking} would stop all tasks of this event loop; write {instead}, "
            "or call your function with `await asyncio.to_thread(...)`"
        )


def _callers_loop() -> asyncio.AbstractEventLoop | None:
    with suppress(RuntimeError):
        return asyncio.get_running_loop()
    return None


# Part 2: the protocol. Its coroutines run on the background thread.


class _Request:
    """The work for one block: waits for its turn in this client, and then for the grant. Ends when its
    session is closed.
    """

    def __init__(self, client: LockClient, names: tuple[str, ...], wait: float, owner: Lock) -> None:
        self.client = client
        self.names = names
        self.wait_until = _now() + wait
        self.retry_until = _now() + max(wait, RESPONSE_TIME)
        self.grant: Future[Grant] = Future()
        self.rejected_floor = 0
        self._owner = weakref.ref(owner)
        self._owners_loop = _callers_loop()
        # Weak references, so that a dropped task still releases its locks.
        thread = threading.current_thread()
        task = asyncio.current_task() if self._owners_loop else None
        self._thread = weakref.ref(thread)
        self._caller = weakref.ref(task or thread)
        self._caller_name = f"task {task.get_name()!r}" if task else f"thread {thread.name!r}"
        self._background = _background()
        self._released_at = math.inf
        self._has_turn: asyncio.Event | None = None
        self._session: _Session | None = None
        self._closed: Future[None] | None = None

    def start(self) -> None:
        self._closed = asyncio.run_coroutine_threadsafe(self._run(), self._background.loop())

    def result(self) -> Grant:
        """Waits for the grant. Logs a rejected floor on the caller's thread, as `end_block` does a loss."""
        try:
            return self.grant.result()
        finally:
            if self.rejected_floor:
                _log.warning(
                    "the lock cluster rejected the token floor %d, which is above 2**61, so it is ignored: "
                    "repair the row with this token",
                    self.rejected_floor,
                )

    def release(self) -> Future[None] | None:
        """Ends the wait or releases the locks, and returns at once. The result, if any, completes when the
        session is closed.
        """
        self._released_at = _now()
        # A forked child leaves the locks to its parent.
        if self._closed is None or self._background is not _background():
            return None
        self._background.finish_before_exit(self._closed)
        self._background.loop().call_soon_threadsafe(self._wake)
        return self._closed

    def end_block(self, has_raised: bool, is_destroyed: bool = False) -> Future[None] | None:
        """Does the same as `release`. If the locks were lost before, raises LockLost or logs the loss.

        Runs on the caller's thread, because a slow log handler on the background thread would delay all
        keep-alives.
        """
        # A grant also counts as lost after its release, and once its coroutine or generator is dropped. No
        # code runs without the locks in these cases.
        is_dropped = self._owner() is None or (is_destroyed and self.is_abandoned())
        is_running = self._released_at == math.inf and not is_dropped
        was_lost = is_running and self._session and self._session.has_ended()
        closed = self.release()
        # A forked child has nothing to close, and has lost nothing.
        if closed and was_lost and self.grant.done():
            grant = self.grant.result()
            loss = (
                f"the lock on {', '.join(self.names)} (fencing token {grant._fencing_token}) was lost before "
                "its release, so another holder may have run at the same time. Possible causes: a pause or "
                f"an outage that outlasted the session (ttl={self.client._ttl:g}), or an administrator's "
                "break"
            )
            if not has_raised and not grant._caller_handles_loss:
                raise LockLost(
                    f"{loss}. The work has run, so check its effects before you repeat it. To protect your "
                    "data, write `with locks.lock(...) as grant`, and let the database check "
                    "`grant.fencing_token`"
                )
            _log.warning("%s", loss)
        return closed

    def is_abandoned(self) -> bool:
        """Is true after the block, and if the end of the block will never run or belongs to the parent
        process.
        """
        if self._owners_loop and self._owners_loop.is_closed():
            return True
        return self._released_at < math.inf or self._owner() is None or self._background is not _background()

    def is_overdue(self) -> bool:
        # Even without a wait, a far client needs four responses: two from followers, the session and the grant.
        grace = max(LAST_RESPONSE_TIME, 4 * self.client._cluster.measured_time)
        return _now() > min(self.retry_until, self._released_at) + grace

    def timeout(self) -> LockTimeout:
        """Explains a wait that has ended. The cluster does not name the holder, but this process knows its
        own.

        A nested block is not refused earlier, because another thread or task may still end the outer one.
        """
        callers = (self._caller, self._thread)
        names = set(self.names)
        holders = [
            holder
            for holder in self._background.holders
            if (holder._caller in callers or not names.isdisjoint(holder.names))
            and holder.client._cluster.shares_a_member_with(self.client._cluster)
            and holder._session
            and not holder._session.has_ended()
        ]
        own = [holder for holder in holders if holder._caller in callers]
        blocking = [holder for holder in own + holders if not names.isdisjoint(holder.names)]
        reason = "another client, thread or task is the holder, or is ahead in the queue"
        if blocking:
            holder = blocking[0]
            held = ", ".join(name for name in holder.names if name in names)
            if holder in own:
                return LockTimeout(
                    f"the calling {holder._caller_name} has already acquired {held}, and has not released "
                    "it; locks are not reentrant. The holder may be an enclosing block or decorated call, "
                    "or an earlier job on a reused worker, as in a thread pool"
                )
            reason = f"the {holder._caller_name} of this process has acquired {held}, and has not released it"
        if own:
            reason += (
                f"; the calling {own[0]._caller_name} has also acquired {', '.join(own[0].names)}; "
                "if these blocks are nested, they can deadlock, so pass all names to one `locks.lock(...)`"
            )
        return LockTimeout(f"the wait for {', '.join(self.names)} timed out: {reason}")

    def _wake(self) -> None:
        if self._has_turn:
            self._has_turn.set()
        if self._session:
            self._session.end()

    async def _run(self) -> None:
        keepers = []
        try:
            async with self._turn():
                # If a session ends before the grant, a new one waits for the rest of the time.
                while not self.grant.done() and not self.is_abandoned():
                    session = self._session = _Session(self)
                    await session.open()
                    keepers.append(asyncio.create_task(session.keep_alive_and_close()))
                    try:
                        if (token := await session.acquire()) is not None:
                            self.grant.set_result(Grant(token, session))
                            self._background.holders.add(self)
                            await session.ended.wait()
                    finally:
                        self._background.holders.discard(self)
                        session.end()
        except Exception as error:
            self.grant.set_exception(error)
        await asyncio.gather(*keepers)

    @asynccontextmanager
    async def _turn(self) -> AsyncIterator[None]:
        """Most requests of a rush wait here. The keep-alives of hundreds of sessions would leave no time for
        the holder.
        """
        key = (self.client, frozenset(self.names))
        queue = self._background.queues.setdefault(key, [])
        # Created here, because in Python 3.9 an event belongs to the loop of the thread that creates it.
        self._has_turn = asyncio.Event()
        if self.is_abandoned():  # `_wake` may have run already
            self._has_turn.set()
        queue.append(self._has_turn)
        try:
            if len(queue) > SESSIONS_PER_LOCK and not await _wait_for_event(
                self._has_turn, self.wait_until - _now()
            ):
                if failure := self.client._cluster.failure:
                    raise _no_leader(failure)
                raise self.timeout()
            yield
        finally:
            queue.remove(self._has_turn)
            for has_turn in queue[:SESSIONS_PER_LOCK]:
                has_turn.set()
            if not queue:
                del self._background.queues[key]


class _Session:
    """Makes the four calls of the HTTP API: open, acquire, keep-alive and close."""

    def __init__(self, request: _Request) -> None:
        self.ended = asyncio.Event()
        self._wake = asyncio.Event()  # ends the pause between two keep-alives
        self._request = request
        self._cluster = request.client._cluster
        self._ttl = request.client._ttl
        self._path = f"/v1/sessions/{uuid.uuid4()}"
        self._renewed_at = -math.inf
        self._has_expired = False
        self._was_granted = False

    async def open(self) -> None:
        request = self._request
        client = self._request.client
        floor = client._high_floor or client._token_floor
        body = {"ttl_ms": round(self._ttl * 1000), "label": client._label, "token_floor": floor}
        # A cancellation does not stop this call at once: the close could overtake it, and the session would
        # stay open.
        response = await self._cluster.call(
            _Call("PUT", self._path, body, request.is_overdue, request.retry_until)
        )
        if response.status == 400 and floor > TOKEN_FLOOR_MAX and "token_floor" in str(response):
            client._high_floor = 0
            request.rejected_floor = floor
            return await self.open()
        if response.status not in (200, 201):
            raise response.error()
        self._renewed_at = response.sent_at

    async def acquire(self) -> int | None:
        """Returns the fencing token, or None if the session has ended or the cluster has dropped
        the request.
        """
        request = self._request
        asked_at = _now()
        wait = max(0.0, request.wait_until - asked_at)
        body = {"acquire_id": 1, "names": request.names, "wait_ms": round(wait * 1000)}
        path = f"{self._path}/acquisitions"
        try:
            response = await self._cluster.call(
                _Call(
                    "POST",
                    path,
                    body,
                    lambda: self.has_ended() or request.is_overdue(),
                    request.retry_until,
                    wait,
                )
            )
        except LockUnavailable:
            if _now() < request.retry_until:
                return None
            # A new leader counts the wait from the beginning, so it responds too late. The keep-alives show
            # that it works.
            if self._renewed_at > asked_at and not self._cluster.failure:
                raise request.timeout() from None
            raise
        if response.status == 201:
            self._was_granted = True
            return None if self.has_ended() else int(response.body["fencing_token"])
        if response.reason in ("lock-held", "lock-wait-timeout"):
            raise request.timeout()
        # A member releases an acquire whose connection has closed, and tells that to the retry.
        if response.reason in ("already-released", "session-expired"):
            return None
        raise response.error()

    async def keep_alive_and_close(self) -> None:
        with suppress(LockError):
            while not self.has_ended():
                if (seconds := self._time_to_keep_alive()) > 0:
                    self._wake.clear()
                    await _background().wait(
                        self._wake, seconds, lambda: self.has_ended() or self._time_to_keep_alive() <= 0
                    )
                    continue
                keep_alive = _Call(
                    "POST",
                    f"{self._path}/keep-alive",
                    {},
                    self.has_ended,
                    is_urgent=lambda: self._was_granted,
                )
                response = await self._cluster.call(keep_alive)
                if response.status != 200 or response.body.get("broken", True):
                    break
                self._renewed_at = response.sent_at
        # First tell the caller, then the cluster, which grants the locks to the next client at once.
        self.end()
        expired_at = _now() + self._ttl + ELECTION_TIME
        close = _Call(
            "DELETE", self._path, None, lambda: _now() > expired_at, is_urgent=lambda: self._was_granted
        )
        with suppress(LockError):
            await self._cluster.call(close)

    def end(self) -> None:
        self.ended.set()
        self._wake.set()

    def has_ended(self) -> bool:
        # Reads the clock itself: after a pause, the caller may run before the background thread.
        if self._time_left() <= 0:
            self._has_expired = True
        return self._has_expired or self.ended.is_set() or self._request.is_abandoned()

    def time_to_next_check(self, until: float) -> float:
        """Returns 0 when the session has ended, or the time `until` has come."""
        return 0 if self.has_ended() else max(0, min(CHECK_EVERY, until - _now(), self._time_left()))

    def _time_to_keep_alive(self) -> float:
        return self._renewed_at + min(self._ttl / 3, KEEP_ALIVE_MAX) - _now()

    def _time_left(self) -> float:
        # Counts from the sending, and the cluster from the arrival. The margin is for clocks with different
        # speeds.
        return self._renewed_at + self._ttl * 0.99 - _now()


# Part 3: HTTP, and the search for the leader.


class _Node(NamedTuple):
    scheme: str
    host: str
    port: int

    @staticmethod
    def parse(url: str) -> "_Node":
        with suppress(ValueError):
            parts = urlsplit(url.strip())
            if parts.scheme in ("http", "https") and parts.hostname and not parts.path.strip("/"):
                port = parts.port or (443 if parts.scheme == "https" else 80)
                return _Node(parts.scheme, parts.hostname.encode("idna").decode(), port)
        without_password = url.rpartition("@")[2]
        raise ValueError(
            f"the URL of a member is http://HOST:PORT or https://HOST:PORT, not {without_password!r}"
        )

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@dataclass(eq=False)
class _Call:
    method: str
    path: str
    body: object
    give_up: Callable[[], bool]  # also stops the wait for a response
    # A round through the members that ends after this time is the last, unless a try is open.
    retry_until: float = math.inf
    wait: float = 0  # how long the leader may keep the call in its queue
    is_urgent: Callable[[], bool] = lambda: False  # true for the calls of a holder
    # Those that are open, the oldest first.
    tries: dict[asyncio.Task[_Response], _Try] = field(default_factory=dict)
    begun: float = field(default_factory=time.monotonic)
    repeat_at: float = math.inf  # when the leader gets the call again, by `time.monotonic`
    may_be_balanced: bool = False  # a follower has named no leader that this client can reach
    # A try has made progress, or the call has got a slot.
    changed: asyncio.Event = field(default_factory=asyncio.Event)

    async def close(self, tries: list[asyncio.Task[_Response]]) -> None:
        """Returns when the connections of `tries` are closed, so that their slots can be used again."""
        for sending in tries:
            del self.tries[sending]
            sending.cancel()
        await asyncio.gather(*tries, return_exceptions=True)


@dataclass
class _Try:
    """One request to one member. A slow leader looks like a paused one, so the try stays open while other
    members are asked.
    """

    node: _Node
    due_at: float  # when the next member is asked, by `time.monotonic`
    active_at: float  # when the try began, and later when its request was sent, by `time.monotonic`
    is_sent: bool = False


@dataclass
class _Response:
    status: int
    body: dict[str, Any]
    sent_at: float

    @property
    def reason(self) -> str:
        """The end of an error's type, such as `not-leader`."""
        return str(self.body.get("type", "")).rpartition("/")[2]

    @property
    def is_final(self) -> bool:
        """Is false if another member may respond better. An error without a reason comes from another kind of
        server.
        """
        if self.status < 300 or self.reason == "lock-wait-timeout":
            return True
        return self.status < 500 and self.status != 421 and self.reason != ""

    def error(self) -> LockError:
        kind = LockUnavailable if self.status == 429 else LockError
        return kind(f"the lock cluster responded with {self}")

    def __str__(self) -> str:
        return _printable(f"{self.status} {self.reason}: {self.body.get('detail', '')}")


class _Slots:
    """Limits a number of connections. Calls get free slots in the order in which they have asked."""

    def __init__(self, size: int) -> None:
        self.queue: dict[_Call, None] = {}  # an ordered set
        self._size = size
        self._owners: list[_Call] = []  # one entry for each slot in use

    def claim(self, call: _Call, count: int) -> bool:
        """Sets how many slots `call` needs now. Returns whether it has them; if not, it is in the queue."""
        while self._owners.count(call) > count:
            self._owners.remove(call)
        if self._owners.count(call) < count:
            self.queue[call] = None
        else:
            self.queue.pop(call, None)
        while self.queue and len(self._owners) < self._size:
            first = next(iter(self.queue))
            del self.queue[first]
            self._owners.append(first)
            first.changed.set()
        return self._owners.count(call) == count


class _Connections:
    """Limits the connections of one client, so that waiters use up neither the process's files nor the
    background thread's time.

    A call needs a request slot, unless it comes from a holder, or is an acquire that already waits at a
    member. It also needs a spare slot for each connection beyond its first. Acquires with a wait have their
    own slots of both kinds: their repeats would take all spare slots, and a new leader keeps their places for
    only 5 seconds.
    """

    def __init__(self) -> None:
        self.probes: dict[_Node, asyncio.Task[None]] = {}
        self._opens = _Slots(REQUEST_SLOTS)
        self._requests = _Slots(REQUEST_SLOTS)
        self._spares = _Slots(SPARE_SLOTS)
        self._acquires = _Slots(REQUEST_SLOTS)
        self._acquire_spares = _Slots(ACQUIRE_SPARE_SLOTS)

    def spares(self, call: _Call) -> _Slots:
        return self._acquire_spares if call.wait else self._spares

    def claim(self, call: _Call, connections: int) -> bool:
        """Sets how many connections `call` needs now. Returns whether it may have them."""
        first = min(connections, 1)
        # New sessions join the queue a few at a time. Behind a thousand of them, the keep-alives of waiters
        # would be too late.
        if call.method == "PUT" and not self._opens.claim(call, first):
            return False
        if call.wait:
            is_sent = any(sent.is_sent for sent in call.tries.values())
            has_first = self._acquires.claim(call, 0 if is_sent else first)
        else:
            has_first = self._requests.claim(call, 0 if call.is_urgent() else first)
        has_others = self.spares(call).claim(call, connections - first)
        return has_first and has_others


class _Cluster:
    def __init__(
        self, nodes: list[_Node], token: str, tls: ssl.SSLContext | None, response_time: float
    ) -> None:
        if not nodes:
            raise ValueError("a lock client needs the URL of at least one member")
        if tls is None and any(node.scheme == "https" for node in nodes):
            tls = ssl.create_default_context()
        if tls and any(node.scheme == "http" for node in nodes):
            raise ValueError(
                "with TLS, every URL must begin with https://, or some requests would not be encrypted"
            )
        if not token.isprintable():
            raise ValueError(
                "the client token cannot be sent in an HTTP header, because it has a line break or another "
                "unprintable character; use a token of one line, such as one from `openssl rand -hex 32`"
            )
        self.failure = ""  # the last one since a leader has responded
        self.measured_time = 0.0  # of the last response to a request without a wait
        self._nodes = nodes
        self._leader = nodes[0]
        self._unreachable: set[_Node] = set()  # those whose last try got no response
        self._token = token
        self._tls = tls
        self._response_time = response_time

    def shares_a_member_with(self, other: _Cluster) -> bool:
        return any(node in other._nodes for node in self._nodes)

    async def call(self, call: _Call) -> _Response:
        """Sends the same request to one member after the other, until the leader responds to it."""
        try:
            while not call.give_up():
                if response := await self._ask_each_node(call):
                    return response
                if _now() > call.retry_until and not call.tries:
                    break
                await asyncio.sleep(random.uniform(0.05, 0.15))  # an election may be in progress
        finally:
            await call.close(list(call.tries))
            self._connections().claim(call, 0)
        raise _no_leader(self.failure or "no response")

    def _connections(self) -> _Connections:
        by_cluster = _background().connections
        if self not in by_cluster:
            by_cluster[self] = _Connections()
        return by_cluster[self]

    async def _ask_each_node(self, call: _Call) -> _Response | None:
        nodes = list(dict.fromkeys([self._leader, *random.sample(self._nodes, len(self._nodes))]))
        untrusted = 0
        for node in nodes:
            try:
                if (sending := await self._send_while_useful(node, call)) is None:
                    return None
                node = call.tries.pop(sending).node  # another one, if its response is late
                # Behind a load balancer, the other tries at this address may be at a member that hangs. Do
                # not wait for them.
                for sent in call.tries.values():
                    if sent.node == node:
                        sent.due_at = -math.inf
                response = sending.result()
            except (OSError, ValueError, asyncio.TimeoutError, http.client.HTTPException) as error:
                # The outcome is unknown. A retry is safe, because the cluster recognizes the ids.
                self.failure = f"{node}: {_printable(str(error)) or 'no response'}"
                untrusted += isinstance(error, ssl.SSLCertVerificationError)
                self._unreachable.add(node)
                continue
            self._unreachable.discard(node)
            if response.is_final:
                self._leader = node
                self.failure = ""
                return response
            leader = self._reachable_leader(response)
            if leader and leader not in nodes:
                nodes.append(leader)  # last, because a follower also names a leader that has died
            if response.status == 421 and not leader and len(nodes) < TRIES_PER_ROUND:
                # The address may be a load balancer, which passes the next connection to another member.
                call.may_be_balanced = True
                nodes.append(node)
                continue
            self.failure = f"{node} responded with {response}"
            if self._tls and response.reason == "not-leader":
                self.failure += "; with https, the client needs the URL of every member"
        if untrusted == len(nodes):
            raise LockError(
                f"no member has a trusted certificate; check the URLs, or pass `ssl_context` ({self.failure})"
            )
        return None

    def _reachable_leader(self, response: _Response) -> _Node | None:
        """Returns the leader that a follower names, if it is in our list. A new address is first tried in the
        background.
        """
        named = self._named_leader(response)
        if named is None or named in self._nodes:
            return named
        probes = self._connections().probes
        if named not in probes:
            probes[named] = asyncio.create_task(self._probe(named))
        return None

    async def _probe(self, node: _Node) -> None:
        """Adds `node` to our list if it accepts a connection. No call waits for that, because a firewall may
        drop the packets.
        """
        try:
            _, writer = await self._connect(node)
            writer.transport.abort()
            self._nodes.append(node)
        except (OSError, asyncio.TimeoutError):
            await asyncio.sleep(self._response_time)  # or each 421 would start a new probe
        finally:
            del self._connections().probes[node]

    def _named_leader(self, response: _Response) -> _Node | None:
        # A member names the address behind the TLS proxy. A request to it would show the token and the
        # session's id.
        leader = response.body.get("leader")
        url = leader.get("client_url") if isinstance(leader, dict) else None
        if not self._tls and isinstance(url, str) and url.startswith("http://"):
            with suppress(ValueError):
                return _Node.parse(url)
        return None

    async def _send_while_useful(self, node: _Node, call: _Call) -> asyncio.Task[_Response] | None:
        """Asks `node`, unless an open try there still has time. Returns the first try of the call that ends,
        at any member.
        """
        leader = self._leader
        current = next(
            (sent for sent in call.tries.values() if sent.node == node and sent.due_at > time.monotonic()),
            None,
        )
        was_urgent = call.is_urgent()

        def is_useful() -> bool:
            # A paused leader does not close its connections. So stop waiting when a keep-alive has found a
            # new leader. Also start again when a waiter has become the holder, because its call then needs no
            # request slot.
            return not call.give_up() and self._leader in (leader, node) and call.is_urgent() == was_urgent

        def is_late() -> bool:
            return current is not None and time.monotonic() >= current.due_at

        def has_work() -> bool:
            return not is_useful() or is_late() or bool(self._tries_to_close(call))

        while is_useful():
            await call.close(self._tries_to_close(call))
            # A firewall can forget a connection, and then drops its packets without an error. A new
            # connection still works.
            time_to_repeat = call.repeat_at - time.monotonic()
            if current and time_to_repeat > 0:
                self._connections().claim(call, len(call.tries))
            elif self._connections().claim(call, len(call.tries) + 1):
                started = self._start_try(self._leader if current else node, call)
                current = current or started
                continue
            if not any(sending.done() for sending in call.tries):
                call.changed.clear()
                timeout = time_to_repeat if time_to_repeat > 0 else math.inf
                await _background().wait(call.changed, timeout, has_work)
            for sending in call.tries:
                if sending.done():
                    return sending
            if is_late():
                raise asyncio.TimeoutError
        return None

    def _tries_to_close(self, call: _Call) -> list[asyncio.Task[_Response]]:
        """Chooses the tries that make room for new ones. While spare slots are free, most stay open for a
        late response.
        """
        tries = list(call.tries)
        if not tries or any(sending.done() for sending in tries):
            return []
        newest = call.tries[tries[-1]]
        has_had_time = time.monotonic() - newest.active_at >= max(self._response_time, 2 * self.measured_time)
        without_slot = self._connections().spares(call).queue
        if not call.wait:
            # The next try replaces this one. So a keep-alive gets a new connection, even if no slot becomes
            # free.
            return tries[-1:] if call in without_slot and has_had_time else []

        # An acquire leaves the queue when all its connections are closed. So one that has reached the leader
        # must stay open.
        if newest.node in self._unreachable:
            if call in without_slot and newest.node != self._leader:
                return tries[-1:]
        elif without_slot and newest.is_sent and has_had_time:
            return tries[:-1]  # a follower would have responded to the newest try by now
        # The first try and the two newest stay open, because any of them may have been lost on its way.
        at_same_node = [sending for sending in tries if call.tries[sending].node == newest.node]
        return at_same_node[1:-2]

    def _start_try(self, node: _Node, call: _Call) -> _Try:
        """Sends the call over a new connection. If `node` is the leader, also sets the time of the next
        repeat.
        """
        now = time.monotonic()
        if node == self._leader:
            call.repeat_at = now + self._time_between_repeats(call)
        started = _Try(node, due_at=now + self._response_time, active_at=now)
        sending = asyncio.create_task(self._send(started, call))
        sending.add_done_callback(lambda _: call.changed.set())
        call.tries[sending] = started
        return started

    def _time_between_repeats(self, call: _Call) -> float:
        if call.wait:
            # A waiting acquire is repeated half as often, because each repeat costs the cluster a write to
            # its log.
            wait_left = call.begun + call.wait - time.monotonic()
            return max(self._response_time, min(wait_left, 2 * self._response_time))
        if call.may_be_balanced:
            # A load balancer can choose a member that hangs several times in a row, so a keep-alive needs
            # more tries.
            return max(self._response_time / 4, min(2 * self.measured_time, self._response_time))
        return self._response_time

    async def _send(self, current: _Try, call: _Call) -> _Response:
        node = current.node
        begun = time.monotonic()
        body = "" if call.body is None else json.dumps(call.body)
        lines = [f"{call.method} {call.path} HTTP/1.1", f"Host: {node}", "Connection: close"]
        lines += ["Content-Type: application/json", f"Content-Length: {len(body)}"]
        if self._token:
            lines.append(f"Authorization: Bearer {self._token}")
        reader, writer = await self._connect(node)
        try:
            # Before Python 3.12, `asyncio.wait_for` can lose a cancellation.
            if asyncio.current_task() not in call.tries:
                raise asyncio.CancelledError
            sent_at = _now()
            current.due_at = time.monotonic() + call.wait + self._response_time
            writer.write("\r\n".join([*lines, "", body]).encode())  # members compare the token as UTF-8
            current.active_at = time.monotonic()
            current.is_sent = True
            if call.wait:
                call.changed.set()  # it can release its request slot now
            # Only the first byte may take as long as the wait. The rest has one limit, however slowly it
            # arrives.
            first = await asyncio.wait_for(
                reader.read(1), call.wait + self._response_time + LATE_RESPONSE_TIME
            )
            response = await asyncio.wait_for(_read_response(reader, first, sent_at), self._response_time)
            # A follower responds sooner than the leader, which needs a majority. So its response never lowers
            # the time.
            if not call.wait:
                self.measured_time = max(
                    time.monotonic() - begun, 0 if response.is_final else self.measured_time
                )
            return response
        finally:
            writer.transport.abort()

    async def _connect(self, node: _Node) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        failure: Exception = OSError("the host name was not found")
        addresses = await _background().addresses(node.host, LATE_RESPONSE_TIME)
        for address in addresses:
            extra_time = LATE_RESPONSE_TIME if address == addresses[-1] else 0
            opening = asyncio.open_connection(
                address, node.port, ssl=self._tls, server_hostname=node.host if self._tls else None
            )
            try:
                return await asyncio.wait_for(opening, self._response_time + extra_time)
            except ssl.SSLError:
                raise
            except (OSError, asyncio.TimeoutError) as error:
                failure = error
        raise failure


def _no_leader(failure: str) -> LockUnavailable:
    return LockUnavailable(f"no leader of the lock cluster responded in time ({failure})")


def _printable(text: str) -> str:
    return "".join(filter(str.isprintable, text))


async def _read_response(reader: asyncio.StreamReader, data: bytes, sent_at: float) -> _Response:
    """Reads what follows `data`, until `http.client` finds a whole response in it."""
    while len(data) <= RESPONSE_BYTES_MAX:
        more = await reader.read(RESPONSE_BYTES_MAX)
        data += more
        if b"\r\n\r\n" in data:
            response = http.client.HTTPResponse(cast(socket.socket, _Received(data)))
            response.begin()
            # A response without a length ends with its connection.
            if response.length is not None or response.chunked or not more:
                with suppress(http.client.IncompleteRead):
                    return _Response(response.status, _json_object(response), sent_at)
        if not more:
            raise ConnectionError("the connection was closed without a whole response")
    raise ValueError(f"the response has more than {RESPONSE_BYTES_MAX} bytes")


def _json_object(response: http.client.HTTPResponse) -> dict[str, Any]:
    with suppress(ValueError, RecursionError, OverflowError):
        if isinstance(body := json.loads(response.read() or "{}"), dict):
            return body
    raise ValueError(
        f"the response has the status {response.status}, and does not come from the lock cluster"
    )


@dataclass
class _Received:
    """Takes the place of the socket for `http.client`, which cannot wait for a real one without a thread."""

    data: bytes

    def makefile(self, _mode: str) -> io.BytesIO:
        return io.BytesIO(self.data)


# Part 4: the background thread.


class _Background:
    """All that a forked child must not take over from its parent: the thread with its event loop, the queues
    and the mutex.
    """

    def __init__(self) -> None:
        self.mutex = threading.RLock()
        self.queues: dict[tuple[LockClient, frozenset[str]], list[asyncio.Event]] = {}
        self.holders: set[_Request] = set()
        self.closing: set[Future[None]] = set()
        self.connections: weakref.WeakKeyDictionary[_Cluster, _Connections] = weakref.WeakKeyDictionary()
        self._conditions: dict[asyncio.Event, Callable[[], bool]] = {}
        self._checker: asyncio.Task[None] | None = None
        self._lookups: dict[str, Future[list[str]]] = {}
        self._loop: asyncio.AbstractEventLoop | None = None

    def loop(self) -> asyncio.AbstractEventLoop:
        with self.mutex:
            if self._loop is None:
                loop = asyncio.SelectorEventLoop(_Selector())
                threading.Thread(target=loop.run_forever, name="lock-client", daemon=True).start()
                self._loop = loop
            return self._loop

    def finish_before_exit(self, closed: Future[None]) -> None:
        self.closing.add(closed)
        closed.add_done_callback(self.closing.discard)

    async def wait(self, wake: asyncio.Event, timeout: float, condition: Callable[[], bool]) -> None:
        """Waits for `wake`. Sets it after `timeout`, or when `condition` has become true."""
        self._conditions[wake] = condition
        if self._checker is None or self._checker.done():
            self._checker = asyncio.create_task(self._check_conditions())
        timer = asyncio.get_running_loop().call_later(min(timeout, WAIT_MAX), wake.set)
        try:
            await wake.wait()
        finally:
            timer.cancel()
            del self._conditions[wake]

    async def _check_conditions(self) -> None:
        # One task checks for all. If a thousand waiters woke up to check for themselves, no time would be
        # left for requests.
        while self._conditions:
            await asyncio.sleep(CHECK_EVERY)
            for wake, condition in self._conditions.items():
                if condition():
                    wake.set()

    async def addresses(self, host: str, timeout: float) -> list[str]:
        """Uses one short-lived thread for each name. The threads of asyncio refuse work once the main thread
        has ended.
        """
        with suppress(ValueError):
            return [str(ipaddress.ip_address(host))]
        if host not in self._lookups:
            lookup: Future[list[str]] = Future()
            _thread.start_new_thread(self._look_up, (host, lookup))  # `Thread.start` would block the loop
            self._lookups[host] = lookup
        lookup = self._lookups[host]
        await _wait_for_future(lookup, timeout)
        return lookup.result() if lookup.done() else []

    def _look_up(self, host: str, lookup: Future[list[str]]) -> None:
        found = []
        with suppress(OSError, ValueError):
            found = [str(info[4][0]) for info in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)]
        lookup.set_result(found)
        loop = self.loop()
        loop.call_soon_threadsafe(loop.call_later, ADDRESS_TIME if found else 0, self._lookups.pop, host)


if sys.platform == "win32":
    _Selector = selectors.SelectSelector
else:

    class _Selector(selectors.PollSelector):
        """Uses poll, because a forked child would share an epoll object with its parent."""

        def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
            # Under gevent, your code runs on this thread meanwhile. If it saw our loop, Django would refuse
            # its queries.
            loop = asyncio.get_running_loop()
            process = os.getpid()
            asyncio._set_running_loop(None)
            try:
                return super().select(timeout)
            finally:
                # gevent's threads survive a fork; the child's copy must send nothing.
                while os.getpid() != process:
                    time.sleep(WAIT_MAX)
                asyncio._set_running_loop(loop)


_backgrounds: dict[int, _Background] = {}


def _background() -> _Background:
    # By process id, because a server that is written in C can fork without running the hooks of Python.
    return _backgrounds.get(os.getpid()) or _backgrounds.setdefault(os.getpid(), _Background())


if sys.platform != "win32":
    # A later child can get the id of a parent that has ended.
    os.register_at_fork(after_in_child=_backgrounds.clear)


@atexit.register
def _finish_releases() -> None:
    concurrent.futures.wait(_background().closing.copy(), LAST_RESPONSE_TIME)


async def _wait_for_future(future: Future[Any], timeout: float | None) -> None:
    """Waits for another thread. Unlike `asyncio.wrap_future`, it does not pass a cancellation on to that
    thread.
    """
    loop = asyncio.get_running_loop()
    done = asyncio.Event()

    def wake(_: object) -> None:
        with suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(done.set)

    future.add_done_callback(wake)
    # Not `asyncio.wait_for`: before Python 3.12, it can lose the caller's cancellation.
    timer = None if timeout is None else loop.call_later(timeout, done.set)
    try:
        await done.wait()
    finally:
        if timer:
            timer.cancel()


async def _wait_for_event(event: asyncio.Event, timeout: float) -> bool:
    with suppress(asyncio.TimeoutError):
        await asyncio.wait_for(event.wait(), timeout)
    return event.is_set()


def _now() -> float:
    # On Linux and macOS, `time.monotonic` stops while the machine sleeps. These clocks continue, like the
    # session's time in the cluster.
    clock = getattr(time, "CLOCK_MONOTONIC" if sys.platform == "darwin" else "CLOCK_BOOTTIME", None)
    return time.monotonic() if clock is None else time.clock_gettime(clock)
