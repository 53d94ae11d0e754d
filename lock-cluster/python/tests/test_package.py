"""Each way to get the client, tried outside the clone in an empty virtual environment.

Needs git, and a Python with the packages of requirements.txt. The tests download nothing.
"""

import os
import shutil
import subprocess
import sys
import venv

from clients import WithClients
from servers import PACKAGE, PATIENCE

PROGRAM = """
import sys
from lock_client import LockClient

with LockClient(sys.argv[1], token=sys.argv[2]).lock("door", wait=60) as grant:
    print(grant.fencing_token)
"""


class PackageTests(WithClients):
    MEMBERS = (1,)

    def setUp(self) -> None:
        super().setUp()
        shutil.copytree(PACKAGE, self.folder / "clone/lock-cluster/python")
        venv.create(self.folder / "venv", symlinks=True)
        self.python = str(self.folder / "venv/bin/python")

    def test_the_client_from_a_wheel_takes_a_lock_and_has_types(self) -> None:
        self.pip("wheel", "./clone/lock-cluster/python")
        (wheel,) = self.folder.glob("*.whl")
        self.install(wheel.name)
        self.assert_that_it_takes_a_lock()

        mypy = [sys.executable, "-m", "mypy", "--strict", "--python-executable", self.python]
        report = self.output_of(*mypy, "-c", PROGRAM + "reveal_type(grant.fencing_token)")
        self.assertIn('Revealed type is "builtins.int"', report)

    def test_the_client_from_a_git_url_takes_a_lock(self) -> None:
        git = ["git", "-C", "clone", "-c", "user.name=test", "-c", "user.email=test@example.com"]
        self.output_of(*git, "init")
        self.output_of(*git, "add", ".")
        self.output_of(*git, "commit", "--message", "test")
        self.install(f"git+{self.folder.as_uri()}/clone#subdirectory=lock-cluster/python")
        self.assert_that_it_takes_a_lock()

    def test_a_copy_of_the_one_file_takes_a_lock(self) -> None:
        shutil.copy(PACKAGE / "lock_client.py", self.folder)
        self.assert_that_it_takes_a_lock()

    def assert_that_it_takes_a_lock(self) -> None:
        shutil.rmtree(self.folder / "clone")
        token = self.output_of(self.python, "-c", PROGRAM, self.urls[0], self.TOKEN)
        self.assertGreater(int(token), 0)

    def install(self, source: str) -> None:
        self.pip("install", "--ignore-installed", "--prefix", "venv", source)

    def pip(self, *arguments: str) -> None:
        self.output_of(sys.executable, "-m", "pip", *arguments, "--no-index", "--no-build-isolation")

    def output_of(self, *command: str) -> str:
        # No other variables, because PYTHONPATH or MYPYPATH could lead to the source.
        env = {"PATH": os.environ["PATH"], "HOME": str(self.folder)}
        result = subprocess.run(
            command, cwd=self.folder, env=env, capture_output=True, text=True, timeout=3 * PATIENCE
        )
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        return result.stdout
