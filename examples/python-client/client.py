#!/usr/bin/env python3
"""Talks to a kith cluster with stock ZeroMQ sockets (pip install pyzmq, or Debian's python3-zmq).

    client.py NODE call SUBJECT [BODY [OPTION...]]   one request, such as: call flush "" leader=db
    client.py NODE map SUBJECT BODY...               several requests at the same time
    client.py NODE subscribe PREFIX                  the publications of all nodes
    client.py NODE broker ENDPOINT                   passes on the requests that arrive at ENDPOINT

NODE is the message port of any node ("port" in the peers file), such as tcp://127.0.0.1:6000.
For requests, name several with commas between them, so that they go on while one node restarts.
If the cluster has a key, set the variables that `kith clients add NAME` prints.
docs/reference/wire.md is the reference.
"""
import os
import sys
import time

import zmq

context = zmq.Context()


def connect(kind, nodes, timeout_ms=-1):
    socket = context.socket(kind)
    socket.linger = 0
    socket.immediate = 1  # otherwise a request waits for the node, and runs after its caller has given up
    socket.sndtimeo = socket.rcvtimeo = timeout_ms
    # Without keepalive, a socket waits for ever after its node has lost power.
    socket.tcp_keepalive, socket.tcp_keepalive_idle = 1, 10
    socket.tcp_keepalive_intvl, socket.tcp_keepalive_cnt = 5, 3
    if kind == zmq.REQ:
        socket.req_relaxed = socket.req_correlate = 1  # the socket stays usable after a lost answer
    if "KITH_SERVER_KEY" in os.environ:
        socket.curve_serverkey = os.environ["KITH_SERVER_KEY"].encode()
        socket.curve_publickey = os.environ["KITH_CLIENT_KEY"].encode()
        socket.curve_secretkey = os.environ["KITH_CLIENT_SECRET"].encode()
    for node in nodes.split(","):
        socket.connect(node)
    return socket


def pauses():
    """Yields before each attempt, for about ten seconds: long enough for a node to restart."""
    for pause in [0, 0, 0.01, 0.05, 0.2, 0.5] + [1] * 9:
        time.sleep(pause)
        yield


def may_retry(status):
    """A request that is "not done" has not run, so it is safe to send it again. Some would fail again."""
    return status.startswith(b"not done: ") and status not in (b"not done: invalid", b"not done: too large")


def request(req, *frames):
    """Returns status and body. Raises zmq.Again without an answer: the request may have run then."""
    for _ in pauses():
        req.send_multipart(frames)
        status, reply = req.recv_multipart()
        if not may_retry(status):
            break
    return status, reply


def call(nodes, subject, body=b"", *options):
    status, reply = request(connect(zmq.REQ, nodes, 30_000), subject, body, *options)
    if status != b"ok":
        sys.exit(f"{status.decode()}: {reply.decode(errors='replace')}")
    show(reply)


def call_each(nodes, subject, *bodies):
    dealer = connect(zmq.DEALER, nodes, 30_000)
    pending, refusals = {b"%d" % index: body for index, body in enumerate(bodies)}, []
    for _ in pauses():
        for index, body in pending.items():
            dealer.send_multipart([index, b"", subject, body])
        refusals = []
        for _ in range(len(pending)):  # in any order
            index, _, status, reply = dealer.recv_multipart()
            if may_retry(status):
                refusals.append((index, status, reply))
            else:
                del pending[index]
                show(index, status, reply)
        if not pending:
            break
    for refusal in refusals:
        show(*refusal)


def subscribe(node, prefix):
    sub = connect(zmq.SUB, node)
    sub.subscribe(b"kith.lost")
    sub.subscribe(prefix)
    print("subscribed; waiting for publications", file=sys.stderr)
    while True:
        topic, body = sub.recv_multipart()
        if topic == b"kith.lost":
            print("publications may be missing:", body.decode(), file=sys.stderr)
        else:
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
