"""Reads a key, writes a batch and watches changes, with only Python's standard library.

    npx hearsay start
    python3 examples/python/orders.py

HEARSAY_URL names another node. If it has a cluster key, also set HEARSAY_TOKEN.
"""
import json
import os
import sys
import uuid
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import Request, urlopen

URL = os.environ.get("HEARSAY_URL", "http://localhost:7717").rstrip("/")
TOKEN = os.environ.get("HEARSAY_TOKEN")


def request(path, body=None, headers=None):
    """Sends a GET, or a POST if there is a body."""
    headers = {"content-type": "application/json", **(headers or {})}
    if TOKEN:
        headers["authorization"] = f"Bearer {TOKEN}"
    data = None if body is None else json.dumps(body).encode()
    try:
        return urlopen(Request(f"{URL}/v1/{path}", data, headers), timeout=60)
    except HTTPError as error:
        sys.exit(f"{error.code} {error.read().decode()}")


def read(key, type):
    with request(f"keys/{quote(key, safe='')}?type={type}") as response:
        return json.load(response)["value"]


def batch(operations, idempotency_key):
    """Applies all operations or none, and waits until most members have them."""
    headers = {"idempotency-key": idempotency_key}
    request("batch?w=quorum", {"operations": operations}, headers).close()


def changes(stream):
    """Yields the changes in a stream of server-sent events."""
    event = None
    for line in stream:
        name, _, value = line.decode().rstrip("\r\n").partition(": ")
        if name == "event":
            event = value
        elif name == "data" and event == "change":
            yield json.loads(value)


print("takings before:", read("shop/takings", "counter"))

# The watch is opened first, so it reports the batch.
with request("watch?prefix=shop/") as stream:
    order = str(uuid.uuid4())
    sale = [
        {"key": f"shop/orders/{order}", "op": "set", "value": {"item": "teapot", "price": 12}},
        {"key": "shop/takings", "type": "counter", "op": "add", "amount": 12},
    ]
    batch(sale, order)
    batch(sale, order)  # A retry with the same key changes nothing.

    unseen = {operation["key"] for operation in sale}
    for change in changes(stream):
        print("changed:", change["key"], change.get("value"))
        unseen.discard(change["key"])
        if not unseen:
            break

print("takings after:", read("shop/takings", "counter"))
