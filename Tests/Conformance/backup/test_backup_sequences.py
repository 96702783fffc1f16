"""Random sequences of writes, changed settings, crashes, unreadable files, pruning and restores.

After each step, every state that `list` offers must restore to what the cluster held.

A longer run: BACKUP_SEEDS=1-50 BACKUP_STEPS=200 Tests/Conformance/run backup/test_backup_sequences.py
"""

import contextlib
import http.client
import json
import os
import random
import re
import shutil
import subprocess
from dataclasses import dataclass

import pytest

from harness.backup import Backup, age_key
from harness.buckets import bucket
from harness.client import ALL_KEYS, KEY_VALUE, delete_request, message, operation, put_request
from harness.daemon import free_ports, poll, quorate
from harness.protobuf import decode
from harness.storage import Rclone
from harness.strict_bucket import Handler, serving
from harness.timing import DEADLINE

FIRST, _, LAST = os.environ.get("BACKUP_SEEDS", "1").partition("-")
SEEDS = range(int(FIRST), int(LAST or FIRST) + 1)
STEPS = int(os.environ.get("BACKUP_STEPS", "39"))
LINE = re.compile(r"(?P<id>[\d-]+)  \S+  revision (?P<first>\d+)  (?:.*every revision up to (?P<last>\d+))?")
KEEP_NOTHING = ["--keep-hourly=0", "--keep-daily=0", "--keep-weekly=0", "--keep-log=0s"]


def frozen(pairs):
    return frozenset(tuple(sorted(pair.items())) for pair in pairs)


def keys_in(snapshot):
    """The newest version of each key, read without the software under test."""
    newest = {}
    for row, value in sorted(bucket(snapshot, b"key").items()):
        pair = decode(value, KEY_VALUE)
        # A bumped revision is a row without a key.
        if row[17:] == b"t":
            newest.pop(pair["key"], None)
        elif "key" in pair:
            newest[pair["key"]] = pair
    return frozen(newest.values())


@dataclass(frozen=True)
class State:
    place: str
    full: str
    revision: int


