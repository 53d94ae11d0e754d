# en: A small ticket shop with SQLite and a race. Repair `buy`, so that it sells no ticket too many.
# es: Una pequeña tienda con SQLite y una carrera. Repara `buy` para que no venda boletos de más.
#
# en: To test it: python3 sql-shop.py loadtest race
# es: Para probarla: python3 sql-shop.py loadtest race
from __future__ import annotations

import json
import multiprocessing
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import textwrap
import threading
import time
import traceback
from contextlib import closing, suppress
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler
from multiprocessing.connection import Connection
from socketserver import ThreadingTCPServer
from typing import NoReturn

SEATS = 10
TABLES = """
    create table stock (id integer primary key, seats integer not null);
    create table ticket (id integer primary key, buyer text not null);
"""


# en: Returns the ticket's id, or None for "sold out". Many buyers run this at once, each with its own
# en: connection. The shop commits after `buy` has returned, so other buyers see its changes only then.
# en: `db.execute("update ...").rowcount` is the number of rows that an update has changed.
# es: Devuelve el id del boleto, o None si se agotaron. Muchos compradores lo ejecutan a la vez, cada uno con
# es: su conexión. La tienda hace commit cuando `buy` termina, y solo entonces los demás ven sus cambios.
# es: `db.execute("update ...").rowcount` es el número de filas que cambió un update.
def buy(db: sqlite3.Connection, buyer: str) -> int | None:
    seats = db.execute("select seats from stock where id = 1").fetchone()[0]
    if seats < 1:
        return None
    # en: This stands for other work, such as finding the price. Keep it: without it, the race is only rarer.
    # es: Esto simula otro trabajo, como buscar el precio. Déjalo: sin él, la carrera solo es menos frecuente.
    time.sleep(0.1)
    db.execute("update stock set seats = ? where id = 1", (seats - 1,))
    return db.execute("insert into ticket (buyer) values (?)", (buyer,)).lastrowid


# en: You do not need to read or change the rest. It runs the shop as two processes, and tests it.
# es: No necesitas leer ni cambiar el resto. Ejecuta la tienda como dos procesos y la prueba.
PASSED, FAILED, UNKNOWN = 0, 1, 2
DEADLINE_S = 20


@dataclass
class Purchase:
    buyer: str
    has_ended: bool = False
    ticket: str = ""
    changed_rows: int = 0
    seats_left: int = 0
    error: str = ""


def connect(database: str) -> closing[sqlite3.Connection]:
    # en: The test gives up before this timeout, so a slow computer never causes "database is locked".
    # es: La prueba desiste antes de este plazo, así que la lentitud nunca causa «database is locked».
    return closing(sqlite3.connect(database, timeout=600))


def create(database: str, seats: int) -> str:
    with connect(database) as db:
        db.executescript(f"{TABLES}; insert into stock values (1, {seats});")
    return database


def count(database: str) -> tuple[int, int]:
    with connect(database) as db:
        tickets, seats = db.execute("select (select count(*) from ticket), seats from stock").fetchone()
    return tickets, seats


def serve(database: str, purchase: Purchase) -> None:
    try:
        with connect(database) as db:
            # en: Each statement takes a moment, as with a database server. So no gap is too short to find.
            # es: Cada sentencia tarda un momento, como con un servidor. Así ningún hueco es demasiado corto.
            db.set_trace_callback(lambda _: time.sleep(0.03))
            ticket = buy(db, purchase.buyer)
            db.commit()
            purchase.ticket, purchase.changed_rows = str(ticket or ""), db.total_changes
        purchase.seats_left = count(database)[1]
    except Exception as error:
        place = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename == __file__]
        purchase.error = f"{place[-1].lineno}: {place[-1].line}\n{type(error).__name__}: {error}"
    purchase.has_ended = True


class Server(ThreadingTCPServer):
    request_queue_size = 128
    daemon_threads = True
    database: str
    purchases: list[Purchase]


