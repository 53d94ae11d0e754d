"""The response `shutting-down` leaves the outcome unknown: the cluster may still grant the request.

Here a proxy gives that response in place of a grant.
"""

from unittest.mock import patch

from clients import WithClients

# `servers` puts its folder on the path.
from lock_client import LockUnavailable

SHUTTING_DOWN = (503, {"type": "/problems/shutting-down", "detail": "this member is stopping"})


@patch("lock_client.RESPONSE_TIME", 4)  # so that a busy machine has the time to send the acquire
class ShuttingDownTests(WithClients):
    MEMBERS = (1,)

    def stopping_member(self) -> str:
        url, _ = self.proxy(
            loses_reply=lambda seen: seen[-1][1].endswith("/acquisitions"), replacement=SHUTTING_DOWN
        )
        return url

    def test_the_client_gets_the_same_grant_from_the_next_member(self) -> None:
        client = self.client([self.stopping_member(), *self.urls], ttl=300)
        self.assertEqual(self.take(client), 1, "a request with new ids would get a later token")
        self.assert_nothing_is_left()

    def test_a_client_that_stops_retrying_releases_the_grant(self) -> None:
        client = self.client([self.stopping_member()], ttl=300)
        with self.assertRaises(LockUnavailable), client.lock("door", wait=0):
            self.fail("granted")
        self.assert_nothing_is_left()
        self.assertEqual(self.take(self.client()), 2, "token 1 was granted")
