"""Requests to the HTTP API."""

import json
import urllib.error
import urllib.request
from urllib.parse import quote


def http(url, lock, action="", **body):
    path = f"{url}/v1/locks/{quote(lock, safe='')}{action}"
    request = urllib.request.Request(path, json.dumps(body).encode() if body else None)
    request.add_header("content-type", "application/json")
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
            return response.status, json.load(response)
    except urllib.error.HTTPError as refusal:
        return refusal.code, json.load(refusal)
