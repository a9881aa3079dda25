#!/usr/bin/env python3
"""Runs the jobs of a queue, through stock ZeroMQ sockets (pip install pyzmq).

    worker.py QUEUE NODE...      such as: worker.py thumbnails tcp://10.0.0.1:6000 tcp://10.0.0.2:6000

The replicas offer the queue with r.Work(queue.Offer()). Name the message ports of several of
them, so that the worker survives a deploy. If the cluster has a key, set the variables as for
examples/python-client.
"""
import collections, json, os, sys, time

import zmq

queue, nodes = sys.argv[1], collections.deque(sys.argv[2:])


def call(function, **request):
    """Stays with a node while it answers, and then tries the next. take and finish are safe to repeat."""
    while True:
        node = nodes[0]
        with zmq.Context.instance().socket(zmq.REQ) as req:
            req.linger, req.immediate, req.sndtimeo, req.rcvtimeo = 0, 1, 1000, 10_000
            if "KITH_SERVER_KEY" in os.environ:
                req.curve_serverkey = os.environb[b"KITH_SERVER_KEY"]
                req.curve_publickey = os.environb[b"KITH_CLIENT_KEY"]
                req.curve_secretkey = os.environb[b"KITH_CLIENT_SECRET"]
            req.connect(node)
            try:
                req.send_multipart([f"{queue}.{function}".encode(), json.dumps(request).encode()])
                status, reply = req.recv_multipart()
            except zmq.Again:
                status, reply = b"no answer", b""
        if status == b"ok":
            return json.loads(reply)
        print(node, status.decode(), reply.decode(), file=sys.stderr)
        nodes.rotate(-1)
        time.sleep(0.2)


def work(args):
    """Replace this. It must end within the lease, or call renew in time."""
    print(json.dumps(args), flush=True)


while True:
    if job := call("take", lease_seconds=60):
        try:
            work(job["args"])
            error = None
        except Exception as e:
            error = repr(e)
        call("finish", lease=job["lease"], error=error)
