"""The same tests for the Python shop and the Rust shop."""

import re
import shutil
import sqlite3
import subprocess
import sys
from concurrent.futures import as_completed
from contextlib import closing

from examples import EXAMPLES
from servers import PATIENCE, WithServers, free_port, request, until


class WithShop:
    def open_shop(self, seats, lock=True, pause=(None, None), safe=False):
        self.shop_ports = {1: free_port(), 2: free_port()}
        self.shops = {}
        for (id, port), buyer in zip(self.shop_ports.items(), pause):
            flags = [
                "--port",
                port,
                "--database",
                self.folder / "shop.db",
                *(["--pause", buyer] if buyer else []),
            ]
            if safe:
                flags += ["--safe"]
            if lock:
                flags += ["--lock", ",".join(self.urls)]
            self.shops[id] = self.start_instance(id, flags, lock)
        if lock:
            self.start_nodes(*(id for id in self.ports if id not in self.members))
            self.leader()
        if seats is not None:
            self.reset(seats)

    def reset(self, seats):
        self.assertEqual(
            request(self.shop_ports[1], "POST", "/reset", {"seats": seats}), (200, {"sold": 0, "free": seats})
        )

    def count(self, instance=2):
        return request(self.shop_ports[instance], "GET", "/tickets")[1]

    def buy(self, instance, buyer, key="key"):
        return request(
            self.shop_ports[instance], "POST", "/tickets", {"buyer": buyer}, {"Idempotency-Key": key}
        )

    def cancel(self, instance, buyer, key="key"):
        return request(
            self.shop_ports[instance], "POST", "/cancel", {"buyer": buyer}, {"Idempotency-Key": key}
        )

    def buy_until_known(self, number):
        """Repeats a purchase at both instances, as a buyer must after a 503 or without a response."""
        instances = iter([1 + number % 2, 2 - number % 2] * 10_000)
        return until(
            lambda: (response := self.buy(next(instances), f"buyer {number}"))[0] != 503 and response,
            "an outcome",
        )

    def race(self):
        urls = ",".join(f"http://127.0.0.1:{port}/tickets" for port in self.shop_ports.values())
        command = ["loadtest", "race", urls, "--seats", "10", "--buyers", "100"]
        return subprocess.run(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=3 * PATIENCE
        )

    def pause_holder(self, instance, buyer):
        """Returns the pending response and the token of a purchase that has read the stock, and has not written
        it.
        """
        response = self.threads.submit(self.buy, instance, buyer)
        self.shops[instance].wait_until_paused()
        return response, int(
            re.search(rf"paused before the write of .{buyer}. with token (\d+)", self.shops[instance].log())[
                1
            ]
        )

    def resume_and_see_the_refusal(self, response, token):
        self.shops[1].resume()
        refusal = rf"refused the late write of .old. with token {token}\n"
        until(lambda: re.search(refusal, self.shops[1].log()) or response.done(), "the late write")
        self.assertRegex(self.shops[1].log(), refusal, f"the late write was accepted: {self.count(1)}")

    def kill_and_restart_the_leader(self):
        """The restart is needed because a paused instance of the Rust shop is a missing member, too."""
        leader = self.leader()
        self.members[leader].kill()
        self.restart(leader)

    def sell_while_killing(self, leader):
        self.reset(20)
        # The leader dies after the first ticket, while other buyers wait for the lock. Some seats are surely
        # sold later.
        early = [self.threads.submit(self.buy_until_known, number) for number in range(15)]
        next(as_completed(early))
        self.members[leader].kill()
        responses = [
            *self.threads.map(self.buy_until_known, range(15, 30)),
            *(response.result() for response in early),
        ]
        self.assertEqual(sorted(status for status, _ in responses), [201] * 20 + [409] * 10)
        self.assertEqual(len({body["id"] for status, body in responses if status == 201}), 20)
        survivor = 2 if self.members[leader] is self.shops[1] else 1
        self.assertEqual(self.count(survivor), {"sold": 20, "free": 0})
        self.assertNotEqual(self.leader(), leader)


