"""The Python lock client in a process that forks. The program is forking.py."""

import signal
import sys

from clients import WithClients
from servers import PACKAGE, PATIENCE, until


class ForkTests(WithClients):
    MEMBERS = (1,)

    def fork(self, ttl):
        self.env["PYTHONPATH"] = str(PACKAGE)
        url = self.urls[0].replace("127.0.0.1", "localhost")
        parent = self.start("parent", sys.executable, PACKAGE / "tests/forking.py", url, ttl)
        self.wait_for_a_waiter()
        self.token = self.locks()[0]["holder"]["fencing_token"]
        parent.process.send_signal(signal.SIGUSR1)
        until(lambda: "has left the block" in parent.log(), "the child")
        return parent

    def test_a_child_does_not_release_the_lock_of_its_parent_and_gets_it_later(self):
        parent = self.fork(ttl=300)
        self.assertEqual(self.locks()[0]["holder"]["fencing_token"], self.token)
        parent.process.send_signal(signal.SIGUSR1)
        self.assertEqual(parent.process.wait(PATIENCE), 0, parent.log())
        self.assertEqual(
            parent.log().splitlines()[1:], ["the child has left the block", "the child has had the lock"]
        )
        self.assert_nothing_is_left()

    def test_a_child_does_not_keep_the_lock_of_a_killed_parent_alive(self):
        parent = self.fork(ttl=3)
        parent.kill()
        until(lambda: "has had the lock" in parent.log(), "the child's grant")
        self.assert_nothing_is_left()
