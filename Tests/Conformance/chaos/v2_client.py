"""A v2 client that counts up with compare-and-swap. The clients of all proxies share the counter."""

import base64
import contextlib
import http.client
import json
import urllib.parse

from .limits import REQUEST_DEADLINE
from .record import Record, now
from .routes import PASSWORD, USER, Route

V2_PREFIX = "/v2"
NOT_FOUND, COMPARE_FAILED, EXISTS, INDEX_CLEARED = 100, 101, 105, 401


class V2Error(Exception):
    pass


class Counter:
    def __init__(self, record: Record, logs_in: bool) -> None:
        self._record = record
        self._headers = {"Content-Type": "application/x-www-form-urlencoded"}
        if logs_in:
            self._headers["Authorization"] = "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
        #: The acknowledged values. A recovery may lose some, so each begins a new set.
        self._acknowledged: dict[int, set[int]] = {}

    def keep_counting(self, route: Route, endpoint: str) -> None:
        connection = http.client.HTTPConnection(endpoint, timeout=REQUEST_DEADLINE)
        while not route.is_closed.wait(0.4):
            with contextlib.suppress(V2Error):
                self._count(route, connection)
        connection.close()

    def _count(self, route: Route, connection: http.client.HTTPConnection) -> None:
        recoveries = len(self._record.recoveries)
        acknowledged = self._acknowledged.setdefault(recoveries, set())
        floor = max(acknowledged.copy(), default=0)
        before = self._call(route, connection, "GET", quorum="true").get("node", {})
        value = int(before.get("value", 0))
        condition = {"prevIndex": before["modifiedIndex"]} if before else {"prevExist": "false"}
        after = self._call(route, connection, "PUT", value=value + 1, **condition).get("node")
        if recoveries != len(self._record.recoveries):
            return
        if value < floor or (after and value + 1 in acknowledged):
            self._record.find(
                "safety", "v2", f"the v2 counter at {route.name} was {value} after {max(acknowledged)} was acknowledged"
            )
        if after:
            acknowledged.add(value + 1)
        if before and after:
            event = self._call(route, connection, "GET", wait="true", waitIndex=before["modifiedIndex"] + 1).get("node")
            if event and event["modifiedIndex"] != after["modifiedIndex"]:
                self._record.find("safety", "v2", f"a v2 wait at {route.name} returned {event} in place of {after}")

    def _call(self, route: Route, connection: http.client.HTTPConnection, method: str, **fields: object) -> dict:
        began, kind = now(), "v2 read" if method == "GET" else "v2 write"
        try:
            connection.request(method, f"/v2/keys/counter?{urllib.parse.urlencode(fields)}", headers=self._headers)
            response = connection.getresponse()
            text = response.read()
            body = json.loads(text)
            if response.status >= 300 and body.get("errorCode") not in (NOT_FOUND, COMPARE_FAILED, EXISTS, INDEX_CLEARED):
                raise V2Error(f"{response.status} {text[:160].decode()}")
        except (OSError, ValueError, http.client.HTTPException, V2Error) as error:
            connection.close()
            # As etcd does, the proxy closes a wait whose history is gone, and the client waits again.
            if "wait" in fields and isinstance(error, http.client.IncompleteRead):
                return {}
            route.note(kind, began, f"v2 {method}: {error}".strip())
            raise V2Error from error
        route.note(kind, began)
        return body
