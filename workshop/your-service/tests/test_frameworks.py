"""The Python lock client under gunicorn, with threads in a forked worker, and under uvicorn, with
`async with`.
"""

import json
import os
import re
import signal
from contextlib import suppress
from pathlib import Path

from examples import EXAMPLES
from servers import WithServers, until
from test_shops import WithShop


class Worker:
    """The process of a server that responds to the requests."""

    def __init__(self, server):
        self.log = server.log
        self.id = int(re.search(r"in process (\d+)\.", server.log())[1])

    def wait_until_paused(self):
        until(lambda: "T (stopped)" in Path(f"/proc/{self.id}/status").read_text(), "the pause of a worker")

    def resume(self):
        os.kill(self.id, signal.SIGCONT)

    def kill(self):
        with suppress(ProcessLookupError):
            os.kill(self.id, signal.SIGKILL)


class FrameworkTests(WithShop):
    def start_instance(self, id, flags, lock):
        self.env["SHOP_FLAGS"] = json.dumps(dict(zip(flags[::2], map(str, flags[1::2]))))
        self.env["PYTHONPATH"] = f"{EXAMPLES / 'python'}:{EXAMPLES / 'tests'}"
        server = self.start(f"shop-{id}", *self.COMMAND.format(port=self.shop_ports[id]).split())
        worker = Worker(server)
        if worker.id != server.process.pid:
            self.addCleanup(worker.kill)
            self.addCleanup(server.kill)  # runs first, or the master would start a new worker
        until(lambda: self.count(id), "the first response")
        return worker

    def test_each_seat_is_sold_once_with_a_paused_holder_and_a_killed_leader(self):
        self.start_nodes(1, 2, 3)
        self.open_shop(1, pause=("old", None))
        old, token = self.pause_holder(1, "old")
        self.assertEqual(self.buy(2, "new"), (201, {"id": 1}))
        self.resume_and_see_the_refusal(old, token)
        self.assertEqual(old.result()[0], 409)
        self.assertEqual(self.count(), {"sold": 1, "free": 0})

        self.sell_while_killing(self.leader())
        for shop in self.shops.values():
            self.assertNotIn("Traceback", shop.log())


class Gunicorn(FrameworkTests, WithServers):
    COMMAND = (
        "gunicorn apps:wsgi --config python:apps --preload --threads 16 --timeout 0 --bind 127.0.0.1:{port}"
    )


class Uvicorn(FrameworkTests, WithServers):
    COMMAND = "uvicorn apps:asgi --no-access-log --host 127.0.0.1 --port {port}"
