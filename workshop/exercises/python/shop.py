# en: The calls of the shop. You do not need to change this file.
# es: Las llamadas de la tienda. No necesitas cambiar este archivo.
from __future__ import annotations

import json
import os
import socket
import sys
import time
from typing import Any, NamedTuple

if "SHOP_URL" not in os.environ:
    sys.exit(f"Run it with / Ejecútalo con: last-ticket exercise N -- python3 {sys.argv[0]}")

BUYER = os.environ["BUYER"]
PURCHASE = os.environ["PURCHASE"]
EVENTS = os.environ["EVENTS"].split()


class Stock(NamedTuple):
    seats: int
    version: int


class LockTimeout(Exception):
    pass


# en: The fencing token of a lock. It is a number, and it releases the lock at the end of a `with` block.
# es: El fencing token de un bloqueo. Es un número, y libera el bloqueo al final de un bloque `with`.
class Grant(int):
    names: tuple[str, ...]
    _used = False

    @property
    def fencing_token(self) -> int:
        return int(self)

    def is_lost(self) -> bool:
        return not holds(self.names[0])

    def __enter__(self) -> Grant:
        if self._used:
            raise RuntimeError("Call shop.lock for each block / Llama a shop.lock para cada bloque")
        self._used = True
        return self

    def __exit__(self, *_: object) -> None:
        unlock(*self.names)


# en: Reads the stock. With a token, the shop refuses writes with a lower token from now on.
# es: Lee el inventario. Con un token, la tienda rechaza desde ahora las escrituras con un token menor.
def read(event: str | None = None, *, token: int | None = None) -> Stock:
    return Stock(**call("GET", "stock", event=event, token=token))


# en: Stores the number of free seats and sells one ticket. Returns whether the shop accepted the write.
# en: It refuses a token that is lower than one it has seen, and a version that is not the current one.
# es: Guarda el número de asientos libres y vende un boleto. Devuelve si la tienda aceptó la escritura.
# es: Rechaza un token menor que otro que ya vio, y una versión que no es la actual.
def write(
    seats: int, *, event: str | None = None, token: int | None = None, version: int | None = None, tickets: int = 1
) -> bool:
    return "ok" in call("POST", "stock", seats=seats, event=event, token=token, version=version, tickets=tickets)


# en: Waits for the lock, and returns its fencing token. Call `unlock` later, or write `with shop.lock("gala"):`.
# en: With wait=0, a busy lock raises LockTimeout. Any other wait has no limit here.
# es: Espera el bloqueo y devuelve su fencing token. Llama luego a `unlock`, o escribe `with shop.lock("gala"):`.
# es: Con wait=0, un bloqueo ocupado lanza LockTimeout. Aquí, cualquier otra espera no tiene límite.
def lock(*names: str, wait: float = 10) -> Grant:
    reply = call("POST", "lock", name=names, wait=wait > 0)
    if "token" not in reply:
        raise LockTimeout(*names)
    grant = Grant(reply["token"])
    grant.names = names
    return grant


# en: Returns the token, or None if the lock is busy.
# es: Devuelve el token, o None si el bloqueo está ocupado.
def try_lock(*names: str) -> Grant | None:
    try:
        return lock(*names, wait=0)
    except LockTimeout:
        return None


# en: Returns whether this copy holds the lock at this moment.
# es: Devuelve si esta copia tiene el bloqueo en este momento.
def holds(name: str) -> bool:
    return bool(call("GET", "lock", name=name)["held"])


# en: Releases the lock. Does nothing if it has expired.
# es: Libera el bloqueo. No hace nada si ya caducó.
def unlock(*names: str) -> None:
    call("POST", "unlock", name=names)


# en: Returns whether a payment is recorded for this purchase.
# es: Devuelve si hay un pago registrado para esta compra.
def is_paid() -> bool:
    return bool(call("GET", "payment")["paid"])


# en: Records the payment, and returns whether the record is new.
# es: Registra el pago y devuelve si el registro es nuevo.
def record_payment() -> bool:
    return bool(call("POST", "payment")["created"])


# en: Charges the card, but only once for each key. Returns whether a reply came.
# en: Without a reply, the card may or may not be charged.
# es: Cobra a la tarjeta, pero solo una vez por clave. Devuelve si llegó una respuesta.
# es: Sin respuesta, puede que se haya cobrado o puede que no.
def charge(key: str | None = None) -> bool:
    return "ok" in call("POST", "charge", key=key)


