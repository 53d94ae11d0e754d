"""The functions of the learners' shop.py. This one loads in a third of the time, and the model can replace
`call`.
"""

import posix

BUYER, PURCHASE, EVENTS = (
    posix.environ.get(name, b"").decode() for name in (b"BUYER", b"PURCHASE", b"EVENTS")
)
EVENTS = EVENTS.split()


class Stock:
    def __init__(self, seats, version):
        self.seats, self.version = seats, version


class Grant(int):
    def __enter__(self):
        return self

    def __exit__(self, *_):
        unlock(self.name)


def read(event=None, *, token=None):
    return Stock(**call("GET /stock", event=event, token=token))


def write(seats, *, event=None, token=None, version=None, tickets=1):
    return "ok" in call(
        "POST /stock", seats=seats, event=event, token=token, version=version, tickets=tickets
    )


def lock(*names):
    grant = Grant(call("POST /lock", name="&name=".join(names), wait=True)["token"])
    grant.name = names[0]
    return grant


def try_lock(name):
    return call("POST /lock", name=name, wait=False).get("token")


def holds(name):
    return call("GET /lock", name=name)["held"]


def unlock(name):
    call("POST /unlock", name=name)


def is_paid():
    return call("GET /payment")["paid"]


def record_payment():
    return call("POST /payment")["created"]


def charge(key=None):
    return "ok" in call("POST /charge", key=key)


def call(route, **parameters):
    import _socket

    _, _, address, base = posix.environ[b"SHOP_URL"].decode().split("/")
    host, port = address.split(":")
    query = "&".join(f"{name}={value}" for name, value in parameters.items() if value is not None)
    connection = _socket.socket()
    connection.connect((host, int(port)))
    connection.sendall(f"{route.replace('/', f'/{base}/')}?{query} HTTP/1.0\r\n\r\n".encode())
    reply = b"".join(iter(lambda: connection.recv(4096), b""))
    return eval(reply.partition(b"\r\n\r\n")[2], {"true": True, "false": False})
