"""Sends numbered requests to the program orders, each until it succeeds, and prints the successes.

    till.py orders|parcels NODES

It uses the sockets of examples/python-client.
"""
import itertools
import json
import sys
import time

import zmq

from client import connect

kind, nodes = sys.argv[1:]
req = connect(zmq.REQ, nodes, 3_000)


def succeeds(number):
    if kind == "orders":
        req.send_multipart([b"order", number.encode(), b"leader=shop", b"timeout=2s"])
    else:
        req.send_multipart([b"parcels.add", json.dumps({"id": number, "args": "a box"}).encode(), b"timeout=2s"])
    status, _ = req.recv_multipart()
    return status == b"ok" or status.endswith(b": exists")


for number in map(str, itertools.count(1)):
    while True:
        time.sleep(0.02 if kind == "orders" else 0.2)
        try:
            if succeeds(number):
                break
        except zmq.Again:
            pass
    print(f"{kind}:", number, time.time_ns(), flush=True)