# en: Sends one HTTP request. The judge starts the program many times, and a plain socket loads fastest.
# es: Envía una petición HTTP. El juez inicia el programa muchas veces, y un socket carga más rápido.
def call(method: str, path: str, **parameters: object) -> dict[str, int]:
    _, _, address, base = os.environ["SHOP_URL"].split("/")
    host, port = address.split(":")
    body = json.dumps(parameters, default=str)
    slept = f"Slept-Ms: {_Clock.slept_ms}\r\n"
    request = f"{method} /{base}/{path} HTTP/1.0\r\n{slept}Content-Length: {len(body)}\r\n\r\n{body}"
    with socket.socket() as connection:
        connection.connect((host, int(port)))
        connection.sendall(request.encode())
        head, _, reply = connection.makefile("rb").read().partition(b"\r\n\r\n")
    _Clock.now_ms += int(head.partition(b"elapsed-ms:")[2].partition(b"\r")[0] or 0)
    return dict(json.loads(reply))


# en: The rest of this file gives your program the judge's clock. Replies move it forward, and a sleep returns at once.
# es: El resto de este archivo da a tu programa el reloj del juez. Las respuestas lo adelantan, y un sleep no tarda nada.
class _Clock:
    now_ms = int(os.environ.get("SHOP_CLOCK_MS", 0))
    slept_ms = 0

    # en: Each reading takes a millisecond, so that a loop which only watches the clock ends.
    # es: Cada lectura tarda un milisegundo, para que termine un bucle que solo mira el reloj.
    @classmethod
    def read(cls) -> float:
        cls.now_ms += 1
        return cls.now_ms / 1000

    @classmethod
    def sleep(cls, seconds: float) -> None:
        cls.slept_ms += int(min(max(seconds, 0), 10**9) * 1000)


def _replace_clock() -> None:
    real: Any = type(time)("real")
    vars(real).update(vars(time))
    dates: Any = sys.modules.get("datetime") or __import__("_datetime")

    # en: These modules wait in real time, so they need the real clock.
    # es: Estos módulos esperan en tiempo real, así que necesitan el reloj real.
    def monotonic() -> Any:
        caller = sys._getframe(1).f_globals.get("__name__", "").partition(".")[0]
        waits = caller in ("asyncio", "concurrent", "multiprocessing", "queue", "subprocess", "threading")
        return real.monotonic() if waits else _Clock.read()

    def or_now(convert: Any) -> Any:
        return lambda seconds=None: convert(_Clock.read() if seconds is None else seconds)

    new: dict[str, Any] = {"sleep": _Clock.sleep, "time": _Clock.read, "perf_counter": _Clock.read, "monotonic": monotonic}
    new.update({f"{name}_ns": lambda: round(_Clock.read() * 1000) * 10**6 for name in ("time", "perf_counter", "monotonic")})
    new.update({name: or_now(getattr(real, name)) for name in ("gmtime", "localtime", "ctime")})
    new["strftime"] = lambda pattern, moment=None: real.strftime(pattern, moment or time.localtime())
    new["asctime"] = lambda moment=None: real.asctime(moment or time.localtime())
    replacements = {id(getattr(real, name)): function for name, function in new.items()}
    readers = {
        "today": classmethod(lambda cls: cls.fromtimestamp(_Clock.read())),
        "now": classmethod(lambda cls, tz=None: cls.fromtimestamp(_Clock.read(), tz)),
        "utcnow": classmethod(lambda cls: cls.now(dates.timezone.utc).replace(tzinfo=None)),
    }
    for kind in (dates.date, dates.datetime):
        replacements[id(kind)] = type(kind.__name__, (kind,), {name: it for name, it in readers.items() if hasattr(kind, name)})
    # en: Your program may have imported them already, as in `from time import sleep`.
    # es: Puede que tu programa ya los haya importado, como en `from time import sleep`.
    for module in (time, dates, sys.modules["__main__"]):
        vars(module).update({name: replacements[id(it)] for name, it in vars(module).items() if id(it) in replacements})


if _Clock.now_ms:
    _replace_clock()
