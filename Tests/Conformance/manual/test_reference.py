"""docs/reference is up to date, and help, manual pages and completion know every command."""

import json
import os
import re
import subprocess

import metrics_reference
import pytest

from harness import releases
from harness.backup import Backup
from harness.daemon import clean_environment, poll, quorate
from harness.timing import DEADLINE

REFERENCE = releases.ROOT / "docs" / "reference"
REGENERATE = "QUORATE_UPDATE_REFERENCE=1 Tests/Conformance/run manual/test_reference.py"


def output(*words, program=None):
    command = [program or quorate().command[0], *words]
    return subprocess.run(command, capture_output=True, text=True, check=True, timeout=DEADLINE, env=clean_environment()).stdout


def check_document(name, text):
    path = REFERENCE / name
    if os.environ.get("QUORATE_UPDATE_REFERENCE"):
        path.write_text(text)
    assert path.read_text() == text, f"docs/reference/{name} is out of date. Build the binary, then run: {REGENERATE}"


@pytest.mark.parametrize(("part", "name"), [("member", "member-flags"), ("proxy", "proxy-flags"), ("commands", "commands")])
def test_flag_reference_is_up_to_date(part, name):
    check_document(f"{name}.md", output("generate", "reference", part))


def test_metric_reference_is_up_to_date(daemons, proxies, tmp_path):
    member = daemons(quorate(), "member", flags=["--metrics", "extensive"]).start()
    proxy = proxies([member.endpoint], mode="http")
    proxy.start()
    backup = Backup(member, tmp_path)
    with backup.serving():
        poll(backup.health, lambda: "the backup service's HTTP endpoint")
        text = metrics_reference.document(member.client_port, proxy.pages, backup.port)
    check_document("metrics.md", text)


def test_metric_reference_has_every_declared_metric():
    """Fails if a metric is neither exported at the start nor declared in a form that the generator reads."""
    source = "".join(path.read_text() for path in metrics_reference.TELEMETRY.glob("*Metrics.swift"))
    names = set(re.findall(r'"((?:etcd|quorate|grpc_server|process|os)_\w+)",\s*"', source))
    listed = set(re.findall(r"^\| `(\w+)`", (REFERENCE / "metrics.md").read_text(), re.M))
    assert len(names) > 100
    assert names - listed == set()


def documented_commands():
    """Each command's name, with its own flags and those of the groups that it refers to."""
    sections = dict(text.split("\n", 1) for text in output("generate", "reference", "commands").split("\n## ")[1:])

    def flags(title):
        found = re.findall(r"--([\w-]+)", " ".join(re.findall(r"^\| `([^`]*)`", sections[title], re.M)))
        for other, subset in re.findall(r"^- .*?\[(.*)\]\(#.*\)(.*)", sections[title], re.M):
            found += re.findall(r"--([\w-]+)", subset) or flags(other)
        return found

    return {
        re.match(r"quorate ([a-z0-9 -]+)(?: |$)", title)[1]: flags(title) for title in sections if title.startswith("quorate ")
    }


def test_every_command_is_in_the_overview_and_the_manual_and_has_help():
    overview = output("help")
    manual = output("generate", "manual", "commands").replace("\\-", "-")
    global_flags = output("ctl", "options")
    commands = documented_commands()
    assert len(commands) > 100 and "keep-log" in commands["backup prune"] and "hex" not in commands["console"]
    for name, flags in commands.items():
        first, *rest = name.split()
        assert re.search(rf"^(  {first} |Other:.* {first}\b)", overview, re.M), name
        assert not rest or first == "proxy" or " ".join(rest) in output("help", first), name
        assert f".SS quorate {name}" in manual
        shown = output("help", *name.split())
        assert f"quorate {name}" in shown
        shown += global_flags if first == "ctl" else ""
        assert [flag for flag in flags if f"--{flag}" not in shown or f"--{flag}" not in manual] == [], name


def test_the_overview_fits_one_screen():
    lines = output("--help").splitlines()
    assert len(lines) <= 40 and max(map(len, lines)) <= 80


def test_the_reference_lists_shared_flags_once_and_links_to_every_section():
    text = output("generate", "reference", "commands")
    assert [text.count(f"| `--{flag} ") for flag in ("keep-log", "dial-timeout", "peer-cacert")] == [1, 2, 1]
    contents, *sections = text.split("\n## ")
    assert len(set(re.findall(r"\]\((#.*?)\)", contents))) == len(sections)


def test_own_commands_have_examples_whose_flags_exist():
    etcdctl = json.loads((releases.ROOT / "Tests/Conformance/fixtures/etcdctl-flags.json").read_text())
    of_etcd = ("utl ", "benchmark ", "gateway ", "grpc-proxy ", "ctl options", "ctl completion")
    for name, flags in documented_commands().items():
        shown = output("help", *name.split())
        examples = re.findall(rf"^  # .*\n  quorate {name}\b(.*)", shown, re.M)
        assert examples or name.startswith(of_etcd) or name.removeprefix("ctl ") in etcdctl, name
        known = flags or re.findall(r"^  --([\w-]+)", shown, re.M)
        assert [flag for flag in re.findall(r" --([\w-]+)", " ".join(examples)) if flag not in known] == [], name


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish", "powershell"])
def test_completion_has_every_command_and_flag(shell):
    script = output("generate", "completion", shell)
    assert "quorate ctl __complete" in script
    assert "etcdctl __complete" in output("ctl", "completion", shell)
    for name, flags in documented_commands().items():
        if not name.startswith("ctl "):
            assert [word for word in [*name.split()[:2], *flags] if word not in script] == [], name


@pytest.mark.parametrize(
    ("program", "words", "beginning"),
    [
        ("etcd", ["--version"], "etcd Version: "),
        ("etcd", ["grpc-proxy", "--help"], "Usage:\n\n  etcd grpc-proxy start"),
        ("etcdctl", ["version"], "etcdctl version: "),
        ("etcdutl", ["version"], "etcdutl version: "),
        ("benchmark", [], "usage: quorate benchmark COMMAND"),
    ],
)
def test_the_program_name_selects_the_tool(tmp_path, program, words, beginning):
    (tmp_path / program).symlink_to(quorate().command[0])
    assert output(*words, program=tmp_path / program).startswith(beginning)
