"""Checks which stages .ci/run chooses, when it installs programs, and that it notices a test that connects to
a server of the shell.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

FAKES = {"python3": "exit 1", "sudo": 'exec "$@"', "apt-get": 'echo "$@" >>"$0.log"'}


class Installing(unittest.TestCase):
    """The script gets a Python that lacks venv, and an apt-get that only records its calls."""

    def calls_of_apt(self, *flags, ci):
        with tempfile.TemporaryDirectory() as folder:
            for name, code in FAKES.items():
                Path(folder, name).write_text(f"#!/bin/sh\n{code}\n")
                Path(folder, name).chmod(0o755)
            log = Path(folder, "apt-get.log")
            log.touch()
            env = {**os.environ, "CI": ci, "PATH": f"{folder}:{os.environ['PATH']}"}
            run = subprocess.run(
                [Path(__file__).with_name("run"), *flags, "openapi"], env=env, capture_output=True, text=True
            )
            self.assertEqual(run.returncode, 1)
            self.assertIn("python3-venv (for openapi)", run.stderr)
            self.assertNotIn("===", run.stdout, "a stage has begun")
            return log.read_text()

    def test_it_only_lists_what_is_missing(self):
        for ci in ["", "0", "false"]:
            self.assertEqual(self.calls_of_apt(ci=ci), "")

    def test_it_installs_in_ci_or_when_asked(self):
        self.assertIn("python3-venv", self.calls_of_apt(ci="true"))
        self.assertIn("python3-venv", self.calls_of_apt("--install", ci=""))


class Sizes(unittest.TestCase):
    """A copy of the script gets an installer that prints THOROUGH and the stages, and ends the run."""

    ROOT = Path(__file__).resolve().parent.parent
    ALWAYS = frozenset({"lint", "docs", "compose", "page", "examples"})

    def chosen(self, *arguments, thorough=""):
        with tempfile.TemporaryDirectory() as folder:
            scripts = Path(folder, ".ci")
            scripts.mkdir()
            shutil.copy(self.ROOT / "README.md", folder)
            shutil.copy(self.ROOT / ".ci/run", scripts)
            (scripts / "install").write_text('#!/bin/sh\necho "THOROUGH=$THOROUGH" "$@"\nexit 1\n')
            (scripts / "install").chmod(0o755)
            env = {**os.environ, "CI": "true", "THOROUGH": thorough}
            run = subprocess.run([scripts / "run", *arguments], env=env, capture_output=True, text=True)
            return set(run.stdout.split()) if run.returncode == 1 else None

    def test_a_submission_does_not_run_the_thorough_tests(self):
        self.assertEqual(self.chosen(), self.ALWAYS | {"THOROUGH=", "quick", "safety"})

    def test_the_thorough_run_replaces_the_smaller_ones(self):
        self.assertEqual(self.chosen(thorough="Yes"), self.ALWAYS | {"THOROUGH=1", "test"})
        self.assertEqual(self.chosen("quick", "test", thorough="0"), {"THOROUGH=1", "test"})
        self.assertEqual(self.chosen("docs", thorough="1"), {"THOROUGH=1", "docs"})

    def test_an_unknown_stage_or_size_is_refused(self):
        self.assertIsNone(self.chosen("al"))
        self.assertIsNone(self.chosen(thorough="all"))

    def test_a_release_and_the_workflow_get_all_stages(self):
        more = {"test", "machines", "compare", "openapi", "your-service", "oscar", "clone", "go", "backups"}
        self.assertEqual(self.chosen("all"), self.ALWAYS | more | {"THOROUGH=1"})
        jobs = re.findall(r"- stages: ([a-z -]+)", (self.ROOT / ".github/workflows/ci.yml").read_text())
        self.assertLessEqual(self.ALWAYS | more, set(" ".join(jobs).split()))


class ForeignVariables(unittest.TestCase):
    def status_of(self, code):
        command = [Path(__file__).with_name("with-foreign-variables"), sys.executable, "-E", "-c", code]
        return subprocess.run(command, capture_output=True).returncode

    def test_it_passes_only_if_the_command_passes_without_a_connection(self):
        connect = (
            "import os, socket; socket.create_connection((os.environ['PGHOST'], int(os.environ['PGPORT'])))"
        )
        self.assertEqual(
            [self.status_of(code) for code in ["pass", "raise SystemExit(3)", connect]], [0, 1, 1]
        )


if __name__ == "__main__":
    unittest.main()
