"""The Python side of bench/call: a Celery application, and a load generator for it and for kith's gateway to Redis.

    clients.py kith|celery CALLERS WARMUP_SECONDS WINDOW_SECONDS

prints the latencies in microseconds as a JSON list. $REDIS_URL names the server. Each caller is a process of its own.
"""
import json
import multiprocessing
import os
import sys
import time

import redis
from celery import Celery
from client import Cluster  # examples/redis-client

URL = os.environ["REDIS_URL"]
app = Celery("clients", broker=URL, backend=URL)


@app.task(name="echo")
def echo(value):
    return value


def call_celery():
    return lambda value: echo.delay(value).get(timeout=10)


def call_kith():
    cluster = Cluster(URL)
    return lambda value: cluster.call("echo", value)


def call_cerbas():
    """Does what Cerbas's own client does."""
    r = redis.Redis.from_url(URL)
    replies = r.pubsub(ignore_subscribe_messages=True)

    def call(value):
        number = r.incr("CERBAS-COUNTER")
        r.set("CERBAS-REQUEST-%010d" % number, json.dumps({"func": "echo", "source": "bench", "user": "bench", "args": value}))
        r.rpush("CERBAS-QUEUE", number)
        channel = "CERBAS-RESPONSE-1-%010d" % number
        replies.subscribe(channel)
        message = next(replies.listen())
        replies.unsubscribe(channel)
        return json.loads(message["data"])["data"]

    return call


def caller(new_call, connected, warmup, window, results):
    call, value, latencies = new_call(), {"text": "x" * 100}, []
    call(value)
    connected.wait()
    before = time.time()
    measure_from, until = before + warmup, before + warmup + window
    while before < until:
        if call(value) != value:
            sys.exit("wrong result")
        now = time.time()
        # A call counts in the window in which it ends. Requiring its start there too would
        # understate the rate of a slow system.
        if measure_from <= now < until:
            latencies.append(int((now - before) * 1e6))
        before = now
    results.put(latencies)


def main(system, callers, warmup, window):
    results, connected = multiprocessing.Queue(), multiprocessing.Barrier(callers)
    new_call = {"kith": call_kith, "cerbas": call_cerbas, "celery": call_celery}[system]
    processes = [
        multiprocessing.Process(target=caller, args=(new_call, connected, warmup, window, results), daemon=True)
        for _ in range(callers)
    ]
    for p in processes:
        p.start()
    print(json.dumps([latency for _ in processes for latency in results.get(timeout=warmup + window + 60)]))


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), float(sys.argv[3]), float(sys.argv[4]))
