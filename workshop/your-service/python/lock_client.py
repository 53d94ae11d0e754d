"""A client of Last Ticket's lock cluster. Copy this file: it needs only the standard library of Python 3.10.

    locks = LockClient(["http://127.0.0.1:8501", "http://127.0.0.1:8502", "http://127.0.0.1:8503"])
    with locks.lock("report", wait=10) as grant:
        write_report(grant.fencing_token)  # the database must check the token

Each `with` block has its own session, and a thread that keeps it alive. So threads can share a client, and closing the
session cleans up after any error. If the close does not arrive, or the process dies, the session expires.
A lock is not reentrant: a second block with the same name waits for the first. After a fork, create a new client.
Python can raise Ctrl-C just before the end of a block begins. Then the lock is held until that exception is dropped.
"""

import http.client
import json
import math
import random
import socket
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit
from weakref import WeakValueDictionary

SESSIONS_PER_LOCK = 2  # of one client: the holder, and the next waiter

# All times are in seconds.
WAIT_MAX = 60.0  # the cluster's limit
ANSWER_TIME = 1.0  # for one node; then the next one is asked
ELECTION_TIME = 4.0  # how long after its wait an acquire still looks for a leader
KEEP_ALIVE_MAX = 2.0  # between two keep-alives of a long session; they also find a new leader
CHECK_EVERY = 0.1


class LockError(Exception):
    """The lock was not granted. The two subclasses are worth a retry. Any other is a rejected request, such as a wrong token."""


class LockTimeout(LockError):
    """Other clients or threads held the lock, or were ahead in the queue, for the whole wait."""


class LockUnavailable(LockError):
    """No leader answered in time, or the cluster is at one of its limits. Retry later."""


@dataclass
class _Answer:
    status: int
    body: dict[str, Any]
    sent_at: float

    @property
    def reason(self) -> str:
        """The end of an error's type, such as `not-leader`."""
        return str(self.body.get("type", "")).rpartition("/")[2]

    @property
    def is_final(self) -> bool:
        """Is false if another node may answer better. An error without a reason comes from another kind of server."""
        if self.status < 300 or self.reason == "lock-wait-timeout":
            return True
        return self.status < 500 and self.status != 421 and self.reason != ""

    def error(self) -> LockError:
        kind = LockUnavailable if self.status == 429 else LockError
        return kind(f"the lock cluster answered {self.status} {self.reason}: {self.body.get('detail', '')}")


