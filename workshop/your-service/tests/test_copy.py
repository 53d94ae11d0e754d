"""The Python shop in a copy of its folder, outside the clone."""

import shutil
import subprocess
import sys

from examples import EXAMPLES
from servers import PACKAGE, PATIENCE, WithServers, free_port


class CopyTests(WithServers):
    def test_a_copy_of_the_shop_names_the_file_that_it_needs_and_starts_with_it(self) -> None:
        shop = shutil.copytree(EXAMPLES / "python", self.folder / "shop")
        command = [sys.executable, shop / "server.py", f"--port={free_port()}", f"--database={shop / 'db'}"]
        refused = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE)
        self.assertIn("Replace it with Last Ticket's lock-cluster/python/lock_client.py", refused.stderr)

        shutil.copy(PACKAGE / "lock_client.py", shop)
        self.start("shop", *command)
