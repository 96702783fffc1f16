"""`quorate console` as a process, and headless Chromium to open it in."""

import base64
import contextlib
import json
import pathlib
import shutil
import subprocess
import urllib.parse
from collections.abc import Iterator

from playwright.sync_api import Browser, expect, sync_playwright

from harness import web
from harness.daemon import clean_environment, poll, quorate
from harness.timing import DEADLINE


def b64(data: bytes) -> str:
    return base64.b64encode(data).decode()


class Console:
    def __init__(self, folder: pathlib.Path, endpoints: str, *flags: object) -> None:
        folder.mkdir(parents=True)
        self.output = folder / "stdout"
        self.errors = folder / "stderr"
        self.token = ""
        # An empty directory by default, so that the backups of the machine that runs the tests are not read.
        own = [f"--endpoints={endpoints}", f"--command-timeout={DEADLINE}s"]
        if not any(str(flag).startswith("--backups") for flag in flags):
            own.append(f"--backups={folder}")
        with self.output.open("w") as output, self.errors.open("w") as errors:
            self.process = subprocess.Popen(
                [quorate().command[0], "console", *own, *map(str, flags)],
                stdout=output,
                stderr=errors,
                env=clean_environment() | {"HOME": str(folder), "XDG_CONFIG_HOME": str(folder)},
            )
        self.used = 0

    def url(self) -> str:
        """The next URL that has not been handed out."""
        poll(lambda: self.output.read_text().count("\n") > self.used, self.errors.read_text)
        self.used += 1
        url = self.output.read_text().splitlines()[self.used - 1]
        self.port = urllib.parse.urlsplit(url).port
        return url

    def post(self, name: str, body: object, **headers: str) -> web.Reply:
        return web.request(self.port, f"/api/{name}", "POST", json.dumps(body), headers, DEADLINE)

    def sign_in(self) -> "Console":
        secret = self.url().partition("#secret=")[2]
        self.token = json.loads(self.post("session", {"secret": secret}).text)["token"]
        return self

    def call(self, name: str, status: int = 200, **parameters: object) -> dict:
        reply = self.post(name, parameters, authorization=f"Bearer {self.token}")
        assert reply.status == status, reply.text
        return json.loads(reply.text)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


@contextlib.contextmanager
def chromium() -> Iterator[Browser]:
    """The system's Chromium, which resolves only `*.test`. Playwright turns its sandbox off, so it runs as root too."""
    program = shutil.which("chromium")
    assert program, "the console's tests need Chromium: apt-get install chromium"
    flags = [
        "--disable-background-networking",
        "--disable-gpu",
        "--no-proxy-server",
        "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    ]
    expect.set_options(timeout=DEADLINE * 1000)
    with sync_playwright() as playwright, playwright.chromium.launch(executable_path=program, args=flags) as browser:
        yield browser
