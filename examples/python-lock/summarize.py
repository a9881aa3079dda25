#!/usr/bin/env python3
"""Keeps a summary of the keys with a prefix, on one machine at a time.

    summarize.py AGENT[,AGENT...] PREFIX KEY

Waits for the lock KEY. Then it follows the keys that begin with PREFIX, and writes them as one
JSON object to KEY whenever they change. It continues with the next agent when one fails. An
agent is host:port or a URL; $KITH_TOKEN_FILE names the file with its token.

The exit code is 0 after SIGINT or SIGTERM, and 12 if the lock is revoked or lost.
It needs only the standard library. docs/reference/http.md explains the protocol.
"""
import http.client
import itertools
import json
import os
import queue
import signal
import sys
import threading
import time
import uuid
from urllib.parse import quote, urlencode, urlsplit

# In seconds.
TTL = 5  # of the session
GRACE = 0.5  # the time that this program needs to stop its work
LOCK_WAIT = 60  # of one attempt to get the lock
SILENCE = 45  # agents send a heartbeat on each stream every 15 seconds
PAUSE = 0.1  # before a retry


class Unavailable(Exception):
    """The agent did not answer, or cannot reach a majority. A change may have been made."""


class Refused(Exception):
    """The agent refused the request, and has changed nothing."""

    def __init__(self, reason, text):
        super().__init__(text)
        self.reason = reason


class Lost(Exception):
    """The lock was revoked, or can no longer be relied on."""


def now():
    """Returns the time by a clock that, on Linux, also runs while the machine is suspended."""
    if hasattr(time, "CLOCK_BOOTTIME"):
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    return time.monotonic()


class Agents:
    """Sends requests to one agent until it fails, and then to the next."""

    def __init__(self, addresses):
        self.urls = [urlsplit(a if "://" in a else "http://" + a) for a in addresses.split(",")]
        self.current = 0
        self.headers = {}
        if os.environ.get("KITH_TOKEN_FILE"):
            with open(os.environ["KITH_TOKEN_FILE"]) as file:
                self.headers["Authorization"] = "Bearer " + file.read().strip()

    def request(self, method, path, query=None, body=None, headers=None, timeout=2):
        """Returns the headers and the body of the reply. The agent has timeout seconds."""
        query = {**(query or {}), "timeout": int(timeout * 1000)}
        index = self.current
        try:
            with self.open(index, method, path, query, body, headers, timeout + 0.25) as reply:
                return reply.headers, reply.read()
        except (OSError, http.client.HTTPException) as error:
            raise self.failed(index, error) from None

    def events(self, path, query):
        """Yields the events of a stream, until it fails or other requests have changed agents."""
        index, name = self.current, None
        headers = {"Accept": "text/event-stream"}
        try:
            with self.open(index, "GET", path, query, None, headers, SILENCE) as reply:
                for line in reply:
                    if index != self.current or name in (b"end", b"stale") or not line.endswith(b"\n"):
                        break
                    field, _, value = line.rstrip().partition(b": ")
                    if field == b"event":
                        name = value
                    elif field == b"data":
                        yield json.loads(value)
        except (OSError, http.client.HTTPException) as error:
            raise self.failed(index, error) from None
        raise self.failed(index, "the stream has ended")

    def open(self, index, method, path, query, body, headers, timeout):
        url = self.urls[index]
        kind = http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
        connection = kind(url.netloc, timeout=timeout)
        headers = {**self.headers, **(headers or {}), "Connection": "close"}
        connection.request(method, quote(path) + "?" + urlencode(query), body, headers)

        reply = connection.getresponse()
        if reply.status == 200:
            return reply
        with reply:
            text = reply.read().decode(errors="replace")
        try:
            problem = json.loads(text)
        except ValueError:  # the reply of a proxy
            problem = {"error": text}

        if problem.get("reason") == "session ended":
            raise Lost("the session has ended")
        if reply.status in (429, 502, 503, 504):
            raise self.failed(index, problem["error"])
        raise Refused(problem.get("reason"), problem["error"])

    def failed(self, index, cause):
        if self.current == index:  # another thread may have moved on already
            self.current = (index + 1) % len(self.urls)
        return Unavailable(f"{self.urls[index].netloc}: {cause}")


