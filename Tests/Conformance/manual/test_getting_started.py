"""Runs the one-machine part of docs/getting-started.md in one shell, and compares its output with the samples."""

import contextlib
import os
import re
import signal
import subprocess

from harness import releases
from harness.daemon import clean_environment, free_ports, quorate
from harness.timing import DEADLINE

GUIDE = releases.ROOT / "docs" / "getting-started.md"
SECTIONS = ("Try it on one machine",)
END_OF_STEP = "--- end of step ---\n"


def steps():
    """Each `sh` block with the `text` block that follows it, or with "" if the guide shows no output."""
    sections = dict(section.split("\n", 1) for section in GUIDE.read_text().split("\n## ")[1:])
    text = "".join(sections[name] for name in SECTIONS)
    return re.findall(r"^```sh\n(.*?)^```\n(?:```text\n(.*?)^```\n)?", text, re.M | re.S)


def with_free_ports(script):
    client, peer, proxy = free_ports(3)
    script = re.sub(r"--address \S+", rf"\g<0> --client-port {client} --peer-port {peer}", script)
    script = script.replace("--dir worker", f"--dir worker --client-port {proxy}")
    return re.sub(r":2379\b", f":{client}", script.replace(":23790", f":{proxy}"))


def run_shell(script, folder):
    """Returns the exit status and standard output. Kills the servers that a failed script leaves running."""
    programs = folder / "bin"
    programs.mkdir()
    (programs / "quorate").symlink_to(quorate().command[0])
    environment = clean_environment() | {"PATH": f"{programs}:{os.environ['PATH']}", "HOME": str(folder)}
    output = folder / "output"
    with output.open("w") as file:
        shell = subprocess.Popen(
            ["bash", "-euc", script], cwd=folder, env=environment, stdin=subprocess.DEVNULL, stdout=file, start_new_session=True
        )
    try:
        return shell.wait(DEADLINE), output.read_text()
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
        shell.wait()


def test_one_machine(tmp_path):
    guide = steps()
    assert any("test restore succeeded" in sample for _, sample in guide)
    script = "".join(f"{commands}printf %s '{END_OF_STEP}'\n" for commands, _ in guide)
    status, output = run_shell(with_free_ports(script), tmp_path)
    *printed, _ = output.split(END_OF_STEP)
    assert status == 0, f"this step failed:\n{guide[len(printed)][0]}"
    for (commands, sample), actual in zip(guide, printed, strict=True):
        if sample:
            assert re.fullmatch(re.escape(sample).replace("…", ".+"), actual), f"{commands}printed:\n{actual}"
    assert {path.name for path in tmp_path.iterdir()} == {"bin", "output"}, "the last step leaves files behind"
