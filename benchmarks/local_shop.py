"""Starts `last-ticket` for a benchmark, waits until it can sell, sends it requests, and stops it afterwards.

The shop gets free ports, and none of the caller's variables. Its log goes to the standard error as it is
written, so the reason for a failure is on the screen. Its standard output is shown only if the shop or the
benchmark fails.
"""

import json
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import IO, Any

# With port 0, the system chooses a free one.
INNER_PORTS = [
    "--gateway-port=0",
    "--checkout-ports=0,0",
    "--inventory-ports=0,0",
    "--billing-ports=0,0",
    "--lock-client-ports=0,0,0",
    "--lock-peer-ports=0,0,0",
]
READY_LINE = re.compile(r"^ready http://127\.0\.0\.1:(\d+)\D", re.MULTILINE)
READY_WITHIN_S = 120
STOP_WITHIN_S = 30

Headers = Mapping[str, str] | None


@dataclass(frozen=True)
class LocalShop:
    """The id of the shop's process, and the port of its box office on 127.0.0.1."""

    pid: int
    port: int


@contextmanager
def running(
    program: str | Path,
    variables: Mapping[str, str],
    data_dir: Path | None = None,
    port: int = 0,
    log: IO[bytes] | None = None,
) -> Iterator[LocalShop]:
    """Yields a shop that is ready. Without `data_dir`, its data is in a temporary folder. `log` replaces
    the standard error.
    """
    with tempfile.TemporaryDirectory() as folder:
        command = [
            str(program),
            f"--data-dir={data_dir or Path(folder, 'data')}",
            f"--port={port}",
            *INNER_PORTS,
        ]
        # A file, because a pipe that is not read would block the shop when it is full.
        output = Path(folder, "output")
        with output.open("w") as file:
            try:
                process = subprocess.Popen(command, env=variables, stdout=file, stderr=log)
            except OSError as error:
                raise SystemExit(f"cannot start {program}: {error.strerror}") from None
        try:
            yield LocalShop(process.pid, wait_until_ready(process, output))
        except (Exception, SystemExit):
            if text := output.read_text(errors="replace").strip():
                print(f"The shop has printed:\n{text}\n", file=sys.stderr)
            raise
        finally:
            stop(process)


def connect(port: int, timeout_s: float = 120) -> HTTPConnection:
    return HTTPConnection("127.0.0.1", port, timeout=timeout_s)


def request(
    connection: HTTPConnection, path: str, body: object = None, headers: Headers = None, method: str = ""
) -> tuple[int, Any]:
    """Returns the status and the body, parsed if it is JSON. Without a response, returns 0 and the error."""
    headers = {"Content-Type": "application/json", **(headers or {})}
    method = method or ("POST" if body else "GET")
    try:
        connection.request(method, path, json.dumps(body) if body else None, headers)
        response = connection.getresponse()
        text = response.read().decode()
    except (OSError, HTTPException) as error:
        connection.close()  # the next request reconnects
        return 0, str(error)
    return response.status, json.loads(text) if "json" in response.getheader("Content-Type", "") else text


def call(port: int, path: str, body: object = None, headers: Headers = None, method: str = "") -> Any:
    """Sends a request on a new connection, and returns the response's body. Exits unless it succeeds."""
    with closing(connect(port)) as connection:
        status, response = request(connection, path, body, headers, method)
    if not 200 <= status < 300:
        raise SystemExit(f"{path} has failed: {status or 'no response'}: {response}")
    return response


def wait_until_ready(process: subprocess.Popen[bytes], output: Path) -> int:
    """Returns the port of the box office. It reads the shop's own line, because another shop may respond on a
    port.
    """
    deadline = time.monotonic() + READY_WITHIN_S
    while not (ready := READY_LINE.search(output.read_text(errors="replace"))):
        if process.poll() is not None:
            raise SystemExit(f"the shop has exited with {process.returncode} before it was ready")
        if time.monotonic() > deadline:
            raise SystemExit(f"the shop was not ready within {READY_WITHIN_S} seconds")
        time.sleep(0.05)
    return int(ready[1])


def stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(STOP_WITHIN_S)
    except subprocess.TimeoutExpired:
        print(f"the shop has not stopped within {STOP_WITHIN_S} seconds, and is killed", file=sys.stderr)
        process.kill()
        process.wait()
