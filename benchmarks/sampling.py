"""Measures sales per second in alternating rounds, for `lock-cost` and `lock-services`."""

import re
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

# What distinguishes the samples of one round.
Setup = TypeVar("Setup")


@dataclass(frozen=True)
class Sample:
    sales_per_s: float
    grants_per_sale: float


def measure(loadtest: Path, strategy: str, flags: Sequence[str]) -> Sample:
    """Runs `loadtest throughput` once. Ends the benchmark if a request fails."""
    command = [str(loadtest), "throughput", "--measure=sales", "--rounds=1", f"--strategies={strategy}"]
    # Another variable, such as LOADTEST_CLIENTS, could change the workload. This one selects the disk.
    variables = {"TMPDIR": tempfile.gettempdir()}
    result = subprocess.run([*command, *flags], env=variables, capture_output=True, text=True, check=False)
    output = result.stdout + result.stderr
    if result.returncode != 0 or "not counted" in result.stdout:
        raise SystemExit(f"{output}\nthe load test or some of its requests failed; is the machine idle?")
    sales = re.search(r"sales per second +(\d+)", result.stdout)
    grants = re.findall(r"grants per sale, \w+ +([\d.]+)", result.stdout)
    if not sales or (strategy != "atomic" and not grants):
        raise SystemExit(f"{output}\nthe load test did not print both sales and grants")
    return Sample(float(sales[1]), sum(map(float, grants)))


def alternate(
    setups: Sequence[Setup], rounds: int, sample: Callable[[Setup], Sample]
) -> dict[Setup, list[Sample]]:
    """Samples each setup once per round, and logs each sample. Every other round reverses the order."""
    samples: dict[Setup, list[Sample]] = {setup: [] for setup in setups}
    for number in range(1, rounds + 1):
        for setup in setups if number % 2 else setups[::-1]:
            samples[setup].append(sample(setup))
            print(f"round {number}/{rounds}: {setup} {samples[setup][-1]}", file=sys.stderr)
    return samples


def median(samples: Sequence[Sample]) -> Sample:
    return Sample(
        statistics.median(sample.sales_per_s for sample in samples),
        statistics.median(sample.grants_per_sale for sample in samples),
    )


def ratio(samples: Sequence[Sample], baseline: Sequence[Sample]) -> str:
    """Divides the sales within each round, so that a slow minute affects both sides. Returns the median
    ratio and the range.
    """
    ratios = [one.sales_per_s / other.sales_per_s for one, other in zip(samples, baseline, strict=True)]
    return f"{statistics.median(ratios):.2f} ({min(ratios):.2f}–{max(ratios):.2f})"
