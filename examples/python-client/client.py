#!/usr/bin/env python3
"""Talks to a kith cluster with stock ZeroMQ sockets (pip install pyzmq, or Debian's python3-zmq).

    client.py NODE call SUBJECT [BODY [OPTION...]]   one request, such as: call flush "" leader=db
    client.py NODE map SUBJECT BODY...               several requests at the same time
    client.py NODE subscribe PREFIX                  the publications of all nodes
    client.py NODE broker ENDPOINT                   passes on the requests that arrive at ENDPOINT

NODE is the message port of any node ("port" in the peers file), such as tcp://127.0.0.1:6000.
If the cluster has a key, set the variables that `kith keygen curve NAME` prints, and start the
nodes with KITH_MESSAGE_CLIENTS=NAME. docs/reference/wire.md is the reference.
"""
import os
import sys

import zmq

context = zmq.Context()


def connect(kind, node, timeout_ms=-1):
    socket = context.socket(kind)
    socket.linger = 0
    socket.immediate = 1  # otherwise a request waits for the node, and runs after its caller has given up
    socket.sndtimeo = socket.rcvtimeo = timeout_ms
    if "KITH_SERVER_KEY" in os.environ:
        socket.curve_serverkey = os.environ["KITH_SERVER_KEY"].encode()
        socket.curve_publickey = os.environ["KITH_CLIENT_KEY"].encode()
        socket.curve_secretkey = os.environ["KITH_CLIENT_SECRET"].encode()
    socket.connect(node)
    return socket


def call(node, subject, body=b"", *options):
    req = connect(zmq.REQ, node, 30_000)
    req.send_multipart([subject, body, *options])
    status, reply = req.recv_multipart()
    if status != b"ok":
        sys.exit(f"{status.decode()}: {reply.decode(errors='replace')}")
    show(reply)


def call_each(node, subject, *bodies):
    dealer = connect(zmq.DEALER, node, 30_000)
    for index, body in enumerate(bodies):
        dealer.send_multipart([b"%d" % index, b"", subject, body])
    for _ in bodies:  # in any order
        index, _, status, reply = dealer.recv_multipart()
        show(index, status, reply)


def subscribe(node, prefix):
    sub = connect(zmq.SUB, node)
    sub.subscribe(prefix)
    print("subscribed; waiting for publications", file=sys.stderr)
    while True:
        topic, body = sub.recv_multipart()
        show(topic, body)


def broker(node, endpoint):
    front = context.socket(zmq.ROUTER)
    front.bind(endpoint)  # programs that reach it have the rights of this client
    zmq.proxy(front, connect(zmq.DEALER, node))


def show(*parts):
    """Prints bytes as they are: a body need not be text."""
    sys.stdout.buffer.write(b" ".join(parts) + b"\n")
    sys.stdout.buffer.flush()


if __name__ == "__main__":
    verbs = {"call": call, "map": call_each, "subscribe": subscribe, "broker": broker}
    if len(sys.argv) < 4 or sys.argv[2] not in verbs:
        sys.exit(__doc__)
    try:
        verbs[sys.argv[2]](sys.argv[1], *map(os.fsencode, sys.argv[3:]))
    except zmq.Again:
        sys.exit("no answer: check the address and the keys; the node's log names a rejected client")
