"""Real lock nodes for the tests of the client, and for those in workshop/your-service.

`lock-node` and `openssl` must be on the PATH.
"""

import atexit
import http.client
import itertools
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path

PACKAGE = Path(__file__).resolve().parent.parent
PATIENCE = 60


def reserve_ports():
    """Yields ports in blocks of 100. As in Rust, the process that listens on the first port of a block
    owns the others.
    """
    # Below the ports that the system gives to connections, so that a killed server finds its port free again.
    for first in range(22000, 32000, 100):
        with suppress(OSError):
            atexit.register(socket.create_server(("127.0.0.1", first)).close)
            yield from range(first + 1, first + 100)


PORTS = reserve_ports()


def free_port():
    for port in PORTS:
        with socket.socket() as probe, suppress(OSError):
            probe.bind(("127.0.0.1", port))
            return port
    raise AssertionError("no port is free")


def until(condition, what):
    """Returns the first true result of `condition`. A server that does not respond counts as false."""
    deadline = time.monotonic() + PATIENCE
    while time.monotonic() < deadline:
        with suppress(OSError, http.client.HTTPException):
            if result := condition():
                return result
        time.sleep(0.02)
    raise AssertionError(f"waited {PATIENCE} s for {what}")


def request(port, method, path, body=None, headers=None, timeout=PATIENCE):
    data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=timeout)) as connection:
        connection.request(method, path, data, {"Content-Type": "application/json", **(headers or {})})
        response = connection.getresponse()
        text = response.read()
        return response.status, json.loads(text) if text.startswith(b"{") else text


class Process:
    def __init__(self, command, log, env):
        self.command, self.log_file, self.env = [str(word) for word in command], log, env
        self.start()

    def start(self):
        with open(self.log_file, "w") as log:
            self.process = subprocess.Popen(
                self.command, stdout=log, stderr=log, env={**os.environ, **self.env}
            )

    def wait_until_ready(self):
        until(
            lambda: "ready http" in self.log() or self.process.poll() is not None,
            f"the start of {self.command}",
        )
        assert self.process.poll() is None, self.log()

    def log(self):
        return self.log_file.read_text()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)
        self.wait_until_paused()

    def wait_until_paused(self):
        until(
            lambda: os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WNOHANG), "the pause of a process"
        )

    def resume(self):
        self.process.send_signal(signal.SIGCONT)


class WithServers(unittest.TestCase):
    """Each test has its own cluster, which needs a client token."""

    TOKEN = "a token for the tests"
    MEMBERS = (1, 2, 3)

    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)
        self.threads = ThreadPoolExecutor(64)
        self.addCleanup(self.threads.shutdown, cancel_futures=True)
        self.ports = {id: free_port() for id in self.MEMBERS}
        self.urls = [f"http://127.0.0.1:{port}" for port in self.ports.values()]
        self.env = {
            "LOCK_NODE_MEMBERS": " ".join(
                f"{id}=127.0.0.1:{free_port()},127.0.0.1:{p}" for id, p in self.ports.items()
            ),
            "LOCK_NODE_CLIENT_TOKEN": self.TOKEN,
            "LOCK_CLIENT_TOKEN": self.TOKEN,
            "LOCK_NODE_ADMIN_TOKEN": "admin",
        }
        self.members = {}

    def start(self, name, *command):
        process = Process(command, self.folder / f"{name}.log", self.env)
        self.addCleanup(process.kill)
        process.wait_until_ready()
        return process

    def member_flags(self, id):
        return ["--bootstrap", "--data-dir", self.folder / f"member-{id}"]

    def start_nodes(self, *ids):
        for id in ids:
            self.members[id] = self.start(f"node-{id}", "lock-node", "--id", id, *self.member_flags(id))

    def ask(self, id, path, method="GET", body=None):
        return request(self.ports[id], method, path, body, {"Authorization": "Bearer admin"}, timeout=1)

    def leader(self):
        """Returns the member that lists the locks. Only a leader with a majority does that."""
        ids = itertools.cycle(self.members)
        return until(lambda: self.ask(id := next(ids), "/v1/locks")[0] == 200 and id, "a leader")

    def locks(self):
        return until(
            lambda: (response := self.ask(self.leader(), "/v1/locks"))[0] == 200 and response[1], "the locks"
        )["locks"]

    def restart(self, id):
        self.members[id].start()
        self.members[id].wait_until_ready()
        until(lambda: self.ask(id, "/v1/cluster")[1]["leader"], "the member's return")

    def elect(self, wanted):
        """Makes this member the leader. Raft elects no member that lacks a committed entry, so the third one
        misses one.
        """
        deadline = time.monotonic() + 3 * PATIENCE
        while (leader := self.leader()) != wanted:
            self.assertLess(time.monotonic(), deadline, f"member {wanted} does not become the leader")
            (third,) = set(self.members) - {leader, wanted}
            self.members[third].kill()
            until(self.open_session, "a new entry in the log")
            self.members[leader].kill()
            self.restart(third)
            self.leader()
            self.restart(leader)

    def open_session(self):
        return self.ask(self.leader(), f"/v1/sessions/{uuid.uuid4()}", "PUT", {"ttl_ms": 5000})[0] in (
            200,
            201,
        )


sys.path.insert(0, str(PACKAGE))