class Routes(BaseHTTPRequestHandler):
    server: Server

    def do_POST(self) -> None:
        purchase = Purchase(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["buyer"])
        self.server.purchases.append(purchase)
        serve(self.server.database, purchase)
        if purchase.error:
            self.respond(500, {"error": "internal error"})
        elif purchase.ticket:
            self.respond(201, {"id": purchase.ticket})
        else:
            self.respond(409, {"error": "sold out"})

    def do_GET(self) -> None:
        self.respond(200, count(self.server.database)[0])

    def respond(self, status: int, body: object) -> None:
        self.send_response_only(status)
        self.send_header("Content-Type", "application/json")
        with suppress(ConnectionError):
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())


def run_instance(database: str, parent: Connection) -> None:
    with suppress(KeyboardInterrupt, EOFError), Server(("127.0.0.1", 0), Routes) as server:
        server.database, server.purchases = database, []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        parent.send(f"http://127.0.0.1:{server.server_address[1]}")
        while parent.recv():
            parent.send(server.purchases)


def ask_for_purchases(pipes: list[Connection]) -> list[Purchase]:
    for pipe in pipes:
        pipe.send("purchases")
    return [purchase for pipe in pipes for purchase in pipe.recv()]


def sell_in_two_processes(database: str, test: list[str]) -> tuple[list[Purchase], int, str]:
    # en: With "spawn", the processes share no memory, like two instances on different machines.
    # es: Con «spawn», los procesos no comparten memoria, como dos instancias en máquinas distintas.
    spawn = multiprocessing.get_context("spawn")
    pipes = []
    for ours, theirs in (spawn.Pipe(), spawn.Pipe()):
        with theirs:
            spawn.Process(target=run_instance, args=(database, theirs), daemon=True).start()
        pipes.append(ours)
    one, two = [pipe.recv() for pipe in pipes]
    flags = ["--seats", str(SEATS), "--twice", "0", "--count", f"{one}/sold"]
    command = [*test, f"{one}/buy", f"{two}/buy", *flags]
    print("$", *command, flush=True)
    with subprocess.Popen(command, stdout=subprocess.PIPE, encoding="utf-8") as run:
        before: list[Purchase] = []
        while True:
            with suppress(subprocess.TimeoutExpired):
                report, _ = run.communicate(timeout=DEADLINE_S)
                return ask_for_purchases(pipes), run.returncode, report
            purchases = ask_for_purchases(pipes)
            is_stuck = purchases == before and not all(it.has_ended for it in purchases)
            if is_stuck:
                run.terminate()
                return purchases, UNKNOWN, ""
            before = purchases


def sell_in_one_process(database: str, buyers: list[str]) -> list[Purchase]:
    purchases = [Purchase(buyer) for buyer in buyers]
    threads = [threading.Thread(target=serve, args=(database, it), daemon=True) for it in purchases]
    for thread in threads:
        thread.start()
    deadline = time.monotonic() + DEADLINE_S
    for thread in threads:
        thread.join(deadline - time.monotonic())
    return purchases


def end(status: int, verdict: str, cause: str = "", evidence: str = "") -> NoReturn:
    verdict, cause = (textwrap.fill(" ".join(text.split()), 78) for text in (verdict, cause))
    for paragraph in filter(None, [verdict, textwrap.indent(evidence.strip(), "  "), cause]):
        print(f"\n{paragraph}")
    sys.exit(status)


def check_for_errors(purchases: list[Purchase]) -> None:
    if error := next((it.error for it in purchases if it.error), ""):
        verdict = """
            en: Not repaired: a purchase failed in this line.
            es: Sin reparar: una compra falló en esta línea.
        """
        advice = """
            en: After a plain `begin`, several buyers can read at once. When they all want to write, they
            en: would wait for each other forever, so SQLite rejects all but one. Write `begin immediate`: it
            en: waits for the write lock before the read. A conditional update also works without any `begin`.
            es: Tras un `begin` simple, varios compradores pueden leer a la vez. Al querer escribir, se
            es: esperarían entre sí para siempre, así que SQLite rechaza a todos menos uno. Escribe
            es: `begin immediate`: espera el bloqueo de escritura antes de leer. Un update condicional también
            es: funciona sin ningún `begin`.
        """
        end(FAILED, verdict, advice if error.endswith("database is locked") else "", evidence=error)
    if not all(it.has_ended for it in purchases):
        verdict = """
            en: Unknown: a purchase did not end in time. Look for an endless loop, or a lock that is never
            en: released. If there is none, the computer was too busy: run the test again.
            es: Resultado desconocido: una compra no terminó a tiempo. Busca un bucle infinito o un bloqueo
            es: que nunca se libera. Si no hay ninguno, la computadora estaba muy ocupada: repite la prueba.
        """
        end(UNKNOWN, verdict)


