"""Names the folder of the example shops, and puts `servers` of the Python client's tests on the path.

`lock-node`, `loadtest`, the Rust shop `my-shop` and the programs of requirements.txt must be on the PATH.
"""

import sys
from pathlib import Path

EXAMPLES = Path(__file__).resolve().parent.parent

sys.path.append(str(EXAMPLES.parent.parent / "lock-cluster/python/tests"))
