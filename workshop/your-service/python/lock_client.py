"""Do not copy this file. The client is lock-cluster/python/lock_client.py.

This file loads the client from there, so that the example shop runs without an installation. It is not a
symbolic link, because Git for Windows would turn that into a text file.
"""

from pathlib import Path

_client = (Path(__file__).resolve().parent / "../../../lock-cluster/python/lock_client.py").resolve()
if not _client.is_file():
    raise ImportError(
        f"{__file__} is not the lock client, and works only inside the folder of Last Ticket. "
        "Replace it with Last Ticket's lock-cluster/python/lock_client.py."
    )

# An `import lock_client` would find this file again.
__file__ = str(_client)
exec(compile(_client.read_bytes(), __file__, "exec"))
