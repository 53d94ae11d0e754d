# en: The calls of the shop. You do not need to change this file.
# es: Las llamadas de la tienda. No necesitas cambiar este archivo.
from __future__ import annotations

import _thread
import gc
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
    seats: int,
    *,
    event: str | None = None,
    token: int | None = None,
    version: int | None = None,
    tickets: int = 1,
) -> bool:
    return "ok" in call(
        "POST", "stock", seats=seats, event=event, token=token, version=version, tickets=tickets
    )


# en: Waits for the lock, and returns its fencing token. Call `unlock` later, or write
# en: `with shop.lock("gala"):`. With wait=0, a busy lock raises LockTimeout. Any other wait has no limit
# en: here.
# es: Espera el bloqueo y devuelve su fencing token. Llama luego a `unlock`, o escribe
# es: `with shop.lock("gala"):`. Con wait=0, un bloqueo ocupado lanza LockTimeout. Aquí, cualquier otra espera
# es: no tiene límite.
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
    paused_ms = int((_Clock.real() - _Clock.replied_at) * 1000)
    headers = f"Paused-Ms: {paused_ms}\r\nSlept-Ms: {_Clock.slept_ms}\r\nContent-Length: {len(body)}"
    request = f"{method} /{base}/{path} HTTP/1.0\r\n{headers}\r\nCalled-At: {_caller()}\r\n\r\n{body}"
    with socket.socket() as connection:
        connection.connect((host, int(port)))
        connection.sendall(request.encode(errors="replace"))
        head, _, reply = connection.makefile("rb").read().partition(b"\r\n\r\n")
    _Clock.now_ms += int(head.partition(b"elapsed-ms:")[2].partition(b"\r")[0] or 0)
    _Clock.thread = _thread.get_ident()
    _Clock.replied_at = _Clock.real()
    if b'"error"' in reply:
        _Clock.fix_jitter()
    return dict(json.loads(reply))


# en: Returns the file and the line of your call, which the judge shows if the call is wrong.
# es: Devuelve el archivo y la línea de tu llamada, que el juez muestra si la llamada es incorrecta.
def _caller() -> str:
    frame = sys._getframe()
    while frame.f_back and frame.f_globals is globals():
        frame = frame.f_back
    return f"{frame.f_code.co_filename}:{frame.f_lineno}"


# en: The rest of this file gives your program the judge's clock. Replies and sleeps move it forward at once.
# es: El resto de este archivo da a tu programa el reloj del juez. Las respuestas y los sleep lo adelantan al
# es: instante.
class _Clock:
    now_ms = int(os.environ.get("SHOP_CLOCK_MS", 0))
    seed = os.environ.get("SHOP_SEED")
    slept_ms = 0
    real = staticmethod(time.monotonic)
    replied_at = time.monotonic()
    # en: The thread that calls the shop. Another thread, such as a watchdog, sleeps in real time.
    # es: El hilo que llama a la tienda. Otro hilo, como uno que vigila el programa, duerme en tiempo real.
    thread = _thread.get_ident()

    # en: Each reading takes a millisecond, so that a loop which only watches the clock ends.
    # es: Cada lectura tarda un milisegundo, para que termine un bucle que solo mira el reloj.
    @classmethod
    def read(cls) -> float:
        cls.now_ms += 1
        return cls.now_ms / 1000

    # en: From the first failed call on, each run gets the same random pauses.
    # es: Desde la primera llamada fallida, cada ejecución recibe las mismas pausas aleatorias.
    @classmethod
    def fix_jitter(cls) -> None:
        if cls.seed and hasattr(sys.modules.get("random"), "seed"):
            sys.modules["random"].seed(cls.seed)
            cls.seed = None


def _replace_time() -> None:
    real: Any = type(time)("real")
    vars(real).update(vars(time))

    # en: These modules wait in real time, so they need the real clock.
    # es: Estos módulos esperan en tiempo real, así que necesitan el reloj real.
    def caller_waits() -> bool:
        caller = sys._getframe(1).f_back
        package = caller and caller.f_globals.get("__name__", "").partition(".")[0]
        return package in ("asyncio", "concurrent", "multiprocessing", "queue", "subprocess", "threading")

    def sleep(seconds: float) -> None:
        if caller_waits() or _thread.get_ident() != _Clock.thread:
            real.sleep(seconds)
        else:
            ms = round(min(max(seconds, 0), 10**9) * 1000)
            _Clock.slept_ms += ms
            call("POST", f"sleep/{ms}")

    def or_now(convert: Any) -> Any:
        return lambda seconds=None: convert(_Clock.read() if seconds is None else seconds)

    new: dict[str, Any] = {"sleep": sleep, "time": _Clock.read, "perf_counter": _Clock.read}
    new["monotonic"] = lambda: real.monotonic() if caller_waits() else _Clock.read()
    new.update(
        {
            f"{name}_ns": lambda: round(_Clock.read() * 1000) * 10**6
            for name in ("time", "perf_counter", "monotonic")
        }
    )
    new.update({name: or_now(getattr(real, name)) for name in ("gmtime", "localtime", "ctime")})
    new["strftime"] = lambda pattern, moment=None: real.strftime(pattern, moment or time.localtime())
    new["asctime"] = lambda moment=None: real.asctime(moment or time.localtime())
    # en: In a class, as in `clock = time.monotonic`, a function would become a method. Its `__call__` does
    # en: not.
    # es: En una clase, como en `clock = time.monotonic`, una función se volvería un método. Su `__call__` no.
    replacements = {id(getattr(real, name)): function.__call__ for name, function in new.items()}
    # en: A module may have imported them already, as in `from time import sleep`.
    # es: Puede que un módulo ya los haya importado, como en `from time import sleep`.
    for names in [vars(module) for module in list(sys.modules.values()) if type(module) is type(time)]:
        names.update(
            {name: replacements[id(it)] for name, it in list(names.items()) if id(it) in replacements}
        )


# en: Changes the classes in place, because a subclass would break `isinstance`. Only `gc` can reach their
# en: attributes.
# es: Cambia las clases mismas, porque una subclase rompería `isinstance`. Solo `gc` llega a sus atributos.
def _replace_dates() -> None:
    dates: Any = sys.modules.get("datetime") or __import__("_datetime")
    date, datetime = (gc.get_referents(vars(kind))[0] for kind in (dates.date, dates.datetime))
    # en: Python's caches may still point to the old methods, so these must stay in memory.
    # es: Las cachés de Python aún pueden apuntar a los métodos anteriores, así que deben seguir en memoria.
    date["_replaced"] = (date["today"], datetime["now"], datetime["utcnow"])
    date["today"] = classmethod(lambda cls: cls.fromtimestamp(_Clock.read()))
    datetime["now"] = classmethod(lambda cls, tz=None: cls.fromtimestamp(_Clock.read(), tz))
    datetime["utcnow"] = classmethod(lambda cls: cls.now(dates.timezone.utc).replace(tzinfo=None))
    (getattr(sys, "_clear_internal_caches", None) or sys._clear_type_cache)()


if _Clock.now_ms:
    _replace_time()
    _replace_dates()
