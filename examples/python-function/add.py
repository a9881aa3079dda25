#!/usr/bin/env python3
"""Offers the function "add" through a kith agent. Call it with: kith call add '[1, 2, 3]'

With a cluster key, both requests need the agent's token. Add ?concurrency=1 to the first URL to
get one call at a time, in their order of arrival. "go doc github.com/kith-go/kith/httpapi"
describes the events.
"""

import json, os, sys, urllib.request

url = os.environ.get("KITH_API", "http://127.0.0.1:2033") + "/serve/add"
stream = urllib.request.urlopen(urllib.request.Request(url, headers={"Accept": "text/event-stream"}))
for line in stream:
    if not line.startswith(b"data: "):
        continue
    call = json.loads(line[6:])
    if call.get("kind") == "call":
        try:
            query, result = "?id=" + call["id"], json.dumps(sum(json.loads(call["body"])))
        except Exception as error:
            query, result = "?error=error&id=" + call["id"], str(error)
        urllib.request.urlopen(url + query, data=result.encode())
sys.exit("the agent has ended the stream")