class LockClient:
    """Takes locks at the nodes in `urls`: a list, or one text with commas.

    `ttl` is how long a lock outlives a process that has died or is paused: 0.5 to 300 seconds. `token` is the cluster's
    client token, if it has one. `label` names this client in `lockctl list`.
    """

    def __init__(self, urls: str | list[str], *, ttl: float = 5.0, token: str | None = None, label: str = "") -> None:
        self._nodes = [_address(url) for url in (urls.split(",") if isinstance(urls, str) else urls)]
        if not self._nodes:
            raise ValueError("a lock client needs the URL of at least one node")
        self._ttl = ttl
        self._label = label
        self._headers = {"Content-Type": "application/json"}
        if token:
            self._headers["Authorization"] = f"Bearer {token.strip()}"
        self._leader = self._nodes[0]  # only a hint, so threads may overwrite it
        self._token_floor = 0
        self._queues: WeakValueDictionary[frozenset[str], threading.Semaphore] = WeakValueDictionary()
        self._mutex = threading.Lock()

    @contextmanager
    def lock(self, *names: str, wait: float = 10.0) -> Iterator["Grant"]:
        """Holds all of `names` during a `with` block. Waits up to `wait` seconds for them, or raises a LockError."""
        if not 0 <= wait <= WAIT_MAX:
            raise ValueError(f"the wait must be 0 to {WAIT_MAX:g} seconds, not {wait}")
        if not all(isinstance(name, str) for name in names):
            raise TypeError('give each name as its own argument, as in lock("a", "b")')
        wait_until = _now() + wait
        with self._mutex:
            queue = self._queues.setdefault(frozenset(names), threading.Semaphore(SESSIONS_PER_LOCK))
        # Most threads of a rush wait here. The keep-alives of hundreds of sessions would leave no time for the holder.
        if not queue.acquire(timeout=wait):
            raise LockTimeout(f"other threads hold {', '.join(names)}, or wait for it")
        try:
            while True:
                with closing(_Session(self, wait_until + ELECTION_TIME)) as session:
                    token = session.acquire(names, wait_until)
                    if token is not None:
                        yield Grant(token, session)
                        return
                # The session has ended before the grant. A new one waits for the rest of the time.
        finally:
            queue.release()

    def raise_token_floor(self, token: int) -> None:
        """Makes later tokens higher than the one that your database has stored, also if the cluster has lost its data."""
        with self._mutex:
            self._token_floor = max(self._token_floor, token)

    def _call(self, method: str, path: str, body: object, give_up: Callable[[], bool], wait: float = 0) -> _Answer:
        """Sends the same request to one node after the other, until the leader answers it."""
        untried: list[tuple[str, int]] = []
        last = "no time was left"
        while not give_up():
            untried = untried or [self._leader, *random.sample(self._nodes, len(self._nodes))]
            node = untried[0]
            try:
                answer = self._send(node, method, path, body, give_up, wait)
                if answer.is_final:
                    self._leader = node
                    return answer
                last = f"{node[0]}:{node[1]} answered {answer.status} {answer.reason}: {answer.body.get('detail', '')}"
                # The leader may be missing from our list. It comes last, because a follower also names one that has died.
                if "leader" in answer.body and (named := _address(answer.body["leader"]["client_url"])) not in self._nodes:
                    self._nodes = [*self._nodes, named]
                    untried.append(named)
            except (OSError, http.client.HTTPException, ValueError) as error:
                # The outcome is unknown. A retry is safe, because the cluster recognizes the ids.
                last = f"{node[0]}:{node[1]}: {error}"
            untried = [other for other in untried if other != node]
            if not untried:
                time.sleep(random.uniform(0.05, 0.15))  # an election may be in progress
        raise LockUnavailable(f"no leader of the lock cluster answered in time ({last})")

    def _send(
        self, node: tuple[str, int], method: str, path: str, body: object, give_up: Callable[[], bool], wait: float
    ) -> _Answer:
        leader, sent_at = self._leader, _now()
        # A short session needs time to ask another node before it ends.
        answer_time = min(ANSWER_TIME, max(self._ttl / 4, 0.25))
        with closing(http.client.HTTPConnection(*node, timeout=answer_time)) as connection:
            connection.request(method, path, None if body is None else json.dumps(body).encode(), self._headers)
            # A paused leader does not close its connections. So stop waiting when a keep-alive has found a new leader.
            while not _is_readable(connection.sock):
                if give_up() or _now() > sent_at + wait + answer_time or self._leader not in (leader, node):
                    raise TimeoutError("no answer")
            connection.sock.settimeout(answer_time)
            response = connection.getresponse()
            return _Answer(response.status, json.loads(response.read() or "{}"), sent_at)


class Grant:
    """Locks that are held. The process can be paused after any check, so only the fencing token protects your data."""

    def __init__(self, fencing_token: int, session: "_Session") -> None:
        self.fencing_token = fencing_token
        self._session = session

    def is_lost(self) -> bool:
        """Is true before another client can get the locks, with two exceptions that only the next keep-alive shows.

        These are an administrator's break, and a cluster that has lost its data.
        """
        return self._session.has_ended()

    def wait_until_lost(self, timeout: float | None = None) -> bool:
        """Sleeps until the locks are lost, or for `timeout` seconds. Returns whether they are lost."""
        return self._session.sleep(math.inf if timeout is None else timeout)


