"""Measures the CPU time, elapsed time and peak memory of a shop's work or of a command, for `growth`."""

import os
import re
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path


class NoResult(Exception):
    """The program did not do the job, so its cost means nothing."""


@dataclass(frozen=True)
class Cost:
    cpu_s: float
    elapsed_s: float
    peak_mb: float


def of_shop(
    pid: int, database_url: str | None, work: Callable[[], object], repeats: int, clients: int = 1
) -> Cost:
    """Returns the mean cost of `work`, which `clients` threads run `repeats` times in all. The CPU time includes
    PostgreSQL's processes for the shop's connections. The memory is the shop's peak since its start.
    """

    def time_work(_: int) -> float:
        started = time.monotonic()
        work()
        return time.monotonic() - started

    cpu_before = cpu_seconds([pid, *postgres_backends(database_url)])
    with ThreadPoolExecutor(clients) as pool:
        elapsed_s = sum(pool.map(time_work, range(repeats)))
    cpu_after = cpu_seconds([pid, *postgres_backends(database_url)])

    cpu_s = sum(seconds - cpu_before.get(process, 0) for process, seconds in cpu_after.items())
    return Cost(cpu_s / repeats, elapsed_s / repeats, peak_mb(pid))


def since_start(pid: int, database_url: str | None, started: float) -> Cost:
    """Returns the whole cost of a shop that was started at this monotonic time."""
    cpu_s = sum(cpu_seconds([pid, *postgres_backends(database_url)]).values())
    return Cost(cpu_s, time.monotonic() - started, peak_mb(pid))


def of_command(command: Sequence[str]) -> Cost:
    """Runs a command in an empty folder, without the caller's variables. It must succeed."""
    with tempfile.TemporaryDirectory() as folder, tempfile.TemporaryFile("w+") as output:
        started = time.monotonic()
        with subprocess.Popen(command, cwd=folder, env={}, stdout=output, stderr=output) as process:
            _, status, usage = os.wait4(process.pid, 0)
        elapsed_s = time.monotonic() - started
        if status != 0:
            output.seek(0)
            raise NoResult(output.read()[-2000:])
    return Cost(usage.ru_utime + usage.ru_stime, elapsed_s, usage.ru_maxrss / 1024)


def peak_mb(pid: int) -> float:
    (peak_kb,) = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(peak_kb) / 1024


def cpu_seconds(pids: Sequence[int]) -> dict[int, float]:
    """Omits a process that has exited."""
    seconds = {}
    for pid in pids:
        # The id that clock_getcpuclockid(3) returns. /proc counts only in steps of 10 ms.
        with suppress(OSError):
            seconds[pid] = time.clock_gettime((~pid << 3) | 2)
    return seconds


def postgres_backends(database_url: str | None) -> list[int]:
    """Finds them by their titles, which name the database, so other users of the server do not count."""
    if not database_url:
        return []
    name = database_url.rpartition("/")[2].encode()
    pids = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            title = path.read_bytes()
            if title.startswith(b"postgres:") and name in title:
                pids.append(int(path.parent.name))
    return pids