def check_one_buyer(database: str) -> None:
    [purchase] = sell_in_one_process(database, ["ana"])
    check_for_errors([purchase])
    tickets, seats = count(database)
    if (tickets, seats) != (1, 0) or not purchase.ticket.isdigit():
        verdict = """
            en: Not repaired: with 1 free seat and 1 buyer, `buy` must leave 0 seats, insert 1 ticket, and
            en: return its id. This happened instead:
            es: Sin reparar: con 1 asiento libre y 1 comprador, `buy` debe dejar 0 asientos, insertar 1 boleto
            es: y devolver su id. En cambio, ocurrió esto:
        """
        end(FAILED, verdict, evidence=f"seats = {seats}, tickets = {tickets}, id = {purchase.ticket or None}")


def is_safe_in_one_process(database: str) -> bool:
    purchases = sell_in_one_process(database, [f"guest {number}" for number in range(8)])
    check_for_errors(purchases)
    return count(database) == (2, 0) and sum(bool(it.ticket) for it in purchases) == 2


def find_cause(purchases: list[Purchase], tickets: int, seats: int, is_safe_alone: bool) -> str:
    sales = [it for it in purchases if it.ticket]
    if len(sales) < tickets:
        return f"""
            en: Only {len(sales)} buyers got a ticket's id, but the table has {tickets} tickets. Returning
            en: None does not undo an earlier insert. Insert the ticket only after the update has taken a
            en: seat.
            es: Solo {len(sales)} compradores recibieron el id de un boleto, pero la tabla tiene {tickets}.
            es: Devolver None no deshace un insert anterior. Inserta el boleto solo después de que el update
            es: haya tomado un asiento.
        """
    if len(sales) > tickets:
        return f"""
            en: `buy` reported a sale to {len(sales)} buyers. It must return None if it inserts no ticket.
            es: `buy` confirmó una venta a {len(sales)} compradores. Debe devolver None si no inserta un
            es: boleto.
        """
    if is_safe_alone and (seats < 0 or tickets + seats > SEATS):
        return """
            en: `buy` was correct in one process, but this shop runs as two. That is typical of a mutex such
            en: as `threading.Lock`: each process has its own, so two buyers can still read the same number.
            en: The processes share only the database. Let it decide: use a conditional update, and check
            en: `rowcount`.
            es: `buy` funcionó bien en un proceso, pero esta tienda se ejecuta como dos. Es lo típico de un
            es: mutex como `threading.Lock`: cada proceso tiene el suyo, así que dos compradores aún pueden
            es: leer el mismo número. Los procesos solo comparten la base de datos. Deja que ella decida: usa
            es: un update condicional y comprueba `rowcount`.
        """
    if seats < 0:
        return """
            en: The update subtracts a seat even if none is free. Its `where` must require a free seat.
            es: El update resta un asiento aunque no quede ninguno. Su `where` debe exigir un asiento libre.
        """
    if tickets + seats > SEATS and any(it.changed_rows == 1 for it in sales):
        return """
            en: Some buyers got a ticket although their update changed no row. SQL does not treat that as an
            en: error, so check the update's `rowcount`, and return None if it is 0.
            es: Hubo compradores con boleto aunque su update no cambió ninguna fila. Para SQL eso no es un
            es: error, así que comprueba el `rowcount` del update, y devuelve None si es 0.
        """
    if tickets + seats > SEATS:
        return f"""
            en: The stock fell by only {SEATS - seats}, so some sales did not lower it. Usually these are lost
            en: updates: buyers read the same number of seats, and overwrite each other's result. The update
            en: must subtract from the stored value, and its `where` must require a free seat.
            es: El inventario solo bajó en {SEATS - seats}, así que hubo ventas que no lo redujeron. Suelen
            es: ser actualizaciones perdidas: varios compradores leen el mismo número de asientos, y cada uno
            es: sobrescribe el resultado de otro. El update debe restar del valor guardado, y su `where` debe
            es: exigir un asiento libre.
        """
    if tickets + seats < SEATS:
        return """
            en: Some seats left the stock without a ticket. Each sale must subtract exactly 1, and a refusal
            en: 0.
            es: Hubo asientos que salieron del inventario sin boleto. Cada venta debe restar 1, y un rechazo,
            es: 0.
        """
    if any(it.seats_left > 0 for it in purchases if not it.ticket):
        return """
            en: But `buy` said "sold out" while seats were still free. Return None only if no seat is left,
            en: and not because another buyer was faster.
            es: Pero `buy` dijo «agotado» cuando aún había asientos libres. Devuelve None solo si no queda
            es: ninguno, y no porque otro comprador fue más rápido.
        """
    if len({it.ticket for it in sales}) < len(sales):
        return """
            en: But several buyers got the same ticket id. Return the `lastrowid` of the insert.
            es: Pero varios compradores recibieron el mismo id de boleto. Devuelve el `lastrowid` del insert.
        """
    return ""


