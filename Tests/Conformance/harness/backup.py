"""`quorate backup` beside one member, with its backups in a folder of the test."""

import contextlib
import json
import os
import subprocess
import time
import urllib.error
import urllib.request

from . import releases
from .daemon import clean_environment, free_ports, poll
from .timing import DEADLINE

BINARY = os.environ.get("QUORATE_BINARY") or releases.ROOT / ".build" / "release" / "quorate"


class Backup:
    def __init__(self, member, folder):
        self.folder = folder
        own = {name: value for name, value in clean_environment().items() if not name.startswith("AWS_")}
        self.environment = own | {"ETCDCTL_ENDPOINTS": member.endpoint, "HOME": str(folder)}
        self.place = [f"--to=file://{folder}/backups"]
        #: Of the pages of the service that was started last.
        self.port = None

    def attempt(self, *words):
        return subprocess.run(self.words("backup", *words, *self.place), capture_output=True, text=True, timeout=DEADLINE, env=self.environment, cwd=self.folder)

    def __call__(self, *words, code=0):
        done = self.attempt(*words)
        assert done.returncode == code, (words, done)
        return done.stdout if code == 0 else done.stderr

    def listed(self):
        """Nothing while there is no backup yet."""
        return self.attempt("list").stdout

    def words(self, *words):
        return [str(BINARY), *map(str, words)]

    def ctl(self, *words, typed=""):
        return subprocess.run(self.words("ctl", *words), input=typed, capture_output=True, text=True, timeout=DEADLINE, check=True, env=self.environment).stdout

    def spawn(self, *words, before=()):
        return subprocess.Popen([*before, *self.words("backup", *words, *self.place)], env=self.environment, cwd=self.folder)

    def serve(self, *words, before=()):
        return self.spawn("run", "--log-interval=200ms", "--schedule=0 0 29 2 *", *words, before=before)

    @contextlib.contextmanager
    def serving(self, *words, before=()):
        """The service with its pages, stopped in good order at the end."""
        (self.port,) = free_ports(1)
        service = self.serve(f"--listen-metrics-urls=http://127.0.0.1:{self.port}", *words, before=before)
        try:
            yield service
            if service.poll() is None:
                service.terminate()
                assert service.wait(DEADLINE) == 0
        finally:
            service.kill()
            service.wait()

    def health(self):
        return page(self.port, "/health")

    def wait(self, text):
        poll(lambda: text in self.health(), lambda: f"{text!r} in {self.health()!r}", 0.05)

    def write(self, member, prefix, count):
        """Puts keys, and waits until they can be gone back to."""
        for number in range(count):
            member.client.put(b"%s%d" % (prefix, number), b"v")
        self.wait(f"up to revision {member.client.revision()} at")

    def files(self, pattern):
        """Stored in the directory, or waiting there for a bucket."""
        return sorted(file for folder in ("backups", "backups/.spool-*") for file in self.folder.glob(f"{folder}/[0-9a-f]*/{pattern}"))

    def restored_hash(self, *words):
        output = self.folder / "hashed.db"
        output.unlink(missing_ok=True)
        self("restore", "--output", output, *words)
        return json.loads(subprocess.run(self.words("utl", "hashkv", output, "-w", "json"), capture_output=True, check=True).stdout)["hash"]


def age_key(path):
    """Writes a new identity, and returns its recipient."""
    subprocess.run(["age-keygen", "-o", path], check=True, capture_output=True)
    return subprocess.run(["age-keygen", "-y", path], check=True, capture_output=True, text=True).stdout.strip()


def quiet_second():
    """Waits for the end of this second, and returns it as --at takes it."""
    second = int(time.time())
    # The service reads a clock that is a tick behind.
    poll(lambda: time.time() > second + 1.05, "the second is over")
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))


def page(port, path):
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=DEADLINE) as answer:
            return answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.read().decode()
    except OSError:
        return ""


def metric(port, name):
    (value,) = [line.split()[1] for line in page(port, "/metrics").splitlines() if line.startswith(name + " ")] or ["nan"]
    return float(value)