class World:
    """One member, the backup service, three destinations, and a record of all that the member ever held."""

    def __init__(self, daemons, folder, store, seed):
        self.random, self.daemons, self.folder, self.store = random.Random(seed), daemons, folder, store
        self.member = daemons(quorate(), "member").start()
        self.backup = Backup(self.member, folder)
        self.backup.environment |= store.environment
        # As with the defaults, the bucket's spool is a directory of backups too.
        self.places = {
            "default": [f"--to={folder}/default"],
            "other": [f"--to={folder}/other"],
            "bucket": ["--to=s3://bucket/etcd", f"--spool-dir={folder}/default"],
        }
        self.roots = {"default": folder / "default", "other": folder / "other", "bucket": store.objects}
        self.keys = {name: age_key(folder / f"{name}.key") for name in "ab"}
        (folder / "all.key").write_text("".join((folder / f"{name}.key").read_text() for name in self.keys))
        self.settings = {"to": "default", "recipients": "", "shared": False, "endpoints": "{alive}"}
        self.service, self.serial = None, 0
        #: By revision. A restored cluster uses revisions again, but each write adds a key of its own,
        #: so no two histories share a state.
        self.held, self.users = {}, set()
        #: By full backup: the recipients that were configured when it was made, and the users of that time.
        self.made = {}
        self.verified, self.files, self.offered = {}, {}, {}
        self.record()

    # The cluster

    def record(self):
        found = self.member.client.range(*ALL_KEYS)
        self.revision, self.current = found["header"]["revision"], frozen(found.get("kvs", []))
        self.held.setdefault(self.revision, set()).add(self.current)

    def write(self):
        client = self.member.client
        for _ in range(self.random.randint(1, 3)):
            self.serial += 1
            changes = [operation(put=put_request(b"serial/%d" % self.serial, b"v"))]
            for number in self.random.sample(range(6), self.random.randint(0, 3)):
                key, value = b"k%d" % number, self.random.randbytes(self.random.choice([1, 3_000]))
                lease = client.grant(3_600) if self.random.random() < 0.2 else 0
                is_deletion = self.random.random() < 0.3
                changes.append(
                    operation(delete=delete_request(key)) if is_deletion else operation(put=put_request(key, value, lease))
                )
            client.txn(success=changes)
            self.record()

    def compact(self):
        self.write()
        self.member.client.compact(self.revision)

    def change_users(self):
        """They are in full backups only, and the service would wait an hour."""
        self.settle()
        self.note_full_backups()
        self.serial += 1
        name = b"user%d" % self.serial
        self.member.client.call("Auth/UserAdd", message((1, name), (3, message((1, True)))))
        self.users.add(name)
        self.run(self.settings["to"], "create", *self.flags())

    def restore_cluster(self):
        states = sorted(
            (state for states in self.offered.values() for state in states),
            key=lambda state: (state.place, state.revision, state.full),
        )
        if not states:
            return
        state, member = self.random.choice(states), self.member
        member.kill()
        shutil.rmtree(member.data_dir)
        flags = ["--data-dir", member.data_dir, "--name", member.name, "--initial-cluster", f"{member.name}={member.peer_url}"]
        flags += ["--initial-advertise-peer-urls", member.peer_url]
        snapshot = self.restore(state)
        self.users = set(bucket(snapshot, b"authUsers"))
        if self.random.random() < 0.5:
            self.run(state.place, "restore", state.full, "--revision", state.revision, "--identity=all.key", *flags)
        else:
            # This way the cluster may keep its id, and uses its revisions again.
            subprocess.run(self.backup.words("snapshot", "restore", snapshot, *flags), check=True, capture_output=True)
        member.start()
        self.record()
        assert self.current == keys_in(snapshot)
        self.write()

    # The service

    def flags(self):
        endpoints = self.settings["endpoints"].format(
            alive=self.member.endpoint, port=self.member.client_port, dead=f"127.0.0.1:{free_ports(1)[0]}"
        )
        flags = [f"--endpoints={endpoints}", "--command-timeout=1s" if "," in endpoints else f"--command-timeout={DEADLINE}s"]
        return (
            flags
            + [f"--encrypt-to={self.keys[name]}" for name in self.settings["recipients"]]
            + ["--shared"] * self.settings["shared"]
        )

    def start(self):
        self.backup.place = self.places[self.settings["to"]]
        self.service = self.backup.serve(*self.flags())

    def stop(self):
        if self.service:
            self.service.kill()
            self.service.wait()
        self.service = None

    def kill_service(self):
        """With changes on their way. The next kill, or change of a setting, starts it again."""
        if not self.service:
            return self.start()
        self.write()
        self.stop()

    def change_setting(self):
        if self.service and self.random.random() < 0.5:
            self.service.terminate()
            assert self.service.wait(DEADLINE) == 0
        self.stop()
        choices = {
            "to": list(self.places),
            "recipients": ["", "a", "b", "ab"],
            "shared": [False, True],
            "endpoints": ["{alive}", "localhost:{port}", "{dead},{alive}"],
        }
        for name in {self.random.choice(["to", "recipients"]): None, self.random.choice(list(choices)): None}:
            self.settings[name] = self.random.choice([value for value in choices[name] if value != self.settings[name]])
        self.start()

    def prune(self):
        for place in self.places:
            if self.offered.get(place):
                self.run(place, "prune", *self.random.choice([KEEP_NOTHING, KEEP_NOTHING[:3]]))

    def hide_files(self):
        """While some files cannot be read, the states that need none of them restore, and `prune` loses nothing."""
        self.stop()
        place = self.random.choice([place for place in self.places if self.offered.get(place)])
        files = [path for pattern in ("full-*", "head-*.json", "changes-*") for path in self.roots[place].glob(f"**/{pattern}")]
        files = sorted(path for path in files if ".spool" not in str(path) and path.suffix != ".part")
        hidden = self.random.sample(files, min(2, len(files))) + [
            self.random.choice([path for path in files if path.match("full-*.json")])
        ]
        hidden = sorted(set(hidden))
        print("hiding", *(path.name for path in hidden))
        manifests = {path.stem.removeprefix("full-"): json.loads(path.read_text()) for path in files if path.match("full-*.json")}

        def needs(state, name):
            full = manifests[state.full]
            changes = re.fullmatch(rf"changes-{full['timeline']}-(\d+)-(\d+)", name)
            return state.full in name or changes and int(changes[2]) > full["revision"] and int(changes[1]) <= state.revision

        offered = self.listed(place)
        latest = self.attempt(place, "restore", "--output=x", "--dry-run").stdout.splitlines()[:1]
        with self.unreadable(place, hidden):
            listing = self.run(place, "list")
            assert all((f"{path.name} cannot be read" in listing) == (path.suffix == ".json") for path in hidden), listing
            states = sorted((state for state in offered if not any(needs(state, path.name) for path in hidden)), key=str)
            for state in self.random.sample(states, min(3, len(states))):
                assert keys_in(self.restore(state)) in self.held[state.revision], state
            # Without its head, the end of a timeline is not known.
            if latest and not any(path.match("head-*") for path in hidden):
                assert self.attempt(place, "restore", "--output=x", "--dry-run").stdout.splitlines()[:1] in (latest, [])
            self.run(place, "prune", *KEEP_NOTHING[:3])
        self.start()

    @contextlib.contextmanager
    def unreadable(self, place, paths):
        """A proxy refuses a bucket's objects. A file becomes a link to a directory, which not even root can read."""
        names, store = {path.name for path in paths}, self.store

        class Archive(Handler):
            def do_GET(self):
                if self.command == "GET" and self.path.rpartition("/")[2] in names:
                    return self.respond(403, b"<Error><Code>InvalidObjectState</Code></Error>")
                with contextlib.closing(http.client.HTTPConnection("127.0.0.1", store.port)) as server:
                    server.request(self.command, self.path.removeprefix(store.url), headers=self.headers)
                    response = server.getresponse()
                    self.respond(response.status, response.read())

            do_DELETE = do_GET

        files = {} if place == "bucket" else {path: path.read_bytes() for path in paths}
        for path in files:
            path.unlink()
            path.symlink_to(self.folder)
        environment = self.backup.environment
        with serving(Archive) as address:
            self.backup.environment = environment | {"http_proxy": address, "no_proxy": "none"}
            yield
        self.backup.environment = environment
        for path, content in files.items():
            # `prune` may have removed an expired one.
            if path.exists():
                path.unlink()
                path.write_bytes(content)

    # Checks

    def attempt(self, place, *words):
        self.backup.place = self.places[place]
        return self.backup.attempt(*words)

    def run(self, place, *words):
        done = self.attempt(place, *words)
        assert done.returncode == 0, (words, done.stderr)
        return done.stdout

    def listed(self, place):
        done = self.attempt(place, "list")
        assert done.returncode == 0 or "there are no backups" in done.stderr, done.stderr
        assert "MISSING" not in done.stdout and "is corrupt" not in done.stdout, done.stdout
        lines = [LINE.match(line) for line in done.stdout.splitlines()]
        assert all(lines), done.stdout
        return {
            State(place, line["id"], revision)
            for line in lines
            for revision in range(int(line["first"]), int(line["last"] or line["first"]) + 1)
        }

    def restore(self, state, identity="all"):
        output = self.folder / "restored.db"
        output.unlink(missing_ok=True)
        self.run(
            state.place, "restore", state.full, "--revision", state.revision, f"--identity={identity}.key", "--output", output
        )
        return output

    def settle(self):
        """A running service must soon make the current state restorable, with any one of the current keys."""
        if not self.service:
            return
        place, output, last = self.settings["to"], self.folder / "newest.db", []
        identity = [f"--identity={name}.key" for name in self.settings["recipients"][-1:]]

        def has_recipients(printed):
            """After a recipient was dropped, the previous backup opens too, and the service may still be taking the next."""
            full = re.match(r"Using backup (\S+)", printed)[1]
            return self.made.get((place, full), [self.settings["recipients"]])[0] == self.settings["recipients"]

        def is_stored():
            assert self.service.poll() is None
            output.unlink(missing_ok=True)
            last[:] = [self.attempt(place, "restore", "--output", output, *identity)]
            # A restore may bring an earlier cluster ID back, so that the backups of two clusters overlap in time.
            if "several clusters have concurrent backups" in last[0].stderr:
                cluster = self.member.client.status()["header"]["cluster_id"] % (1 << 64)
                last[:] = [self.attempt(place, "restore", "--output", output, f"--cluster-id={cluster:x}", *identity)]
            return last[0].returncode == 0 and keys_in(output) == self.current and has_recipients(last[0].stdout)

        poll(is_stored, lambda: f"revision {self.revision} in {place}: {last}", 0.1)

    def note_full_backups(self):
        for place, root in self.roots.items():
            for manifest in root.glob("**/full-*.json"):
                self.made.setdefault((place, manifest.stem.removeprefix("full-")), (self.settings["recipients"], set(self.users)))

    def check_encryption(self, place, added):
        for path in added if self.settings["recipients"] and place == self.settings["to"] else ():
            if path.name.startswith("changes-") and path.exists():
                assert path.read_bytes().startswith(b'{"format":2'), path
            assert not path.name.endswith(".zst"), path

    def check(self, may_expire):
        self.settle()
        for place, root in self.roots.items():
            files = {path for pattern in ("changes-*[0-9]", "full-*.zst*") for path in root.glob(f"**/{pattern}")}
            files = {path for path in files if not path.parent.parent.name.startswith(".spool")}
            before = self.files.get(place, set())
            if files == before and place != self.settings["to"]:
                continue
            self.files[place] = files
            self.check_encryption(place, files - before)
            # Files never change, so a state stays right until one is removed.
            if before - files:
                self.verified[place] = set()
            self.check_states(place, may_expire)

    def check_states(self, place, may_expire):
        """The service prunes after each full backup, so a state may go between `list` and `restore`."""
        offered, verified = self.listed(place), self.verified.setdefault(place, set())
        self.note_full_backups()
        for state in sorted(offered - verified, key=lambda state: (state.full, state.revision)):
            try:
                recipients, users = self.made[place, state.full]
                snapshot = self.restore(state, recipients[:1] or "all")
            except (AssertionError, KeyError):
                if state in self.listed(place):
                    raise
                continue
            assert keys_in(snapshot) in self.held[state.revision], state
            assert set(bucket(snapshot, b"authUsers")) == users, state
            verified.add(state)
        if not may_expire:
            assert not logged(self.offered.get(place, set())) - {state.revision for state in offered}, (
                f"{place} has lost revisions"
            )
        self.offered[place] = offered