class _Session:
    def __init__(self, client: LockClient, deadline: float) -> None:
        self._client = client
        self._deadline = deadline
        self._path = f"/v1/sessions/{uuid.uuid4()}"
        self._ended = threading.Event()
        body = {"ttl_ms": round(client._ttl * 1000), "label": client._label, "token_floor": client._token_floor}
        answer = client._call("PUT", self._path, body, lambda: _now() > deadline)
        if answer.status not in (200, 201):
            raise answer.error()
        self._extend(answer)
        self._thread = threading.Thread(target=self._keep_alive, name="lock-session", daemon=True)

    def acquire(self, names: tuple[str, ...], wait_until: float) -> int | None:
        """Returns the fencing token, or None if the session has ended or the cluster has dropped the request."""
        # Only here, where the caller closes the session after any exception. Otherwise Ctrl-C could leave the thread running.
        self._thread.start()
        wait = max(0.0, wait_until - _now())
        body = {"acquire_id": 1, "names": names, "wait_ms": round(wait * 1000)}
        try:
            answer = self._client._call(
                "POST", f"{self._path}/acquisitions", body, lambda: self.has_ended() or _now() > self._deadline, wait
            )
        except LockUnavailable:
            if _now() > self._deadline:
                raise
            return None
        if answer.status == 201:
            return None if self.has_ended() else int(answer.body["fencing_token"])
        if answer.reason in ("lock-held", "lock-wait-timeout"):
            raise LockTimeout(f"another client holds {', '.join(names)}")
        # A node releases an acquire whose connection has closed, and tells that to the retry.
        if answer.reason in ("already-released", "session-expired"):
            return None
        raise answer.error()

    def has_ended(self) -> bool:
        # Reads the clock itself: after a pause, the caller may run before the thread that keeps the session alive.
        if _now() >= self._ends_at:
            self._ended.set()
        return self._ended.is_set()

    def sleep(self, seconds: float) -> bool:
        """Returns early, with True, when the session ends."""
        until = _now() + seconds
        while not self.has_ended() and _now() < until:
            self._ended.wait(min(CHECK_EVERY, until - _now(), self._ends_at - _now()))
        return self.has_ended()

    def close(self) -> None:
        """Releases the locks. If the cluster does not answer soon, the thread continues to try."""
        self._ended.set()
        if self._thread.is_alive():
            self._thread.join(ELECTION_TIME)

    def _extend(self, answer: _Answer) -> None:
        # Counts from the sending, and the cluster from the arrival. The margin is for clocks with different speeds.
        self._ends_at = answer.sent_at + self._client._ttl * 0.99
        self._keep_alive_at = answer.sent_at + min(self._client._ttl / 3, KEEP_ALIVE_MAX)

    def _keep_alive(self) -> None:
        with suppress(LockUnavailable):
            while not self.sleep(self._keep_alive_at - _now()):
                answer = self._client._call("POST", f"{self._path}/keep-alive", {}, self.has_ended)
                if answer.status != 200 or answer.body["broken"]:
                    break
                self._extend(answer)
        # First tell the caller, then the cluster, which grants the locks to the next client at once.
        self._ended.set()
        expired_at = _now() + self._client._ttl + ELECTION_TIME
        with suppress(LockUnavailable):
            self._client._call("DELETE", self._path, None, lambda: _now() > expired_at)


def _address(url: str) -> tuple[str, int]:
    parts = urlsplit(url.strip())
    if parts.scheme != "http" or not parts.hostname or parts.path.strip("/"):
        raise ValueError(f"the URL of a lock node is http://HOST:PORT, not {url!r}")
    return parts.hostname, parts.port or 80


def _is_readable(connection: socket.socket) -> bool:
    connection.settimeout(CHECK_EVERY)
    with suppress(TimeoutError):
        connection.recv(1, socket.MSG_PEEK)
        return True
    return False


def _now() -> float:
    # On Linux, `monotonic` stops while the machine sleeps. The session's time in the cluster continues.
    clock = getattr(time, "CLOCK_BOOTTIME", None)
    return time.monotonic() if clock is None else time.clock_gettime(clock)
