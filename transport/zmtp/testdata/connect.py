"""Connects libzmq sockets, one at a time, and waits for the end of each first handshake.

Each argument is a JSON object with an endpoint, a socket type and socket options.
"""
import json
import sys

import zmq

context = zmq.Context()
for client in map(json.loads, sys.argv[1:]):
    socket = context.socket(getattr(zmq, client["type"]))
    socket.reconnect_ivl = -1
    for name, value in (client["options"] or {}).items():
        setattr(socket, name, value.encode())

    monitor = socket.get_monitor_socket(zmq.EVENT_DISCONNECTED | zmq.EVENT_HANDSHAKE_SUCCEEDED)
    socket.connect(client["endpoint"])
    if not monitor.poll(60_000):
        sys.exit(f"no end of the handshake: {client}")

    socket.disable_monitor()
    monitor.close(0)
    socket.close(0)