def logged(states):
    """The revisions that files of changes lead to: within keep-log, only `prune` with other settings may remove them."""
    return {state.revision for state in states if State(state.place, state.full, state.revision - 1) in states}


@pytest.mark.variation
@pytest.mark.skipif(not shutil.which("age-keygen"), reason="age is not installed")
@pytest.mark.timeout(120 + 10 * STEPS)
@pytest.mark.parametrize("seed", SEEDS)
def test_every_listed_state_restores(daemons, tmp_path, seed):
    store = Rclone(tmp_path / "store", seconds=120 + 10 * STEPS)
    world = None
    try:
        world = World(daemons, tmp_path, store, seed)
        world.start()
        world.check(may_expire=False)
        # Dealt like cards, so that a short run has every kind of step.
        deck = ["write", "write", "compact", "change_users", "change_setting", "change_setting", "change_setting"]
        deck += ["kill_service", "kill_service", "prune", "restore_cluster", "restore_cluster", "hide_files"]
        steps = [step for _ in range(0, STEPS, len(deck)) for step in world.random.sample(deck, len(deck))]
        for number, step in enumerate(steps[:STEPS]):
            print(f"seed {seed}, step {number}: {step}, from {world.settings}, revision {world.revision}", flush=True)
            getattr(world, step)()
            world.check(may_expire=step == "prune")
    finally:
        if world:
            world.stop()
        store.stop()
