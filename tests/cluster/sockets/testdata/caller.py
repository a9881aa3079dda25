"""Calls "once" with the example's code until standard input ends, and prints each result."""
import itertools
import select
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, "../../../examples/python-client")
import client
import zmq

nodes, name = sys.argv[1:]
req = client.connect(zmq.REQ, nodes, 3_000)
for number in itertools.count():
    if select.select([sys.stdin], [], [], 0.005)[0]:
        break
    try:
        status, body = client.request(req, b"once", f"{name}/{number}".encode())
        print(status.decode(), body.decode(), flush=True)
    except zmq.Again:
        print("unanswered", flush=True)