def judge(folder: str, test: list[str]) -> NoReturn:
    check_one_buyer(create(f"{folder}/one-buyer.db", 1))
    is_safe_alone = is_safe_in_one_process(create(f"{folder}/one-process.db", 2))
    database = create(f"{folder}/shop.db", SEATS)
    purchases, status, report = sell_in_two_processes(database, test)
    check_for_errors(purchases)
    tickets, seats = count(database)
    cause = find_cause(purchases, tickets, seats, is_safe_alone)
    counts = f"""
        en: your shop sold {tickets} tickets for {SEATS} seats. Its stock is now {seats}.
        es: tu tienda vendió {tickets} boletos para {SEATS} asientos. Su inventario quedó en {seats}.
    """
    if tickets > SEATS:
        verdict = """
            en: Oversold:
            es: Sobreventa:
        """
        end(FAILED, verdict + counts, cause)
    if cause:
        verdict = """
            en: Not repaired:
            es: Sin reparar:
        """
        end(FAILED, verdict + counts, cause)
    if status == PASSED and tickets == SEATS < len(purchases):
        verdict = f"""
            en: No oversell: your shop sold {tickets} tickets for {SEATS} seats. It ran as two processes, and
            en: told the other {len(purchases) - tickets} buyers "sold out". Your repair works.
            es: Sin sobreventa: tu tienda vendió {tickets} boletos para {SEATS} asientos. Se ejecutó como dos
            es: procesos, y dijo «agotado» a los otros {len(purchases) - tickets} compradores. Tu arreglo
            es: funciona.
        """
        end(PASSED, verdict)
    verdict = """
        en: Unknown: `loadtest race` did not confirm that buyers competed for the last seat. Its own message
        en: says why. Check the command, and run it again.
        es: Resultado desconocido: `loadtest race` no confirmó que hubo competencia por el último asiento. Su
        es: mensaje, en inglés, dice por qué. Revisa el comando y repite la prueba.
    """
    end(status or UNKNOWN, verdict, evidence=report)


def main(test: list[str]) -> None:
    if "race" not in test:
        sys.exit("Use the command at the top of this file / Usa el comando del principio de este archivo")
    if not shutil.which(test[0]):
        sys.exit(f"Not found / No se encontró: {test[0]}")
    if "--help" in test or "-h" in test:
        sys.exit(subprocess.call(test))
    folder = tempfile.mkdtemp()
    try:
        judge(folder, test)
    except KeyboardInterrupt:
        sys.exit(130)
    finally:
        # en: A purchase that has not ended can still create files there.
        # es: Una compra que no terminó todavía puede crear archivos ahí.
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    main(sys.argv[1:])
