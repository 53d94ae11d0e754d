#!/usr/bin/env python3
"""Times the verdict for each Python starter and solution, and checks that all runs print the same.

Ends with 1 if a verdict is wrong or differs, or if a failure takes over 3 s or a pass over 10 s.
"""

import argparse
import os
import shlex
import shutil
import statistics
import subprocess
import sys
import time
from pathlib import Path

PROGRAMS = Path(__file__).resolve().parent.parent / "workshop/exercises/python"


def measure(command: list[str], status: int, runs: int) -> tuple[list[float], bool]:
    """Returns the seconds of each run, and whether all had this status and the same output."""
    seconds = []
    results = []
    for _ in range(runs):
        start = time.monotonic()
        results.append(subprocess.run(command, capture_output=True, check=False))
        seconds.append(time.monotonic() - start)
    return seconds, all((run.returncode, run.stdout) == (status, results[0].stdout) for run in results)


def processor_seconds() -> float:
    """Returns the processor time of all children that have ended, with that of their own children."""
    times = os.times()
    return times.children_user + times.children_system


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="the path of last-ticket")
    parser.add_argument("--runs", type=int, default=3, help="runs of each program (default: 3)")
    parser.add_argument(
        "--python", default="python3", help="the command that starts Python (default: python3)"
    )
    parser.add_argument(
        "--busy", action="store_true", help="other work runs on this machine: ignore the times"
    )
    args = parser.parse_args()
    if not shutil.which(args.program):
        parser.error(f"{args.program} is not a program")
    if args.runs < 1:
        parser.error("--runs must be at least 1")

    os.environ["PYTHONDONTWRITEBYTECODE"] = "1"
    print(
        f"| program | median | slowest | mean processor time | {args.runs} runs |\n|---|---:|---:|---:|---|"
    )
    all_good = True
    for file in sorted(PROGRAMS.glob("0*.py"), key=lambda file: file.stem):
        status, limit = (0, 10) if file.stem.endswith("solution") else (1, 3)
        command = [args.program, "exercise", file.name[:2], "--", *shlex.split(args.python), str(file)]
        before = processor_seconds()
        seconds, is_right = measure(command, status, args.runs)
        times = [statistics.median(seconds), max(seconds), (processor_seconds() - before) / args.runs]
        is_quick = args.busy or max(seconds) <= limit
        result = ("the same" if is_right else "WRONG OR DIFFERENT") + ("" if is_quick else ", TOO SLOW")
        print(f"| {file.stem}", *(f"{it:.2f} s" for it in times), f"{result} |", sep=" | ", flush=True)
        all_good &= is_right and is_quick
    return 0 if all_good else 1


if __name__ == "__main__":
    sys.exit(main())
