"""Runs a command with `-w json`, and checks that the manual documents every field for that command."""

import json
import pathlib
import re
from collections.abc import Callable
from typing import Any

from .hosts import Result

PAGE = pathlib.Path(__file__).parents[3] / "docs/reference/json.md"


def _fields(value: object) -> set[str]:
    if isinstance(value, dict):
        return set(value) | _fields(list(value.values()))
    return set().union(*map(_fields, value)) if isinstance(value, list) else set()


def _documented(command: str) -> set[str]:
    text, _, tables = PAGE.read_text().partition("\n## ")
    for commands, fields in re.findall(r"^\| (.*?) \| (.*) \|$", tables, re.M):
        if any(f"{command} ".startswith(f"{name} ") for name in re.findall("`(.*?)`", commands)):
            text += fields
    names = set(re.findall(r"`(\w+)`", text))
    return names | _documented("backup") if "backup" in names and not command.startswith("backup") else names


def report(runner: Callable[..., Result], *words: object, code: int | None = 0) -> dict[str, Any]:
    """The runner is `hosts.run`, a host, or one of its methods."""
    done = runner(*words, "-w", "json", code=code)
    found = json.loads(done.stdout)
    command = " ".join(map(str, ["ctl", *words] if done.args[1] == "ctl" and words[0] != "ctl" else done.args[1:]))
    undocumented = _fields(found) - _documented(command)
    assert not undocumented, f"{PAGE.name} lacks {sorted(undocumented)} of {found}"
    return found
