"""The Python lock client with a node that needs longer than the time of one try."""

import asyncio
import time
from typing import Any
from unittest.mock import patch

from clients import WithClients
from servers import PATIENCE

DELAY = 0.4


@patch("lock_client.RESPONSE_TIME", DELAY / 8)
class DistanceTests(WithClients):
    MEMBERS = (1,)

    def test_a_late_response_counts_from_the_sending_of_its_try(self) -> None:
        url, _ = self.proxy(loses_reply=lambda _: time.sleep(DELAY))
        client = self.client([url], ttl=300)
        with client.lock("door", wait=PATIENCE) as grant:
            self.assertLess(grant._session._time_left(), 300 * 0.99 - DELAY)

    def test_a_slow_connection_is_used_when_it_is_open(self) -> None:
        connect = asyncio.open_connection

        async def connect_slowly(
            *args: Any, **kwargs: Any
        ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
            await asyncio.sleep(DELAY)
            return await connect(*args, **kwargs)

        with patch("asyncio.open_connection", connect_slowly):
            self.assertEqual(self.take(self.client(ttl=300)), 1)
