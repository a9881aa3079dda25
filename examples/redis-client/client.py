#!/usr/bin/env python3
"""Calls a function of a kith cluster through Redis. Needs redis-py (Debian: python3-redis).

    client.py redis://127.0.0.1:6379/1 FUNCTION ['{"argument": "value"}']
"""
import json
import secrets
import sys

import redis


class Failed(Exception):
    pass


class Cluster:
    """The functions of a cluster. Threads may share an object."""

    def __init__(self, url, user="", source="python"):
        # By default, redis-py 8 gives up after 5 s, also while BLPOP waits for a result.
        self.redis = redis.Redis.from_url(url, socket_timeout=None)
        self.database = self.redis.connection_pool.connection_kwargs.get("db", 0)
        self.caller = {"user": user, "source": source}

    def send(self, function, args=None, delay=0):
        """Sends a request without waiting for its result. The delay is in milliseconds."""
        commands, _ = self._request(function, args, delay=delay)
        commands.execute()

    def call(self, function, args=None, timeout=10):
        """Calls a function and returns its result. The timeout is in seconds."""
        commands, number = self._request(function, args, reply="list")
        commands.blpop("CERBAS-RESPONSE-%d-%010d" % (self.database, number), timeout)
        reply = commands.execute()[-1]
        if not reply:
            raise Failed("no reply after %g s: does an agent serve this database?" % timeout)
        reply = json.loads(reply[1])
        if reply["status"] != "ok":
            raise Failed(reply["data"])
        return reply["data"]

    def _request(self, function, args, **options):
        """Returns the commands that make a request, and its number."""
        number, request = secrets.randbits(62), dict(self.caller, func=function, args=args or {}, **options)
        commands = self.redis.pipeline(transaction=False)
        commands.set("CERBAS-REQUEST-%010d" % number, json.dumps(request))
        commands.rpush("CERBAS-QUEUE", number)
        return commands, number


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    try:
        print(json.dumps(Cluster(sys.argv[1]).call(sys.argv[2], json.loads((sys.argv[3:] or ["{}"])[0]))))
    except (Failed, ValueError, redis.RedisError) as failure:
        sys.exit(str(failure))
