"""The Python shop as an application for gunicorn (`wsgi`) and for uvicorn (`asgi`)."""

import asyncio
import json
import os
from contextlib import suppress
from http import HTTPStatus

from lock_client import LockClient, LockError
from sales import LOCK_WAIT, Shop, SoldOut, StaleGrant

FLAGS = json.loads(os.environ["SHOP_FLAGS"])
locks = LockClient(FLAGS["--lock"], token=os.environ["LOCK_CLIENT_TOKEN"], ttl=2)
shop = None


def open_shop():
    global shop
    shop = Shop(FLAGS["--database"], locks, FLAGS.get("--pause"))
    print(f"ready http, in process {os.getpid()}.", flush=True)


def when_ready(server):
    """Runs in gunicorn's master, so each worker inherits a client that was in use."""
    with locks.lock("stock", wait=LOCK_WAIT):
        pass


def post_worker_init(worker):
    open_shop()


def other_route(body):
    if "seats" in body:
        shop.reset(body["seats"])
    return 200, shop.count()


def refusal(error):
    return 409 if isinstance(error, SoldOut) else 503, {"error": repr(error)}


def wsgi(request, start_response):
    body = json.loads(request["wsgi.input"].read() or "{}")
    try:
        status, response = (
            (201, {"id": shop.buy(body["buyer"], "key")}) if "buyer" in body else other_route(body)
        )
    except (SoldOut, LockError, StaleGrant) as error:
        status, response = refusal(error)
    start_response(f"{status} {HTTPStatus(status).phrase}", [])
    return [json.dumps(response).encode()]


async def buy(buyer):
    while (ticket := await asyncio.to_thread(shop.save, buyer, "key")) is None:
        with suppress(StaleGrant):
            async with locks.lock("stock", wait=LOCK_WAIT) as grant:
                await asyncio.to_thread(shop.sell, buyer, "key", grant)
    return ticket


async def asgi(scope, receive, send):
    messages = [await receive()]
    if scope["type"] == "lifespan":
        open_shop()
        return await send({"type": "lifespan.startup.complete"})
    while messages[-1].get("more_body"):
        messages.append(await receive())
    body = json.loads(b"".join(message["body"] for message in messages) or "{}")
    try:
        status, response = (201, {"id": await buy(body["buyer"])}) if "buyer" in body else other_route(body)
    except (SoldOut, LockError) as error:
        status, response = refusal(error)
    await send({"type": "http.response.start", "status": status})
    await send({"type": "http.response.body", "body": json.dumps(response).encode()})
