# en: A small ticket shop with SQLite and a race. Repair `buy`, so that it sells no ticket too many.
# es: Una pequeña tienda con SQLite y una carrera. Repara `buy` para que no venda boletos de más.
#
# en: To test it: python3 sql-shop.py loadtest race
# es: Para probarla: python3 sql-shop.py loadtest race
from __future__ import annotations

import json
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

SEATS = 10
TABLES = """
    create table stock (id integer primary key, seats integer not null);
    create table ticket (id integer primary key, buyer text not null);
"""


# en: Returns the ticket's id, or None for "sold out". Many buyers run this at once, each with its own
# en: connection. `db.execute("update ...").rowcount` is the number of rows that an update has changed.
# es: Devuelve el id del boleto, o None si se agotaron. Muchos compradores lo ejecutan a la vez, cada uno con
# es: su conexión. `db.execute("update ...").rowcount` es el número de filas que cambió un update.
def buy(db: sqlite3.Connection, buyer: str) -> int | None:
    seats = db.execute("select seats from stock where id = 1").fetchone()[0]
    if seats < 1:
        return None
    # en: This stands for other work, such as finding the price. Keep it: without it, the race is only rarer.
    # es: Esto simula otro trabajo, como buscar el precio. Déjalo: sin él, la carrera solo es menos frecuente.
    time.sleep(0.1)
    db.execute("update stock set seats = ? where id = 1", (seats - 1,))
    return db.execute("insert into ticket (buyer) values (?)", (buyer,)).lastrowid


# en: You do not need to change the rest. It starts the shop with a new database, and runs the test.
# es: No necesitas cambiar el resto. Inicia la tienda con una base de datos nueva y ejecuta la prueba.
class Server(ThreadingTCPServer):
    request_queue_size = 128
    daemon_threads = True
    database: str
    error = ""

    def handle_error(self, request: object, client_address: object) -> None:
        self.error = traceback.format_exc(limit=-1)


class Routes(BaseHTTPRequestHandler):
    server: Server

    def do_POST(self) -> None:
        order = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        ticket = serve(self.server.database, order["buyer"])
        if ticket:
            self.answer(201, {"id": ticket})
        else:
            self.answer(409, {"error": "sold out"})

    def do_GET(self) -> None:
        with closing(sqlite3.connect(self.server.database, timeout=30)) as db:
            self.answer(200, count(db)[0])

    def answer(self, status: int, body: object) -> None:
        self.send_response_only(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


def serve(database: str, buyer: str) -> int | None:
    with closing(sqlite3.connect(database, timeout=30)) as db:
        # en: Each statement takes a moment, as with a database server. So no gap is too short to find.
        # es: Cada sentencia tarda un momento, como con un servidor. Así ningún hueco es demasiado corto.
        db.set_trace_callback(lambda _: time.sleep(0.03))
        ticket = buy(db, buyer)
        db.commit()
    return ticket


def create(database: str, seats: int) -> sqlite3.Connection:
    db = sqlite3.connect(database)
    db.executescript(f"{TABLES} insert into stock values (1, {seats});")
    return db


def count(db: sqlite3.Connection) -> tuple[int, int]:
    tickets, seats = db.execute("select (select count(*) from ticket), seats from stock").fetchone()
    return tickets, seats


def check_that_it_sells() -> None:
    with closing(create(":memory:", 1)) as db:
        if not buy(db, "ana") or count(db) != (1, 0):
            sys.exit(
                "With 1 free seat, `buy` must subtract 1, insert 1 ticket, and return its id.\n"
                "Con 1 asiento libre, `buy` debe restar 1, insertar 1 boleto y devolver su id."
            )
    with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor() as threads:
        database = f"{folder}/shop.db"
        create(database, 2).close()
        tickets = list(threads.map(lambda buyer: serve(database, buyer), ["ben", "cleo"]))
    if not all(tickets):
        sys.exit(
            '2 buyers wanted 2 free seats at once, but `buy` said "sold out".\n'
            "2 compradores querían a la vez 2 asientos libres, pero `buy` dijo «agotado»."
        )


def main(test: list[str]) -> int:
    if "race" not in test:
        sys.exit("Use the command at the top of this file / Usa el comando del principio de este archivo")
    check_that_it_sells()
    with tempfile.TemporaryDirectory() as folder, Server(("127.0.0.1", 0), Routes) as server:
        server.database = f"{folder}/shop.db"
        create(server.database, SEATS).close()
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_address[1]}"
        command = [*test, f"{url}/buy", "--seats", str(SEATS), "--twice", "0", "--count", f"{url}/sold"]
        print("$", *command, flush=True)
        try:
            status = subprocess.call(command)
        except FileNotFoundError:
            sys.exit(f"Not found / No se encontró: {test[0]}")
        except KeyboardInterrupt:
            return 130
        finally:
            server.shutdown()
        with closing(sqlite3.connect(server.database)) as db:
            tickets, seats = count(db)
    if server.error:
        sys.exit(f"\nRepair this first / Repara esto primero:\n{server.error}")
    if status != 1 and (tickets + seats != SEATS or seats < 0):
        sys.exit(f"\nNot repaired / Sin reparar: tickets = {tickets}, seats = {seats}")
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
