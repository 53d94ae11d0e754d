"""An interactive shell on a pseudo-terminal, into which blocks are pasted as on a Mac.

zsh receives a whole block before it runs the first line ("bracketed paste"). bash 3.2 cannot do that, so bash
receives the lines as if they were typed. The output goes to a file, where it is not mixed with the echo of
the pasted text.
"""

import os
import pty
import select
import shlex
import signal
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

COMMANDS = {"zsh": ["zsh", "-f", "-i"], "bash": ["bash", "--norc", "--noediting", "-i"]}
STOP_SECONDS = 60

SETUP = """
unset HISTFILE PROMPT_COMMAND
PS1= PS2= check_failures=
trap 'check_failures="$check_failures $?"' ERR
check_end() {{ echo "$check_failures" >{ended}; check_failures=; }}
exec >>{output} 2>&1
"""


class Outcome(NamedTuple):
    output: str
    failures: list[str]  # the exit statuses other than 0
    has_ended: bool  # the shell is ready for the next block


class Terminal:
    def __init__(self, shell: str, folder: Path, work: Path, setup: str) -> None:
        """Starts the shell in `folder`, and runs the commands of `setup`. Keeps its own files in `work`."""
        self.shell = shell
        self.output = work / "output"
        self.ended = work / "ended"
        self.keyboard, device = pty.openpty()
        self.process = subprocess.Popen(
            ["setsid", "--ctty", *COMMANDS[shell]],
            stdin=device,
            stdout=device,
            stderr=device,
            cwd=folder,
            env={**os.environ, "TERM": "xterm"},
        )
        os.close(device)
        self.paste(
            setup + SETUP.format(ended=shlex.quote(str(self.ended)), output=shlex.quote(str(self.output))),
            STOP_SECONDS,
        )

    def paste(self, code: str, seconds: float) -> Outcome:
        self.output.write_text("")
        self.ended.write_text("")
        keys = f"\x1b[200~{code}\x1b[201~\n" if self.shell == "zsh" else code
        # If a command reads the terminal, it takes this last line, too. Then the block does not end.
        os.write(self.keyboard, f"{keys}check_end\n".encode())
        deadline = time.monotonic() + seconds
        while (
            not (ended := self.ended.read_text())
            and self.process.poll() is None
            and time.monotonic() < deadline
        ):
            self.discard_echo()
        return Outcome(self.output.read_text(errors="replace"), ended.split(), bool(ended))

    def discard_echo(self) -> None:
        if select.select([self.keyboard], [], [], 0.02)[0]:
            with suppress(OSError):  # the shell has ended
                os.read(self.keyboard, 65536)

    def close(self) -> None:
        """Ends the shell and its programs, and waits until their ports are free."""
        self.signal_all(signal.SIGTERM)
        self.signal_all(signal.SIGCONT)
        self.process.kill()  # an interactive shell ignores SIGTERM
        deadline = time.monotonic() + STOP_SECONDS
        while self.signal_all(0 if time.monotonic() < deadline else signal.SIGKILL):
            time.sleep(0.05)
        self.process.wait()
        os.close(self.keyboard)

    def signal_all(self, number: int) -> bool:
        """Returns whether a process is left. Each job has its own process group, but all are in the session
        of the shell.
        """
        found = False
        for process in map(int, filter(str.isdecimal, os.listdir("/proc"))):
            with suppress(OSError):
                if (
                    os.getsid(process) == self.process.pid
                    and ") Z " not in Path(f"/proc/{process}/stat").read_text()
                ):
                    os.kill(process, number)
                    found = True
        return found
