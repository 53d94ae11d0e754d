"""Forks inside a block while threads wait for the same lock. Each SIGUSR1 lets the parent take its
next step.
"""

import gc
import os
import signal
import sys
import threading
import warnings

from lock_client import LockClient

warnings.simplefilter("ignore", DeprecationWarning)  # about a fork with threads
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
locks = LockClient(sys.argv[1], ttl=float(sys.argv[2]), token=os.environ["LOCK_CLIENT_TOKEN"])


def take(name):
    with locks.lock(name, wait=60):
        pass


with locks.lock("door", wait=60) as grant:
    for _ in range(3):
        threading.Thread(target=take, args=["door"]).start()
    print("ready http", flush=True)
    signal.sigwait([signal.SIGUSR1])
    if child := os.fork():
        signal.sigwait([signal.SIGUSR1])
    else:
        assert grant.is_lost()

if child:
    sys.exit(os.waitstatus_to_exitcode(os.wait()[1]))
gc.collect()
take("window")
print("the child has left the block", flush=True)
take("door")
print("the child has had the lock", flush=True)
