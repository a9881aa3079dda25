#!/usr/bin/env python3
"""A client for kith nodes that needs only pyzmq (Debian: python3-zmq).

    client.py tcp://127.0.0.1:6000 call SUBJECT [BODY]
    client.py tcp://127.0.0.1:6000 subscribe PREFIX [COUNT]

Use the node's message port ("port" in the peers file), not its control port.
If the cluster has a key, set these environment variables for CURVE encryption:
KITH_SERVER_KEY, KITH_CLIENT_KEY (public) and KITH_CLIENT_SECRET.
docs/reference/wire.md explains the format.
"""
import os
import struct
import sys
import time

import zmq

REQUEST, REPLY, ERROR, PUBLICATION, SUBSCRIBE, SUBSCRIBED, LAG = 1, 2, 3, 6, 7, 9, 10
REFUSAL, OURS = 132, 128  # 128 and above are internal to nodes
RENEW = 1.0  # seconds between two repetitions of a subscription


class Failed(Exception):
    pass


class Node:
    def __init__(self, endpoint, timeout=10.0):
        self.timeout = timeout
        self.socket = zmq.Context.instance().socket(zmq.DEALER)
        self.socket.linger = 0
        # Queue nothing without a connection, or a request would run long after its caller gave up.
        self.socket.immediate = 1
        if "KITH_SERVER_KEY" in os.environ:
            self.socket.curve_serverkey = os.environ["KITH_SERVER_KEY"].encode()
            self.socket.curve_publickey = os.environ["KITH_CLIENT_KEY"].encode()
            self.socket.curve_secretkey = os.environ["KITH_CLIENT_SECRET"].encode()
        self.socket.connect(endpoint)
        self.last = 0

    def wait(self, event, deadline):
        """Waits until the socket can send or receive, and returns the milliseconds that are left."""
        left = deadline - time.monotonic()
        if left <= 0 or not self.socket.poll(int(left * 1000) + 1, event):
            raise zmq.Again()
        return max(1, int((deadline - time.monotonic()) * 1000))

    def send(self, kind, subject, deadline, body=b""):
        left = self.wait(zmq.POLLOUT, deadline)
        value = left if kind == REQUEST else 0
        self.last += 1
        name = subject.encode()
        head = struct.pack(">BBQIH", kind, 0, self.last, value, len(name)) + name
        self.socket.send_multipart([head, body], zmq.NOBLOCK)
        return self.last

    def receive(self, deadline):
        while True:
            self.wait(zmq.POLLIN, deadline)
            head, *body = self.socket.recv_multipart(zmq.NOBLOCK)
            if head[0] == REFUSAL:
                raise Failed("refused: " + head[2:].decode(errors="replace"))
            if head[0] < OURS:
                break
        kind, _, id, value, length = struct.unpack_from(">BBQIH", head)
        return kind, id, value, head[16:16 + length].decode(errors="replace"), b"".join(body)

    def call(self, subject, body=b""):
        """Sends a request and returns the reply. After zmq.Again, the handler may have run."""
        deadline = time.monotonic() + self.timeout
        sent = self.send(REQUEST, subject, deadline, body)
        while True:
            kind, id, status, code, reply = self.receive(deadline)
            if id == sent and kind == REPLY:
                return reply
            if id == sent and kind == ERROR:
                raise Failed(f"status {status} {code}: {reply.decode(errors='replace')}")

    def subscribe(self, prefix):
        """Yields the topic and body of each publication; the topic is None if some were lost."""
        disconnects = self.socket.get_monitor_socket(zmq.EVENT_DISCONNECTED)
        give_up, subscribed = time.monotonic() + self.timeout, False
        while subscribed or time.monotonic() < give_up:
            # A subscription ends with its connection, which ZeroMQ replaces silently. Repeating the
            # subscription also reveals a connection to a host that has lost power.
            renewal = time.monotonic() + RENEW
            try:
                self.send(SUBSCRIBE, prefix, renewal)
                while True:
                    kind, id, _, topic, body = self.receive(renewal)
                    if kind == PUBLICATION:
                        yield topic, body
                    elif kind == LAG:
                        yield None, str(id).encode()
                    elif kind == SUBSCRIBED:
                        if drain(disconnects) and subscribed:
                            yield None, b"connection"
                        elif not subscribed:
                            print("subscribed", flush=True)
                        subscribed = True
            except zmq.Again:
                pass
        raise zmq.Again()


def drain(socket):
    """Discards the waiting messages, and returns whether there were any."""
    found = False
    while socket.poll(0):
        socket.recv_multipart()
        found = True
    return found


def show(*parts):
    """Prints bytes as they are: a body need not be text."""
    sys.stdout.buffer.write(b" ".join(parts) + b"\n")
    sys.stdout.buffer.flush()


def main(endpoint, verb, subject, extra=None):
    node = Node(endpoint)
    if verb == "call":
        show(node.call(subject, os.fsencode(extra or "")))
    else:
        for n, (topic, body) in enumerate(node.subscribe(subject), 1):
            show(b"lost" if topic is None else topic.encode(), body)
            if extra and n == int(extra):
                return


if __name__ == "__main__":
    if len(sys.argv) not in (4, 5) or sys.argv[2] not in ("call", "subscribe"):
        sys.exit(__doc__)
    try:
        main(*sys.argv[1:])
    except zmq.Again:
        sys.exit("timeout: wrong address, wrong keys, or no answer")
    except Failed as failure:
        sys.exit(str(failure))
