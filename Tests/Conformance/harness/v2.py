"""A client of etcd's v2 API, and random requests for it."""

import base64
import http.client
import json
import random
import select
import subprocess
import urllib.parse
from dataclasses import dataclass

from . import web
from .daemon import Daemon
from .deployment import binary_under_test
from .timing import DEADLINE, DEADLINE_FLAGS

#: Two are hidden, one sorts before the slash, and one begins with another.
NAMES = ["a", "b", "_h", "-x", "a.b", "_", "é ?"]
VALUES = ["", "1", "2", "ttl", '<"&+%\n ü>']


@dataclass(frozen=True)
class Answer:
    status: int
    headers: dict
    body: object

    @property
    def index(self) -> int:
        return int(self.headers["x-etcd-index"])

    @property
    def code(self) -> int | None:
        return self.body.get("errorCode")


class Wait:
    """A long poll whose head has arrived."""

    def __init__(self, port: int, target: str, headers: dict) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=DEADLINE)
        self.connection.request("GET", target, headers=headers)
        self.response = self.connection.getresponse()

    def next(self) -> dict:
        return json.loads(self.response.readline())

    def has_event(self) -> bool:
        self.connection.sock.setblocking(False)
        try:
            return bool(self.response.fp.peek(1) or select.select([self.connection.sock], [], [], 0)[0])
        finally:
            self.connection.sock.settimeout(DEADLINE)

    def close(self) -> None:
        self.connection.close()


class Keys:
    """`/v2/keys` at one port."""

    def __init__(self, port: int, user: str | None = None) -> None:
        self.port = port
        self.headers = {"authorization": "Basic " + base64.b64encode(user.encode()).decode()} if user else {}

    def raw(self, method: str, target: str, body: str | None = None, kind: str = "application/x-www-form-urlencoded") -> Answer:
        reply = web.request(self.port, target, method, body, self.headers | ({"content-type": kind} if body else {}))
        is_json = reply.body and reply.headers.get("content-type") == "application/json"
        return Answer(reply.status, reply.headers, json.loads(reply.body) if is_json else reply.text)

    def send(self, method: str, key: str, **fields: object) -> Answer:
        target, form = "/v2/keys" + urllib.parse.quote(key), urllib.parse.urlencode(fields)
        return self.raw(method, target, form) if method in ("PUT", "POST") else self.raw(method, f"{target}?{form}")

    def get(self, key: str, **fields: object) -> Answer:
        return self.send("GET", key, **fields)

    def put(self, key: str, **fields: object) -> Answer:
        answer = self.send("PUT", key, **fields)
        assert answer.status in (200, 201), answer
        return answer

    def wait(self, key: str, **fields: object) -> Wait:
        return Wait(self.port, f"/v2/keys{urllib.parse.quote(key)}?wait=true&{urllib.parse.urlencode(fields)}", self.headers)

    def contents(self, key: str = "/") -> dict:
        """Each node's value, or None for a directory."""

        def below(node: dict) -> dict:
            return {
                path: value
                for child in node.get("nodes", [])
                for path, value in ({child["key"]: child.get("value")} | below(child)).items()
            }

        return below(self.get(key, recursive=True).body["node"])


def ctl(member: Daemon, *words: object, stdin: str | None = None) -> subprocess.CompletedProcess:
    command = [binary_under_test(), "ctl", "--endpoints", member.endpoint, *DEADLINE_FLAGS, *words]
    return subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=DEADLINE)


def stored(member: Daemon, prefix: str = "/v2/") -> dict:
    return {line["key"]: line["value"] for line in map(json.loads, ctl(member, "export", prefix).stdout.splitlines())}


def without_times(body: object, indexes: bool = True) -> object:
    """TTLs are rounded to 1,000 s. Listings are sorted, because etcd's order is random."""
    if isinstance(body, list):
        return sorted((without_times(each, indexes) for each in body), key=lambda node: node["key"])
    if not isinstance(body, dict):
        return body
    rounded = {"ttl": lambda ttl: round(ttl, -3), "expiration": lambda _: "some time"}
    kept = {name: value for name, value in body.items() if indexes or not name.lower().endswith("index")}
    return {name: rounded[name](value) if name in rounded else without_times(value, indexes) for name, value in kept.items()}


def comparable(answer: Answer) -> tuple:
    exact = {name: answer.headers.get(name) for name in ("content-type", "x-etcd-index", "allow", "location")}
    present = [name for name in ("x-raft-index", "x-raft-term") if name in answer.headers]
    return answer.status, exact, present, without_times(answer.body)


def random_key(choice: random.Random, known: list[str]) -> str:
    if known and choice.random() < 0.5:
        return choice.choice(known[-12:])
    return "/" + "/".join(choice.choices(NAMES, [8, 5, 2, 1, 1, 1, 1], k=choice.choice([0, 1, 1, 2, 2, 2, 2, 3, 3, 3, 4])))


def random_request(choice: random.Random, known: list[str], index: int) -> tuple[str, str, dict]:
    """A method, a key and fields. `index` is the store's."""
    method = choice.choices(["GET", "HEAD", "PUT", "POST", "DELETE"], [5, 1, 12, 2, 4])[0]
    options = {
        "value": (0.6, VALUES),
        "dir": (0.25, [True, False]),
        "ttl": (0.3, ["", 5000, 9000]),
        "refresh": (0.1, [True, True, False]),
        "prevExist": (0.3, [True, True, False]),
        "prevValue": (0.15, VALUES),
        "prevIndex": (0.12, [0, index, index, index - 1]),
        "recursive": (0.4, [True, True, False]),
        "sorted": (0.2, [True]),
        "quorum": (0.1, [True]),
        "noValueOnSuccess": (0.05, [True]),
    }
    fields = {name: choice.choice(values) for name, (odds, values) in options.items() if choice.random() < odds}
    if fields.get("refresh") and choice.random() < 0.8:
        fields |= {"value": "", "ttl": 7000}
    if choice.random() < 0.03:
        fields[choice.choice([name for name in options if name != "value"])] = choice.choice(["", "-1", "+1", "yes"])
    return method, random_key(choice, known), fields