class Session:
    """A session that a thread renews, with the locks that belong to it."""

    def __init__(self, agents):
        self.agents = agents
        self.id = "summarize-" + uuid.uuid4().hex
        self.headers = {"X-Client-Id": self.id}
        self.deadline = 0
        self.revoked = []
        self.attempts = itertools.count(1)  # a session must not reuse a number
        self.closed = threading.Event()

        retry(self.renew)
        threading.Thread(target=self.keep, daemon=True).start()

    def request(self, method, path, query=None, body=None, timeout=2):
        """Sends a request that changes nothing once the session has ended."""
        return self.agents.request(method, path, query, body, self.headers, timeout)

    def renew(self):
        sent = now()  # before the request: the cluster counts from a later moment
        _, body = self.request("POST", "/sessions/" + self.id, {"ttl": f"{TTL}s"}, timeout=TTL / 5)

        reply = json.loads(body)
        self.headers["X-Session"] = str(reply["session"])
        self.revoked = reply.get("revoked", [])
        self.deadline = sent + 0.99 * reply["ttl_ms"] / 1000 - GRACE

    def keep(self):
        delay = TTL / 5
        while not self.closed.wait(delay) and now() < self.deadline:
            try:
                self.renew()
                delay = TTL / 5
            except (Unavailable, Refused):
                delay = PAUSE
            except Lost:
                self.deadline = 0

    def check(self):
        """Raises Lost unless the program may go on working."""
        if now() >= self.deadline:
            raise Lost("the session has ended, or could not be renewed in time")
        if self.revoked:
            raise Lost("the lock was revoked")

    def lock(self, name):
        """Waits for a lock, and returns its fence."""
        unanswered = []  # attempts that may have taken a slot in the queue
        for attempt in self.attempts:
            self.check()
            query = {"attempt": attempt, "instead": ",".join(unanswered)}
            try:
                headers, _ = self.request("POST", "/locks/" + name, query, timeout=LOCK_WAIT)
                return f"lock:{name}:{headers['X-Token']}"
            except Unavailable:
                unanswered.append(str(attempt))
                time.sleep(PAUSE)
            except Refused as refusal:
                if refusal.reason != "timeout":
                    raise

    def close(self):
        """Ends the session, which releases its locks. If no agent answers, it expires."""
        self.closed.set()
        for _ in self.agents.urls:
            try:
                self.request("DELETE", "/sessions/" + self.id)
                return
            except Lost:
                return
            except Unavailable:
                pass


def retry(action):
    """Calls action until an agent answers. It must be safe to repeat."""
    while True:
        try:
            return action()
        except Unavailable as error:
            print("retrying:", error, file=sys.stderr, flush=True)
            time.sleep(PAUSE)


def follow(agents, prefix, states):
    """Puts the keys with the prefix into a queue, and again after each change."""
    keys, revision = {}, 0

    def read():
        nonlocal revision
        if revision == 0:  # the stream begins with all present keys
            keys.clear()

        for change in agents.events("/watches", {"prefix": prefix, "after": revision}):
            kind = change["kind"]
            if kind == "resync":  # the cluster no longer has the changes since the revision
                keys.clear()
                revision = 0
            elif kind == "written":
                keys[change["key"]] = change["value"]
            elif kind in ("deleted", "expired"):
                keys.pop(change["key"], None)

            if kind == "synced" or change.get("last") and not change.get("existing"):
                revision = change["revision"]
                states.put(dict(keys))

    try:
        retry(read)
    except Refused as refusal:
        states.put(refusal)


def write(session, fence, key, value):
    """Writes a key while the lock is held.

    An attempt without a reply may still take effect later. The fence does not stop it while the
    lock is held, but the condition on the revision does.
    """
    while True:
        session.check()
        headers, _ = session.request("GET", "/data/" + key)
        revision = int(headers["X-Revision"])

        condition = {"if-rev": revision} if revision else {"absent": "true"}
        try:
            session.request("PUT", "/data/" + key, {"if-held": fence, **condition}, value)
            return
        except Refused as refusal:
            if refusal.reason == "fenced":
                raise Lost("the lock is no longer held") from None
            if refusal.reason != "conflict":
                raise


def summarize(session, prefix, key):
    print("waiting for the lock", flush=True)
    fence = session.lock(key)
    print("holding", fence, flush=True)

    states = queue.Queue()
    threading.Thread(target=follow, args=(session.agents, prefix, states), daemon=True).start()
    while True:
        session.check()
        try:
            keys = states.get(timeout=GRACE / 2)
        except queue.Empty:
            continue
        if isinstance(keys, Refused):
            raise keys

        summary = json.dumps(keys, sort_keys=True)
        retry(lambda: write(session, fence, key, summary.encode()))
        print("wrote", summary, flush=True)


def main(addresses, prefix, key):
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    session = Session(Agents(addresses))
    try:
        summarize(session, prefix, key)
    finally:
        session.close()  # only after the work has stopped


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    if sys.argv[3].startswith(sys.argv[2]):
        sys.exit("KEY must not begin with PREFIX: each write would cause another")
    try:
        main(*sys.argv[1:])
    except KeyboardInterrupt:
        pass
    except Refused as refusal:
        sys.exit(f"refused: {refusal}")
    except Lost as loss:
        print("lost:", loss, file=sys.stderr)
        sys.exit(12)