class ShopTests(WithShop):
    def test_loadtest_race_fails_without_the_lock(self):
        self.open_shop(10, lock=False)
        result = self.race()
        self.assertEqual(result.returncode, 1, result.stdout)
        self.assertIn("Oversold: your shop sold", result.stdout)
        self.assertGreater(self.count()["sold"], 10)

    def test_loadtest_race_passes_with_the_lock(self):
        self.open_shop(10)
        result = self.race()
        self.assertEqual(result.returncode, 0, result.stdout)
        self.assertIn("No oversell", result.stdout)
        self.assertEqual(self.count(), {"sold": 10, "free": 0})

    def test_loadtest_race_passes_with_the_database_alone(self):
        self.open_shop(10, lock=False, safe=True)
        result = self.race()
        self.assertEqual(result.returncode, 0, result.stdout)
        self.assertEqual(self.count(), {"sold": 10, "free": 0})

    def test_a_cancellation_returns_one_seat_and_no_late_request_takes_it(self):
        self.open_shop(1, lock=False, safe=True)
        self.assertEqual(
            [self.buy(1, "ana")[0], self.buy(1, "bo")[0], self.cancel(1, "bo")[0]], [201, 409, 404]
        )
        responses = list(self.threads.map(self.cancel, [1, 2] * 5, ["ana"] * 10))
        self.assertEqual(responses, [(200, {"status": "cancelled"})] * 10)
        self.assertEqual([self.buy(2, "ana")[0], self.buy(2, "bo")[0]], [410, 409])
        self.assertEqual(self.count(), {"sold": 0, "free": 1})
        self.assertEqual(self.buy(2, "bo", "another key")[0], 201)

    def test_a_holder_is_right_beside_a_sale_without_the_lock(self):
        self.open_shop(1, pause=("old", None))
        port = self.shop_ports[3] = free_port()
        self.start_instance(3, ["--port", port, "--database", self.folder / "shop.db", "--safe"], lock=False)
        old, _ = self.pause_holder(1, "old")
        self.assertEqual(self.buy(3, "ana")[0], 201)
        self.shops[1].resume()
        self.assertEqual(old.result()[0], 409)
        self.assertEqual(self.count(), {"sold": 1, "free": 0})

    def test_a_holder_does_not_overwrite_a_cancellation(self):
        self.open_shop(2, pause=("old", None))
        self.assertEqual(self.buy(2, "ana")[0], 201)
        old, _ = self.pause_holder(1, "old")
        self.assertEqual(self.cancel(2, "ana")[0], 200)
        self.shops[1].resume()
        self.assertEqual(old.result()[0], 201)
        self.assertEqual(self.count(), {"sold": 1, "free": 1})

    def test_a_file_without_the_table_of_purchases_keeps_its_tickets(self):
        with closing(sqlite3.connect(self.folder / "shop.db")) as db:
            db.executescript("""
                create table stock (id integer primary key, seats integer not null, token integer not null);
                create table ticket (id integer primary key autoincrement, buyer text not null, key text not null);
                insert into stock values (1, 0, 0); insert into ticket values (7, 'ana', 'key');""")
        self.open_shop(None, lock=False, safe=True)
        self.assertEqual(self.buy(1, "ana"), (201, {"id": 7}))
        self.assertEqual(self.cancel(2, "ana")[0], 200)
        self.assertEqual(self.count(), {"sold": 0, "free": 1})

    def test_without_the_lock_the_same_purchase_gets_two_tickets(self):
        self.open_shop(5, lock=False, pause=("ana", None))
        first = self.threads.submit(self.buy, 1, "ana")
        self.shops[1].wait_until_paused()
        self.assertEqual(self.buy(2, "ana"), (201, {"id": 1}))
        self.shops[1].resume()
        self.assertEqual(first.result(), (201, {"id": 2}))

    def test_the_same_purchase_gets_the_same_ticket_also_when_sold_out(self):
        self.open_shop(2)
        responses = list(self.threads.map(self.buy, [1, 2] * 5, ["ana"] * 10))
        self.assertEqual(responses, [(201, {"id": 1})] * 10)
        self.assertEqual(self.buy(1, "bo"), (201, {"id": 2}))
        self.assertEqual(self.buy(1, "ana", "another key")[0], 409)
        self.assertEqual(self.buy(2, "ana"), (201, {"id": 1}))

    def test_a_paused_holder_cannot_write_after_the_next_holder(self):
        self.open_shop(1, pause=("old", None))
        old, token = self.pause_holder(1, "old")
        self.kill_and_restart_the_leader()
        self.assertEqual(self.buy(2, "new"), (201, {"id": 1}))
        self.resume_and_see_the_refusal(old, token)
        self.assertEqual(old.result()[0], 409)
        self.assertEqual(self.count(), {"sold": 1, "free": 0})

    def test_a_paused_holder_cannot_write_between_the_read_and_the_write_of_the_next_holder(self):
        self.open_shop(1, pause=("old", "new"))
        old, token = self.pause_holder(1, "old")
        self.kill_and_restart_the_leader()
        new, new_token = self.pause_holder(2, "new")
        self.assertGreater(new_token, token)
        # Without this member and instance 2 there is no majority, so the old holder's retry cannot overtake
        # the new holder.
        for id, member in self.members.items():
            if member not in self.shops.values():
                member.pause()
        self.resume_and_see_the_refusal(old, token)
        self.assertEqual(self.count(1), {"sold": 0, "free": 1})
        self.shops[2].resume()
        until(lambda: self.count()["sold"], "the write of the new holder")
        for member in self.members.values():
            member.resume()
        self.assertEqual(new.result(), (201, {"id": 1}))
        self.assertEqual(old.result()[0], 409)
        self.assertEqual(self.count(), {"sold": 1, "free": 0})

    def test_each_seat_is_sold_once_whichever_leader_is_killed_during_the_sale(self):
        self.open_shop(0)
        # A separate member, and in the Rust shop also a member inside an instance.
        one_of_each_kind = {member in self.shops.values(): id for id, member in self.members.items()}
        for leader in one_of_each_kind.values():
            self.elect(leader)
            self.sell_while_killing(leader)
            self.restart(leader)

    def test_the_shop_continues_after_the_cluster_has_lost_its_data(self):
        self.open_shop(20)
        self.assertEqual([self.buy(1, f"buyer {number}")[0] for number in range(10)], [201] * 10)
        for id, member in self.members.items():
            member.kill()
            shutil.rmtree(self.folder / f"member-{id}")
        for member in self.members.values():
            member.start()
        self.leader()
        for member in self.members.values():
            member.wait_until_ready()
        # Ten tokens are used up. That is more than the attempts of one purchase.
        self.assertEqual(self.buy(2, "ana"), (201, {"id": 11}))

    def test_a_reset_refuses_the_write_of_a_holder_that_has_read_the_old_stock(self):
        self.open_shop(5, pause=("old", None))
        old, token = self.pause_holder(1, "old")
        request(self.shop_ports[2], "POST", "/reset", {"seats": 0})
        self.resume_and_see_the_refusal(old, token)
        self.assertEqual(old.result()[0], 409)

    def test_a_purchase_that_gets_no_lock_gets_503(self):
        self.env["LOCK_CLIENT_TOKEN"] = "wrong"
        self.open_shop(1)
        self.assertEqual(self.buy(1, "ana")[0], 503)
        self.assertEqual(self.count(), {"sold": 0, "free": 1})

    def test_bad_input_changes_nothing(self):
        self.open_shop(3, lock=False)
        port, key = self.shop_ports[1], {"Idempotency-Key": "key"}
        for body in [
            b"",
            b"{",
            b"[]",
            b"[" * 4000,
            {},
            *({"buyer": name} for name in ["", 7, "x" * 201, "\ud800"]),
        ]:
            self.assertEqual(request(port, "POST", "/tickets", body, key)[0], 400, body)
        for headers in [{}, *({"Idempotency-Key": key} for key in ["", "x" * 201, "é"])]:
            self.assertEqual(request(port, "POST", "/tickets", {"buyer": "ana"}, headers)[0], 400, headers)
        self.assertEqual(request(port, "POST", "/tickets", {"buyer": "x" * 5000}, key)[0], 413)
        for seats in [None, -1, 1.5, "3", True, 1_000_001]:
            self.assertEqual(request(port, "POST", "/reset", {"seats": seats})[0], 400, seats)
        self.assertEqual(self.count(), {"sold": 0, "free": 3})


class PythonShop(ShopTests, WithServers):
    def start_instance(self, id, flags, lock):
        return self.start(f"shop-{id}", sys.executable, EXAMPLES / "python/server.py", *flags)


class RustShop(ShopTests, WithServers):
    def start_instance(self, id, flags, lock):
        if not lock:
            return self.start(f"shop-{id}", "my-shop", *flags)
        self.members[id] = self.start(
            f"shop-{id}", "my-shop", *flags, "--embed-lock-node", id, *self.member_flags(id)
        )
        return self.members[id]
